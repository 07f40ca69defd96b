package installed

import "strings"

func isComment(line string) bool { return strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") }

// parseUnit appends the values of section [Service] to keys. An empty value resets a key.
func parseUnit(text string, keys map[string][]string) {
	var section, begun string
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); isComment(line) {
			continue
		}
		if start, continued := strings.CutSuffix(line, `\`); continued {
			begun += start + " "
			continue
		}
		line, begun = begun+line, ""
		key, value, assigns := strings.Cut(line, "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		switch {
		case strings.HasPrefix(line, "["):
			section = line
		case section != "[Service]" || !assigns:
		case value == "":
			delete(keys, key)
		default:
			keys[key] = append(keys[key], strings.ReplaceAll(value, "%%", "%"))
		}
	}
}

// words splits a value of a unit at spaces outside of quotes.
func words(text string) (out []string) {
	var word []byte
	var quote byte
	begun := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && i+1 < len(text):
			i++
			if c = text[i]; c == 'n' {
				c = '\n'
			}
			word = append(word, c)
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case quote == 0 && (c == ' ' || c == '\t'):
			if begun {
				out = append(out, string(word))
			}
			word, begun = nil, false
			continue
		default:
			word = append(word, c)
		}
		begun = true
	}
	if begun {
		out = append(out, string(word))
	}
	return out
}

// parseEnvironment sets the variables of an environment file.
func parseEnvironment(text string, variables map[string]string) {
	for text != "" {
		line, rest, _ := strings.Cut(text, "\n")
		name, _, assigns := strings.Cut(line, "=")
		if assigns && !isComment(strings.TrimSpace(line)) {
			variables[strings.TrimSpace(name)], rest = cutValue(strings.TrimLeft(text[len(name)+1:], " \t"))
		}
		text = rest
	}
}

// cutValue reads a value of an environment file. It may span lines, in quotes or after a backslash.
// Quotes count only at its start.
func cutValue(text string) (value, rest string) {
	if quoted, ok := strings.CutPrefix(text, "'"); ok {
		value, rest, _ = strings.Cut(quoted, "'")
		return value, rest
	}
	text, quoted := strings.CutPrefix(text, `"`)
	var out []byte
	i := 0
	for ; i < len(text); i++ {
		c := text[i]
		if quoted && c == '"' || !quoted && c == '\n' {
			break
		}
		if c == '\\' && i+1 < len(text) && (!quoted || strings.IndexByte("\"\\`$\n", text[i+1]) >= 0) {
			if i++; text[i] == '\n' {
				continue
			}
		}
		out = append(out, text[i])
	}
	if quoted {
		return string(out), text[i:]
	}
	return strings.TrimSpace(string(out)), text[i:]
}

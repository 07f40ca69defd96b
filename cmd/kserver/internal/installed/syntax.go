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

// words splits a value of a unit at spaces outside of quotes. unclosed reports that the last word has
// no closing quote.
func words(text string) (out []string, unclosed bool) {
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
	return out, quote != 0
}

// listValues returns the words of all assignments to a key. A word with an unclosed quote extends to
// the end of its line. Like systemd, listValues drops that word and keeps the words before it.
func listValues(assignments []string) (out []string) {
	for _, text := range assignments {
		list, unclosed := words(text)
		if unclosed {
			list = list[:len(list)-1]
		}
		out = append(out, list...)
	}
	return out
}

// parseEnvironment sets the variables of an environment file.
func parseEnvironment(text string, variables map[string]string) {
	for text != "" {
		line, rest, _ := strings.Cut(text, "\n")
		name, _, assigns := strings.Cut(line, "=")
		if assigns && !isComment(strings.TrimSpace(line)) {
			variables[strings.TrimSpace(name)], rest = cutValue(text[len(name)+1:])
		}
		text = rest
	}
}

// cutValue reads a value of an environment file: any number of quoted parts, then unquoted text to the
// end of the line. Spaces around the parts are dropped. As in systemd, a quote that is never closed
// takes the rest of the file.
func cutValue(text string) (value, rest string) {
	for {
		var part string
		switch text = strings.TrimLeft(text, " \t"); {
		case strings.HasPrefix(text, "'"):
			part, text, _ = strings.Cut(text[1:], "'")
		case strings.HasPrefix(text, `"`):
			part, text = cutEscaped(text[1:], '"')
		default:
			part, rest = cutEscaped(text, '\n')
			return value + strings.TrimSpace(part), rest
		}
		value += part
	}
}

// cutEscaped cuts text at the first unescaped terminator (end), which is a double quote or a newline,
// and resolves backslash escapes. Inside double quotes, a backslash escapes the same characters as in
// a shell.
func cutEscaped(text string, end byte) (before, after string) {
	var out []byte
	for i := 0; i < len(text); i++ {
		if text[i] == end {
			return string(out), text[i+1:]
		}
		if text[i] == '\\' && i+1 < len(text) && (end != '"' || strings.IndexByte("\"\\`$\n", text[i+1]) >= 0) {
			if i++; text[i] == '\n' {
				continue
			}
		}
		out = append(out, text[i])
	}
	return string(out), ""
}

package payload

import (
	"bytes"
	"encoding/json"
	"iter"
	"strings"
)

// Field is a value in a decoded key or value: a string, a number, true, false or null.
type Field struct {
	// Text is the value without quotes and escapes.
	Text string
	// Quoted is set for strings.
	Quoted bool
}

// JSONFields returns the values at a path in JSON text. A path is field names joined by dots; a name
// may itself contain dots. An array stands for each of its elements. Text that is not an object or
// an array has no fields.
func JSONFields(text []byte, path string) iter.Seq[Field] {
	return func(yield func(Field) bool) {
		text := bytes.TrimLeft(text, jsonSpace)
		if len(text) == 0 || text[0] != '{' && text[0] != '[' {
			return
		}
		var open []position // of the enclosing objects and arrays
		at := position(0)
		for len(text) > 0 {
			token := text[:tokenSize(text)]
			text = bytes.TrimLeft(text[len(token):], jsonSpace)
			switch c := token[0]; {
			case c == '{' || c == '[':
				open = append(open, at)
			case len(open) == 0:
			case c == '}' || c == ']':
				at, open = open[len(open)-1], open[:len(open)-1]
			case c == ',' || c == ':':
			case len(text) > 0 && text[0] == ':':
				if at = open[len(open)-1]; at != offPath {
					at = at.enter(path, newField(token).Text)
				}
			case at.ends(path) && !yield(newField(token)):
				return
			}
		}
	}
}

// ProtobufFields is like JSONFields for Shown.Protobuf, with field numbers as names.
func ProtobufFields(payload []byte, path string) iter.Seq[Field] {
	return func(yield func(Field) bool) {
		text, _ := protobufText(payload) // what is no message has no fields
		open := []position{0}
		for line := range strings.Lines(text) {
			name, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
			at := open[len(open)-1].enter(path, strings.TrimSuffix(name, ":"))
			switch {
			case rest == "{":
				open = append(open, at)
			case name == "}" && len(open) > 1:
				open = open[:len(open)-1]
			case at.ends(path) && rest != "":
				for _, f := range protobufReadings(rest) {
					if !yield(f) {
						return
					}
				}
			}
		}
	}
}

// protobufReadings returns the values that the text of a field offers: two for "1 (as a float 1e-45)".
func protobufReadings(text string) []Field {
	if words := strings.Fields(text); text[0] != '"' && len(words) > 1 {
		return []Field{{Text: words[0]}, {Text: strings.TrimSuffix(words[len(words)-1], ")")}}
	}
	return []Field{newField([]byte(text))}
}

// position is how many bytes of a path lead to a value, with a dot after each name, or offPath.
type position int32

const offPath position = -1

// enter returns the position of a field of the object at p.
func (p position) enter(path, name string) position {
	if p == offPath || p.ends(path) {
		return offPath
	}
	if rest, ok := strings.CutPrefix(path[p:], name); ok && (rest == "" || rest[0] == '.') {
		return p + position(len(name)) + 1
	}
	return offPath
}

func (p position) ends(path string) bool { return int(p) > len(path) }

const jsonSpace = " \t\r\n"

// tokenSize returns the size of the JSON token that text begins with, at least 1.
func tokenSize(text []byte) int {
	if text[0] != '"' {
		if end := bytes.IndexAny(text, `{}[],:"`+jsonSpace); end >= 0 {
			return max(end, 1)
		}
		return len(text)
	}
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(text)
}

// newField converts a JSON token.
func newField(token []byte) Field {
	if token[0] != '"' {
		return Field{Text: string(token)}
	}
	var text string
	if bytes.IndexByte(token, '\\') < 0 || json.Unmarshal(token, &text) != nil {
		text = string(bytes.Trim(token, `"`))
	}
	return Field{Text: text, Quoted: true}
}

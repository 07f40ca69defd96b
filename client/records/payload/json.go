package payload

import (
	"bytes"
	"encoding/json"
)

// mostDepth is how deep JSON may be nested to get a line for each field.
const mostDepth = 64

// indentJSON gives each field of JSON a line of its own. It changes white space only: numbers keep their digits, and fields their
// order, even if there are two of a name. It returns false for what is no JSON; JSON that would become too long stays as it is.
func indentJSON(b []byte) (string, bool) {
	if !json.Valid(b) {
		return "", false
	}
	if !fitsIndented(b) {
		return string(b), true
	}
	var out bytes.Buffer
	if err := json.Indent(&out, bytes.TrimSpace(b), "", "  "); err != nil {
		return "", false
	}
	return out.String(), true
}

// fitsIndented reports whether valid JSON stays below mostText with its lines indented.
func fitsIndented(b []byte) bool {
	size, depth, quoted := len(b), 0, false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
			size += 2 * depth
		case c == '}' || c == ']':
			depth--
			size += 2 * depth
		case c == ',':
			size += 2 * depth
		}
		if depth > mostDepth || size > mostText {
			return false
		}
	}
	return true
}

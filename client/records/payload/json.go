package payload

import (
	"bytes"
	"encoding/json"
)

// maxDepth is the deepest nesting of JSON that is indented.
const maxDepth = 64

// indentJSON puts each field on its own line. It changes only white space: numbers keep their digits,
// and fields keep their order, even duplicates. It returns false for invalid JSON. JSON that would
// become too long is returned unchanged.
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

// fitsIndented reports whether valid JSON stays below maxText with its lines indented.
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
		if depth > maxDepth || size > maxText {
			return false
		}
	}
	return true
}

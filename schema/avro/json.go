package avro

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"kserver/schema/format"
)

// maxJSONDepth limits the nesting of JSON text. One level of records takes three levels of JSON.
const maxJSONDepth = 4 * maxDepth

// value is a JSON value that keeps the order of its members and the digits of its numbers. The zero
// value stands for a missing one.
type value struct {
	raw   string  // the value's part of the text
	key   string  // of a member
	items []value // the elements of an array, or the members of an object
}

// parseJSON parses a text. Of members with the same key, the last value takes the first position.
func parseJSON(text string) (value, error) {
	if b := []byte(text); !json.Valid(b) {
		return value{}, fmt.Errorf("the text is not JSON: %w", json.Unmarshal(b, new(json.RawMessage)))
	}
	return scan(&format.Scanner{Rest: text}, 0)
}

// reparse parses the raw text of a value again. Schemas keep only that text, which takes less memory.
func reparse(raw string) value {
	if raw == "" {
		return value{}
	}
	v, _ := scan(&format.Scanner{Rest: raw}, 0) // it has succeeded before
	return v
}

func scan(s *format.Scanner, depth int) (value, error) {
	if depth > maxJSONDepth {
		return value{}, fmt.Errorf("the JSON text is nested more than %d deep", maxJSONDepth)
	}
	first := s.Peek()
	start := s.Rest
	if token := s.Next(); first != '[' && first != '{' {
		return value{raw: token}, nil
	}
	var items []value
	for s.Peek() != ']' && s.Peek() != '}' {
		var key string
		if first == '{' {
			key = value{raw: s.Next()}.text()
		}
		item, err := scan(s, depth+1)
		if err != nil {
			return value{}, err
		}
		item.key = key
		items = append(items, item)
	}
	s.Next()
	if first == '{' {
		items = mergeDuplicates(items)
	}
	return value{raw: start[:len(start)-len(s.Rest)], items: items}, nil
}

func mergeDuplicates(members []value) []value {
	positions := make(map[string]int)
	merged := members[:0]
	for _, m := range members {
		if i, seen := positions[m.key]; seen {
			merged[i] = m
			continue
		}
		positions[m.key] = len(merged)
		merged = append(merged, m)
	}
	return merged
}

// stripComments removes the comments that Java allows in a schema.
func stripComments(text string) string {
	var out strings.Builder
	kept := 0
	for i := 0; i < len(text); {
		rest, length := text[i:], 0
		switch {
		case rest[0] == '"':
			i += format.StringLength(rest)
			continue
		case strings.HasPrefix(rest, "//"):
			if length = strings.IndexAny(rest, "\r\n"); length < 0 {
				length = len(rest)
			}
		case strings.HasPrefix(rest, "/*"):
			end := strings.Index(rest[2:], "*/")
			if end < 0 {
				return out.String() + text[kept:] // not JSON
			}
			length = end + 4
		default:
			i++
			continue
		}
		out.WriteString(text[kept:i] + " ")
		i += length
		kept = i
	}
	return out.String() + text[kept:]
}

func (v value) missing() bool  { return v.raw == "" }
func (v value) isString() bool { return strings.HasPrefix(v.raw, `"`) }
func (v value) isArray() bool  { return strings.HasPrefix(v.raw, "[") }
func (v value) isObject() bool { return strings.HasPrefix(v.raw, "{") }
func (v value) isBool() bool   { return v.raw == "true" || v.raw == "false" }
func (v value) isNumber() bool { return v.raw != "" && strings.Contains("-0123456789", v.raw[:1]) }

// get returns a member of an object.
func (v value) get(key string) value {
	for _, m := range v.items {
		if m.key == key {
			return m
		}
	}
	return value{}
}

// text returns the content of a string, and "" for any other value.
func (v value) text() (text string) {
	switch {
	case !v.isString():
		return ""
	case !strings.Contains(v.raw, `\`) && utf8.ValidString(v.raw):
		return v.raw[1 : len(v.raw)-1]
	}
	_ = json.Unmarshal([]byte(v.raw), &text) // the string is valid
	return text
}

// integer returns a number without fraction or exponent that fits into so many bits.
func (v value) integer(bits int) (int64, bool) {
	if !v.isNumber() || len(v.raw) > len("-9223372036854775808") {
		return 0, false
	}
	n, err := strconv.ParseInt(v.raw, 10, bits)
	return n, err == nil
}

// appendJSON appends a value as Java's library Jackson writes it.
func appendJSON(dst []byte, v value, sorted bool) []byte {
	switch {
	case v.isString():
		return appendString(dst, v.text())
	case v.raw == "-0":
		return append(dst, '0')
	case v.isNumber() && strings.ContainsAny(v.raw, ".eE"):
		f, _ := parseDouble(v.raw)
		return appendDouble(dst, f)
	case !v.isArray() && !v.isObject():
		return append(dst, v.raw...)
	}
	items := v.items
	if sorted && v.isObject() {
		items = slices.SortedFunc(slices.Values(items), func(a, b value) int { return strings.Compare(a.key, b.key) })
	}
	dst = append(dst, v.raw[0])
	for i, item := range items {
		if i > 0 {
			dst = append(dst, ',')
		}
		if v.isObject() {
			dst = append(appendString(dst, item.key), ':')
		}
		dst = appendJSON(dst, item, sorted)
	}
	return append(dst, v.raw[len(v.raw)-1])
}

func appendString(dst []byte, text string) []byte {
	dst = append(dst, '"')
	for i := range len(text) {
		c := text[i]
		if c >= ' ' && c != '"' && c != '\\' {
			dst = append(dst, c)
		} else if short := strings.IndexByte("\"\\\b\t\n\f\r", c); short >= 0 {
			dst = append(dst, '\\', `"\btnfr`[short])
		} else {
			dst = fmt.Appendf(dst, `\u%04X`, c)
		}
	}
	return append(dst, '"')
}

// parseDouble parses a number, which becomes infinite if it is too large.
func parseDouble(text string) (float64, bool) {
	f, err := strconv.ParseFloat(text, 64)
	return f, err == nil || errors.Is(err, strconv.ErrRange)
}

// appendDouble appends the form of Java's Double.toString: 1.0, 0.001, 1.0E7 or "NaN".
func appendDouble(dst []byte, f float64) []byte {
	switch {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	}
	style := byte('E')
	if size := math.Abs(f); size == 0 || size >= 1e-3 && size < 1e7 {
		style = 'f'
	}
	digits, exponent, scientific := strings.Cut(strconv.FormatFloat(f, style, -1, 64), "E")
	if dst = append(dst, digits...); !strings.Contains(digits, ".") {
		dst = append(dst, ".0"...)
	}
	if scientific {
		n, _ := strconv.Atoi(exponent)
		dst = strconv.AppendInt(append(dst, 'E'), int64(n), 10)
	}
	return dst
}

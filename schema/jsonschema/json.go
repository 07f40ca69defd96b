package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"kserver/schema/format"
)

// maxDigits limits the length and the exponent of a number, because arithmetic is exact. Every float64 fits.
const maxDigits = 400

// decode returns the value of a JSON text, with numbers as json.Number, and the text in its compact form.
func decode(text string) (value any, compact []byte, err error) {
	if !utf8.ValidString(text) {
		return nil, nil, errors.New("invalid JSON: the text is not UTF-8")
	}
	if b := []byte(text); !json.Valid(b) {
		syntax, _ := errors.AsType[*json.SyntaxError](json.Unmarshal(b, new(json.RawMessage)))
		return nil, nil, fmt.Errorf("invalid JSON near byte %d: %w", syntax.Offset, syntax)
	}
	d := decoder{in: format.Scanner{Rest: text}, out: make([]byte, 0, len(text))}
	if value, err = d.value(0); err != nil {
		return nil, nil, fmt.Errorf("invalid JSON near byte %d: %w", len(text)-len(d.in.Rest), err)
	}
	return value, d.out, nil
}

type decoder struct {
	in  format.Scanner
	out []byte
}

func (d *decoder) value(depth int) (any, error) {
	token := d.in.Next()
	if token[0] == '"' {
		return d.text(token), nil
	}
	d.out = append(d.out, token...)
	switch token {
	case "[", "{":
		if depth == format.MaxDepth {
			return nil, fmt.Errorf("it is nested more than %d levels deep", format.MaxDepth)
		}
		if token == "[" {
			return d.array(depth + 1)
		}
		return d.object(depth + 1)
	case "true", "false":
		return token == "true", nil
	case "null":
		return nil, nil
	}
	if !isModest(json.Number(token)) {
		return nil, fmt.Errorf("the length or the exponent of the number %.20s is above %d", token, maxDigits)
	}
	return json.Number(token), nil
}

// text returns the string that a token spells.
func (d *decoder) text(token string) string {
	if !strings.Contains(token, `\`) {
		d.out = append(d.out, token...)
		return token[1 : len(token)-1]
	}
	var s string
	_ = json.Unmarshal([]byte(token), &s) // the text is valid
	d.out = appendString(d.out, s)
	return s
}

func (d *decoder) array(depth int) (any, error) {
	array := []any{}
	for d.in.Peek() != ']' {
		if len(array) > 0 {
			d.out = append(d.out, ',')
		}
		item, err := d.value(depth)
		if err != nil {
			return nil, err
		}
		array = append(array, item)
	}
	d.out = append(d.out, d.in.Next()...)
	return array, nil
}

func (d *decoder) object(depth int) (_ any, err error) {
	object := map[string]any{}
	for d.in.Peek() != '}' {
		if len(object) > 0 {
			d.out = append(d.out, ',')
		}
		name := d.text(d.in.Next())
		d.out = append(d.out, ':')
		if object[name], err = d.value(depth); err != nil {
			return nil, err
		}
	}
	d.out = append(d.out, d.in.Next()...)
	return object, nil
}

func isModest(n json.Number) bool {
	exponent := 0
	if i := strings.IndexAny(string(n), "eE"); i >= 0 {
		exponent, _ = strconv.Atoi(string(n[i+1:])) // saturates
	}
	return len(n) <= maxDigits && -maxDigits <= exponent && exponent <= maxDigits
}

// appendSorted appends the JSON of v with sorted keys. number spells the numbers.
func appendSorted(b []byte, v any, number func(json.Number) string) []byte {
	switch v := v.(type) {
	case bool:
		return strconv.AppendBool(b, v)
	case json.Number:
		return append(b, number(v)...)
	case string:
		return appendString(b, v)
	case []any:
		b = append(b, '[')
		for i, item := range v {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendSorted(b, item, number)
		}
		return append(b, ']')
	case map[string]any:
		b = append(b, '{')
		for i, name := range sortedKeys(v) {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendSorted(append(appendString(b, name), ':'), v[name], number)
		}
		return append(b, '}')
	}
	return append(b, "null"...)
}

// appendString escapes only what JSON requires, as Confluent's stored texts do.
func appendString(b []byte, s string) []byte {
	const special, letters = "\"\\\b\f\n\r\t", `"\bfnrt`
	b = append(b, '"')
	for _, c := range []byte(s) {
		if c >= ' ' && c != '"' && c != '\\' {
			b = append(b, c)
		} else if i := strings.IndexByte(special, c); i >= 0 {
			b = append(b, '\\', letters[i])
		} else {
			b = fmt.Appendf(b, `\u%04X`, c)
		}
	}
	return append(b, '"')
}

// identity returns a text that two values share exactly if JSON Schema calls them equal, such as 1 and 1.0.
func identity(v any) string {
	return string(appendSorted(nil, v, func(n json.Number) string {
		sign, digits, exponent := splitNumber(n)
		return sign + digits + "e" + strconv.Itoa(exponent)
	}))
}

// splitNumber returns the significant digits of n, which zero does not have, and their power of ten.
func splitNumber(n json.Number) (sign, digits string, exponent int) {
	text, negative := strings.CutPrefix(string(n), "-")
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		exponent, _ = strconv.Atoi(text[i+1:])
		text = text[:i]
	}
	whole, fraction, _ := strings.Cut(text, ".")
	text = strings.TrimLeft(whole+fraction, "0")
	if digits = strings.TrimRight(text, "0"); digits == "" {
		return "", "", 0
	}
	if negative {
		sign = "-"
	}
	return sign, digits, exponent - len(fraction) + len(text) - len(digits)
}

func rational(n json.Number) *big.Rat {
	r, _ := new(big.Rat).SetString(string(n))
	return r
}

// showValue and showNumber spell a value for a message.
func showValue(v any) string {
	return fmt.Sprintf("%.80s", appendSorted(nil, v, json.Number.String))
}

func showNumber(r *big.Rat) string {
	decimals, _ := r.FloatPrec()
	return r.FloatString(decimals)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

var pointerEscaper, pointerUnescaper = strings.NewReplacer("~", "~0", "/", "~1"), strings.NewReplacer("~1", "/", "~0", "~")

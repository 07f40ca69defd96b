package records

import (
	"encoding/json"
	"fmt"
	"iter"
	"math/big"
	"strings"

	"kserver/client"
	"kserver/client/records/payload"
	"kserver/internal/lazy"
)

// condition compares a field with a value, as in customer.country=DE.
type condition struct {
	part     part
	path     string // in the key or value, "" for all of it; or the name of a header
	operator string
	value    string
	number   *big.Float // value as a number, or nil
}

// part is a part of a record.
type part int

const (
	valuePart part = iota
	keyPart
	headerPart
)

const quotedPattern = `"(?:[^"\\]|\\.)*"`

// conditionPattern matches the first condition of a filter, and what separates it from the next.
var conditionPattern = lazy.Regexp(
	`^(` + quotedPattern + `|[^\s"'=!<>~\[\]()]+)\s*(==?|!=|<=?|>=?|~)\s*(` + quotedPattern + `|[^\s"'=<>~]+?)[,;]?(?:$|\s+(?i:and\s+)?)`)

// parseFilter reads conditions that are separated by spaces, which may follow a comma or a semicolon, or by "and". See Query.Filter.
func parseFilter(text string) ([]condition, error) {
	var list []condition
	for text = strings.TrimSpace(text); text != ""; {
		found := conditionPattern().FindStringSubmatch(text)
		if found == nil {
			return nil, &QueryError{fmt.Sprintf("the filter cannot be read from %q on; write conditions such as status=FAILED or "+
				`customer.name="Ann Lee", with =, !=, <, <=, >, >= or ~ (contains), and double quotes around other signs`, text)}
		}
		for _, word := range []*string{&found[1], &found[3]} {
			if quoted := *word; quoted[0] == '"' && json.Unmarshal([]byte(quoted), word) != nil {
				return nil, &QueryError{fmt.Sprintf(`%s in the filter is not a JSON string; write a backslash as \\`, quoted)}
			}
		}
		c := condition{path: found[1], operator: found[2], value: found[3], number: parseNumber(client.PlainNumber(found[3]))}
		switch first, rest, _ := strings.Cut(c.path, "."); {
		case first == "value":
			c.path = rest
		case first == "key":
			c.part, c.path = keyPart, rest
		case first == "header" && rest != "":
			c.part, c.path = headerPart, rest
		}
		list, text = append(list, c), text[len(found[0]):]
	}
	return list, nil
}

// holds reports whether one of a field's values meets the condition. For !=, all must meet it, and
// there must be one.
func (c condition) holds(values iter.Seq[payload.Field]) bool {
	differs := false
	for f := range values {
		switch {
		case c.operator != "!=":
			if c.accepts(f) {
				return true
			}
		case c.equals(f):
			return false
		default:
			differs = true
		}
	}
	return differs
}

// equals compares numbers by value, so 1.50 equals 1.5, but the string "007" does not equal 7.
func (c condition) equals(f payload.Field) bool {
	if f.Text == c.value || f.Quoted || c.number == nil {
		return f.Text == c.value
	}
	n := parseNumber(f.Text)
	return n != nil && n.Cmp(c.number) == 0
}

func (c condition) accepts(f payload.Field) bool {
	var order int
	switch {
	case c.operator[0] == '=':
		return c.equals(f)
	case c.operator == "~":
		return strings.Contains(f.Text, c.value)
	case c.number != nil:
		n := parseNumber(f.Text) // also in a string: JSON often has amounts in quotes
		if n == nil {
			return false
		}
		order = n.Cmp(c.number)
	case f.Quoted:
		order = strings.Compare(f.Text, c.value)
	default:
		return false
	}
	return order < 0 && c.operator[0] == '<' || order > 0 && c.operator[0] == '>' || order == 0 && len(c.operator) == 2
}

const (
	// maxDigits limits the length of a number that is compared by value, and numberBits is enough
	// precision to tell all such numbers apart.
	maxDigits  = 75
	numberBits = 256
)

// parseNumber returns a decimal number, or nil.
func parseNumber(text string) *big.Float {
	if len(text) > maxDigits || strings.Trim(text, "0123456789+-.eE") != "" {
		return nil
	}
	n, _, err := big.ParseFloat(text, 10, numberBits, big.ToNearestEven)
	if err != nil {
		return nil
	}
	return n
}

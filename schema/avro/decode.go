package avro

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// tagStepsBase limits decoder.tagSteps, together with a multiple of the text.
const tagStepsBase = 1 << 20

var (
	errEnd     = errors.New("the data ends too early")
	errTooMuch = errors.New("the decoded text is too long")
	errNotUTF8 = errors.New("a string is not UTF-8")
	errDepth   = fmt.Errorf("values are nested more than %d deep", maxDepth)
)

// JSON decodes the value at the start of b. It returns compact JSON and the remaining bytes. It fails
// if the text exceeds the approximate size limit in bytes (most).
func (s *Schema) JSON(b []byte, most int) (text, rest []byte, err error) {
	d := decoder{in: b, most: most}
	if err := d.value(s.root, 0); err != nil {
		return nil, nil, err
	}
	return d.out, d.in, nil
}

// ToJSON decodes the payload that follows a schema id. If the whole schema is of the type bytes, Confluent's
// serializers write the value without a length.
func (s *Schema) ToJSON(payload []byte, maxBytes int) ([]byte, error) {
	return s.toJSON(decoder{in: payload, most: maxBytes})
}

// ExactJSON is like ToJSON, but names the branch of a union where FromJSON could choose another: {"long":1}.
// It refuses a string that is not UTF-8.
func (s *Schema) ExactJSON(payload []byte, maxBytes int) ([]byte, error) {
	return s.toJSON(decoder{in: payload, most: maxBytes, exact: true})
}

func (s *Schema) toJSON(d decoder) ([]byte, error) {
	if s.root.kind == "bytes" {
		d.content(d.in, s.root)
	} else if err := d.value(s.root, 0); err != nil {
		return nil, err
	} else if len(d.in) > 0 {
		return nil, fmt.Errorf("%d bytes are left over after the Avro value", len(d.in))
	}
	if len(d.out) > d.most {
		return nil, errTooMuch
	}
	return d.out, nil
}

// decoder writes JSON while it reads. Every value produces at least one byte of text, so the limit on
// the text also limits the work.
type decoder struct {
	in, out []byte
	most    int
	exact   bool // see ExactJSON
	// tagSteps counts the work to find out which values of unions need the name of their branch.
	tagSteps int
}

func (d *decoder) value(n *node, depth int) error {
	if len(d.out) > d.most {
		return errTooMuch
	}
	if depth > maxDepth {
		return errDepth
	}
	switch n.kind {
	case "null":
		d.out = append(d.out, "null"...)
	case "boolean":
		b, err := d.take(1)
		if err != nil {
			return err
		}
		d.out = strconv.AppendBool(d.out, b[0] != 0)
	case "int", "long":
		v, err := d.long()
		if err != nil {
			return err
		}
		if n.kind == "int" && int64(int32(v)) != v {
			return fmt.Errorf("%d is out of range for an int", v)
		}
		if text, ok := formatTime(v, n.logical); ok {
			d.text(text)
		} else {
			d.out = strconv.AppendInt(d.out, v, 10)
		}
	case "float":
		b, err := d.take(4)
		if err != nil {
			return err
		}
		d.float(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
	case "double":
		b, err := d.take(8)
		if err != nil {
			return err
		}
		d.float(math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
	case "bytes", "string":
		b, err := d.bytes()
		if err != nil {
			return err
		}
		if d.exact && n.kind == "string" && !utf8.Valid(b) {
			return errNotUTF8
		}
		d.content(b, n)
	case "fixed":
		b, err := d.take(int64(n.size))
		if err != nil {
			return err
		}
		d.content(b, n)
	case "enum":
		i, err := d.index(len(n.symbols))
		if err != nil {
			return err
		}
		d.text(n.symbols[i])
	case "union":
		i, err := d.index(len(n.branches))
		if err != nil {
			return err
		}
		return d.branch(n, n.branches[i], depth)
	case "record":
		return d.record(n, depth)
	case "array", "map":
		return d.elements(n, depth)
	}
	return nil
}

// branch decodes a value of the branch b of a union.
func (d *decoder) branch(union, b *node, depth int) error {
	start, tagged := len(d.out), d.resemblesTag(union, b)
	if err := d.value(b, depth+1); err != nil || !tagged && !(d.exact && d.needsTag(union, b, d.out[start:])) {
		return err
	}
	end := len(d.out)
	d.out = append(d.out, '{')
	d.text(b.tag())
	tag := slices.Concat(d.out[end:], []byte(":"))
	d.out = append(slices.Insert(d.out[:end], start, tag...), '}')
	return nil
}

// resemblesTag reports whether the next value, which is of the branch b, may be an object whose only key
// names a branch. FromJSON would take the value under that key for the value of the union.
func (d *decoder) resemblesTag(union, b *node) bool {
	var key string
	switch {
	case b.kind == "record" && len(b.fields) == 1:
		key = b.fields[0].name
	case b.kind == "map":
		ahead := decoder{in: d.in}
		if count, _ := ahead.blockCount(); count == 0 { // value reports the errors
			return false
		}
		first, _ := ahead.bytes()
		key = string(first)
	default:
		return false
	}
	d.tagSteps += len(union.branches)
	return d.tagStepsLeft() < 0 || union.branchNamed(key) >= 0
}

// needsTag reports whether the text of a value of the branch b may be taken for one of another branch.
// For objects this depends only on the schema, so that all of them have the same form.
func (d *decoder) needsTag(union, b *node, text []byte) bool {
	if b.kind == "null" || b.kind == "array" || len(union.branches) == 2 && union.optional() {
		return false
	}
	if d.tagSteps += len(union.branches); d.tagStepsLeft() < 0 {
		return true
	}
	if text[0] == '{' {
		return slices.ContainsFunc(union.branches, func(o *node) bool {
			return o != b && (o.kind == "record" || o.kind == "map" || o.logical == "duration")
		})
	}
	e := encoder{budget: d.tagStepsLeft()}
	m := e.union(union, value{raw: string(text)}, 0)
	d.tagSteps += d.tagStepsLeft() - e.budget
	i, _ := binary.Varint(e.out)
	return m != nil || e.budget < 0 || union.branches[i] != b
}

// tagStepsLeft returns how much work may still go into avoiding tags. A tag is always correct.
func (d *decoder) tagStepsLeft() int { return tagStepsBase + encodePerByte*len(d.out) - d.tagSteps }

func (d *decoder) record(n *node, depth int) error {
	d.out = append(d.out, '{')
	for i, f := range n.fields {
		if i > 0 {
			d.out = append(d.out, ',')
		}
		d.text(f.name)
		d.out = append(d.out, ':')
		if err := d.value(f.node, depth+1); err != nil {
			return err
		}
	}
	d.out = append(d.out, '}')
	return nil
}

// elements decodes an array or a map. Both are a sequence of blocks, each with an item count, ended by
// an empty block.
func (d *decoder) elements(n *node, depth int) error {
	brackets := "[]"
	if n.kind == "map" {
		brackets = "{}"
	}
	d.out = append(d.out, brackets[0])
	for first := true; ; {
		count, err := d.blockCount()
		if err != nil {
			return err
		}
		if count == 0 {
			d.out = append(d.out, brackets[1])
			return nil
		}
		for ; count != 0; count-- { // if the count cannot be negated, the text limit ends the loop
			if !first {
				d.out = append(d.out, ',')
			}
			first = false
			if n.kind == "map" {
				key, err := d.bytes()
				if err != nil {
					return err
				}
				if d.exact && !utf8.Valid(key) {
					return errNotUTF8
				}
				d.text(string(key))
				d.out = append(d.out, ':')
			}
			if err := d.value(n.elements, depth+1); err != nil {
				return err
			}
		}
	}
}

// blockCount reads the start of a block, and returns the number of its items.
func (d *decoder) blockCount() (int64, error) {
	count, err := d.long()
	if count < 0 { // the block's size follows, for readers that skip it
		_, err = d.long()
		count = -count
	}
	return count, err
}

// take returns the next n bytes.
func (d *decoder) take(n int64) ([]byte, error) {
	if n < 0 || n > int64(len(d.in)) {
		return nil, errEnd
	}
	b := d.in[:n]
	d.in = d.in[n:]
	return b, nil
}

// long reads a number of Avro's types int and long.
func (d *decoder) long() (int64, error) {
	v, n := binary.Varint(d.in)
	if n <= 0 {
		return 0, errEnd
	}
	d.in = d.in[n:]
	return v, nil
}

// bytes reads length-prefixed bytes.
func (d *decoder) bytes() ([]byte, error) {
	n, err := d.long()
	if err != nil {
		return nil, err
	}
	return d.take(n)
}

// index reads the index of a union branch or enum symbol.
func (d *decoder) index(choices int) (int64, error) {
	i, err := d.long()
	if err == nil && (i < 0 || i >= int64(choices)) {
		err = fmt.Errorf("index %d is out of range for a union or enum with %d choices", i, choices)
	}
	return i, err
}

func (d *decoder) text(text string) {
	if plain(text) {
		d.out = append(append(append(d.out, '"'), text...), '"')
		return
	}
	var quoted strings.Builder
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(text); err != nil {
		panic(err) // every string has a JSON form
	}
	d.out = append(d.out, strings.TrimSuffix(quoted.String(), "\n")...)
}

// plain reports whether text needs no escaping in JSON.
func plain(text string) bool {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			return false
		}
	}
	return true
}

func (d *decoder) float(f float64, bits int) {
	switch {
	case math.IsNaN(f):
		d.text("NaN")
	case math.IsInf(f, 0):
		d.text(strings.TrimPrefix(strconv.FormatFloat(f, 'g', -1, 64), "+") + "inity")
	default:
		d.out = strconv.AppendFloat(d.out, f, 'g', -1, bits)
	}
}

// content writes a bytes value according to its logical type. Without a logical type, it writes the
// bytes as text if possible, and otherwise in hexadecimal.
func (d *decoder) content(b []byte, n *node) {
	switch {
	case n.kind == "string":
		d.text(string(b))
	case n.logical == "decimal" && len(b) <= maxDecimal:
		d.out = append(d.out, formatDecimal(b, n.scale)...)
	case n.logical == "big-decimal" && len(b) <= maxDecimal && formatBigDecimal(b) != "":
		d.out = append(d.out, formatBigDecimal(b)...)
	case n.logical == "uuid":
		d.text(fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:]))
	case n.logical == "duration":
		part := binary.LittleEndian.Uint32
		d.out = fmt.Appendf(d.out, `{"months":%d,"days":%d,"milliseconds":%d}`, part(b), part(b[4:]), part(b[8:]))
	case n.logical == "" && readable(string(b)):
		d.text(string(b))
	default:
		d.out = append(hex.AppendEncode(append(d.out, `"0x`...), b), '"')
	}
}

// readable reports whether bytes are text that cannot be mistaken for their hexadecimal form.
func readable(b string) bool {
	_, ambiguous := unhex(b)
	return !ambiguous && utf8.ValidString(b) && !strings.ContainsFunc(b, control)
}

func control(r rune) bool { return r < ' ' && r != '\n' && r != '\r' && r != '\t' || r == 0x7f }

package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

const (
	// Defaults can make a value much larger than its JSON, and unions can need many attempts. So the
	// work, in steps, and the result, in bytes, are limited to a base plus a multiple of the input.
	encodeBase    = 8 << 20
	encodePerByte = 32
)

var errEncodeLimit = errors.New("the value needs too much time or memory with this schema")

// FromJSON encodes a value as the payload that follows a schema id. It accepts what ToJSON returns, unless
// a value breaks the rules of its logical type. Fields with a default may be missing. A value of a union may
// name its branch as in Avro's JSON encoding: {"int": 1}. Any other value goes into the branch that suits it best.
func (s *Schema) FromJSON(text []byte, name string) ([]byte, error) {
	if name != "" && !slices.Contains(s.Names(), name) {
		return nil, fmt.Errorf("the schema is not the record %.200q", name)
	}
	v, err := parseJSON(string(text))
	if err != nil {
		return nil, err
	}
	e := encoder{out: []byte{}, budget: encodeBase + encodePerByte*len(text)} // a nil payload would be a tombstone
	if m := e.value(s.root, v, 0); e.budget < 0 {
		return nil, errEncodeLimit
	} else if m != nil {
		return nil, m
	}
	if s.root.kind == "bytes" { // see ToJSON
		_, n := binary.Varint(e.out)
		return e.out[n:], nil
	}
	return e.out, nil
}

// mismatch says why a value does not fit. Most are discarded with the branch of a union that was tried, so
// the text is only formatted on demand.
type mismatch struct {
	path   []string // innermost first
	format string
	args   []any
	// outOfRange means that the value fits the underlying type, but not the logical one.
	outOfRange bool
}

func mismatchf(format string, args ...any) *mismatch { return &mismatch{format: format, args: args} }

func wrongType(n *node, v value) *mismatch {
	if n.logical != "" {
		return mismatchf("%.60s is not a valid %s (%s)", v.raw, n.logical, n)
	}
	return mismatchf("%.60s is not a valid %s", v.raw, n)
}

func (m *mismatch) within(step string) *mismatch {
	m.path = append(m.path, step)
	return m
}

func (m *mismatch) Error() string {
	text := fmt.Sprintf(m.format, m.args...)
	if len(m.path) == 0 {
		return text
	}
	path := slices.Clone(m.path)
	slices.Reverse(path)
	return fmt.Sprintf("at %.200q: %s", strings.Join(path, "."), text)
}

type encoder struct {
	out    []byte
	budget int
	// inDefault is set within a default, which ignores logical types, and has a character for each byte.
	inDefault bool
}

func (e *encoder) value(n *node, v value, depth int) *mismatch {
	if e.budget -= 1 + len(v.items); e.budget < 0 {
		return mismatchf("%v", errEncodeLimit)
	}
	if depth > maxDepth {
		return mismatchf("%v", errDepth)
	}
	switch {
	case n.kind == "union":
		return e.union(n, v, depth)
	case n.kind == "record" && v.isObject():
		return e.record(n, v, depth)
	case n.holds(v):
		return e.elements(n, v, depth)
	}
	e.budget -= len(v.raw) / 8
	start := len(e.out)
	if !e.scalar(n, v) {
		return wrongType(n, v)
	}
	if rule := n.brokenRule(e.out[start:]); rule != "" {
		what := ""
		if e.inDefault {
			what = "the default "
		}
		return &mismatch{format: "%s%.60s is not a valid %s: %s", args: []any{what, v.raw, n.logical, rule}, outOfRange: true}
	}
	return nil
}

// scalar appends a value that contains no other, if it fits the type.
func (e *encoder) scalar(n *node, v value) bool {
	switch n.kind {
	case "null":
		return v.raw == "null"
	case "boolean":
		if v.raw == "true" {
			e.out = append(e.out, 1)
		} else {
			e.out = append(e.out, 0)
		}
		return v.isBool()
	case "int", "long":
		number, ok := v.whole(n.bits())
		if v.isString() {
			number, ok = parseTime(v.text(), n.logical)
		}
		e.long(number)
		return ok
	case "float", "double":
		return e.float(n, v)
	case "string":
		e.bytes(v.text())
		return v.isString()
	case "enum":
		i, ok := n.index[v.text()]
		e.long(int64(i))
		return ok && v.isString()
	case "bytes":
		b, ok := e.content(n, v)
		e.bytes(string(b))
		e.budget -= max(len(b)-len(v.raw), 0) // a decimal with an exponent
		return ok
	case "fixed":
		if n.size > e.budget {
			return false
		}
		b, ok := e.content(n, v)
		e.out, e.budget = append(e.out, b...), e.budget-len(b)
		return ok && len(b) == n.size
	}
	return false
}

func (e *encoder) float(n *node, v value) bool {
	text := v.raw
	if special := v.text(); special == "NaN" || special == "Infinity" || special == "-Infinity" {
		text = special
	} else if !v.isNumber() {
		return false
	}
	f, err := strconv.ParseFloat(text, n.bits())
	if n.kind == "float" {
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(f)))
	} else {
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(f))
	}
	return err == nil
}

// content returns the bytes of a value of the type bytes or fixed.
func (e *encoder) content(n *node, v value) ([]byte, bool) {
	if e.inDefault {
		return latin1(v)
	}
	if b, ok := unhex(v.text()); ok {
		return b, true
	}
	switch n.logical {
	case "decimal", "big-decimal":
		e.budget -= n.scale
		return parseDecimal(v, n)
	case "uuid":
		return parseUUID(v.text())
	case "duration":
		return parseDuration(v)
	}
	if text := v.text(); n.kind == "bytes" || len(text) == n.size {
		return []byte(text), v.isString()
	}
	return latin1(v)
}

func (e *encoder) long(v int64) { e.out = binary.AppendVarint(e.out, v) }

func (e *encoder) bytes(b string) {
	e.long(int64(len(b)))
	e.out = append(e.out, b...)
}

func (e *encoder) record(n *node, o value, depth int) *mismatch {
	e.budget -= len(n.fields)
	values, unknown := n.fieldValues(o)
	if !unknown.missing() && !e.inDefault {
		return mismatchf("the %s has no field %.200q", n, unknown.key)
	}
	outer := e.inDefault
	defer func() { e.inDefault = outer }()
	for i, f := range n.fields {
		v := values[i]
		if e.inDefault = outer || v.missing(); v.missing() {
			if f.fallback == "" {
				return mismatchf("the field %.200q of the %s is missing, and has no default", f.name, n)
			}
			e.budget -= len(f.fallback)
			v = reparse(f.fallback)
		}
		if m := e.value(f.node, v, depth+1); m != nil {
			return m.within(f.name)
		}
	}
	return nil
}

// elements appends an array or a map as one block.
func (e *encoder) elements(n *node, v value, depth int) *mismatch {
	if len(v.items) > 0 {
		e.long(int64(len(v.items)))
	}
	for i, item := range v.items {
		if n.kind == "map" {
			e.budget -= len(item.key) / 8
			e.bytes(item.key)
		}
		if m := e.value(n.elements, item, depth+1); m != nil {
			if n.kind == "map" {
				return m.within(item.key)
			}
			return m.within(strconv.Itoa(i))
		}
	}
	e.long(0)
	return nil
}

// union tries the value as an object that names a branch, and then as it is. A default should not name its
// branch, so for it the order is the reverse. Of the mismatches, union returns the one that got furthest.
func (e *encoder) union(n *node, v value, depth int) *mismatch {
	start := len(e.out)
	var best *mismatch
	try := func(i int, v value, named bool) bool {
		e.out = e.out[:start]
		e.long(int64(i))
		b := n.branches[i]
		m := e.value(b, v, depth+1)
		near := named || b.kind == "record" && v.isObject() || b.holds(v) || len(n.branches) == 2 && b.kind != "null" && n.optional()
		if m != nil && (near || m.outOfRange) && (best == nil || named || len(m.path) > len(best.path)) {
			best = m
		}
		return m == nil
	}
	tryNamed := func() bool {
		if !v.isObject() || len(v.items) != 1 {
			return false
		}
		e.budget -= len(n.branches)
		i := n.branchNamed(v.items[0].key)
		return i >= 0 && try(i, v.items[0], true)
	}
	if !e.inDefault && tryNamed() {
		return nil
	}
	for rank := range worstRank + 1 {
		for i, b := range n.branches {
			if e.budget--; e.budget < 0 {
				return wrongType(n, v)
			}
			rounds := best != nil && best.outOfRange && (b.kind == "float" || b.kind == "double") // it was meant to be exact
			if e.rank(b, v) == rank && !rounds && try(i, v, false) {
				return nil
			}
		}
	}
	if e.inDefault && tryNamed() {
		return nil
	}
	if best == nil {
		return mismatchf("%.60s fits no branch of the union", v.raw)
	}
	return best
}

// branchNamed returns the index of the branch with a tag, or else with that short name, or -1.
func (n *node) branchNamed(tag string) int {
	full := qualify(tag, "")
	if i := slices.IndexFunc(n.branches, func(b *node) bool { return b.named() && b.name == full || !b.named() && b.kind == tag }); i >= 0 {
		return i
	}
	return slices.IndexFunc(n.branches, func(b *node) bool { return b.named() && b.name.short == tag })
}

func (n *node) optional() bool {
	return slices.ContainsFunc(n.branches, func(b *node) bool { return b.kind == "null" })
}

const worstRank = 4

// rank orders the branches of a union: those that would reinterpret or round a value come last. A default
// belongs to the first branch that fits.
func (e *encoder) rank(n *node, v value) int {
	switch {
	case (n.kind == "int" || n.kind == "long") && v.isNumber() && strings.ContainsAny(v.raw[:min(len(v.raw), 32)], ".eE"):
		return worstRank
	case e.inDefault:
		return 0
	case n.kind == "float":
		return 3
	case n.kind == "double":
		return 2
	case n.kind == "bytes" || n.kind == "fixed" || n.logical != "" && n.kind != "string":
		return 1
	}
	return 0
}

package avro

import (
	"fmt"
	"slices"
	"unicode"

	"kserver/schema/format"
)

// maxDefaultSteps limits the work on the defaults of a schema. A default may omit fields that have
// defaults themselves, and may fit any branch of a union, so a small schema could take forever.
const maxDefaultSteps = 4 << 20

// Validate reports the mistakes that are tolerated in a stored schema, but not in a new one. Namespaces
// are not checked: connectors derive them from topic names, and Java has accepted that for years.
func (s *Schema) Validate() error {
	if s.flaw != nil {
		return s.flaw
	}
	d := defaults{steps: maxDefaultSteps}
	for _, n := range s.defined {
		names := append([]string{n.name.short}, n.symbols...)
		for _, f := range n.fields {
			names = append(names, f.name)
			valid := f.fallback == "" || d.fieldFits(f, value{}, 0)
			if d.steps < 0 {
				return format.ErrTooComplex
			}
			if !valid {
				return fmt.Errorf("the default %.100s of the field %.200q of the %s is not a value of its type, %s", f.fallback, f.name,
					n, f.node)
			}
		}
		if i := slices.IndexFunc(names, invalidName); i >= 0 {
			return fmt.Errorf("the name %.200q in the %s is not valid: use letters, digits and _, and do not begin with a digit",
				names[i], n)
		}
	}
	return nil
}

func invalidName(text string) bool {
	for i, r := range text {
		if r != '_' && !unicode.IsLetter(r) && (i == 0 || !unicode.IsDigit(r)) {
			return true
		}
	}
	return text == ""
}

// defaults checks default values as Java does, which looks at little more than their JSON types.
type defaults struct{ steps int }

// fieldFits checks the value of a field, or its default if v is missing.
func (d *defaults) fieldFits(f field, v value, depth int) bool {
	if v.missing() {
		if d.steps -= len(f.fallback); d.steps < 0 {
			return false
		}
		if v = reparse(f.fallback); f.node.floating() && v.isString() {
			_, ok := parseDouble(v.text())
			return ok
		}
	}
	return d.fits(f.node, v, depth)
}

func (d *defaults) fits(n *node, v value, depth int) bool {
	if d.steps -= 1 + len(v.items); d.steps < 0 || depth > maxDepth {
		return false
	}
	switch n.kind {
	case "null":
		return v.raw == "null"
	case "boolean":
		return v.isBool()
	case "int", "long":
		_, ok := v.integer(n.bits())
		return ok
	case "float", "double":
		return v.isNumber()
	case "union":
		return slices.ContainsFunc(n.branches, func(b *node) bool { return d.fits(b, v, depth+1) })
	case "array", "map":
		return n.holds(v) && !slices.ContainsFunc(v.items, func(item value) bool { return !d.fits(n.elements, item, depth+1) })
	case "record":
		if !v.isObject() {
			return false
		}
		d.steps -= len(n.fields)
		values, _ := n.fieldValues(v)
		for i, f := range n.fields {
			if !d.fieldFits(f, values[i], depth+1) {
				return false
			}
		}
		return true
	}
	return v.isString()
}

// bits returns the size of a number.
func (n *node) bits() int {
	if n.kind == "int" || n.kind == "float" {
		return 32
	}
	return 64
}

// holds reports whether v is the JSON container of an array or a map.
func (n *node) holds(v value) bool {
	return n.kind == "array" && v.isArray() || n.kind == "map" && v.isObject()
}

// fieldValues puts the members of an object in the order of a record's fields. unknown is a member that is
// no field, if there is one.
func (n *node) fieldValues(o value) (values []value, unknown value) {
	values = make([]value, len(n.fields))
	for _, m := range o.items {
		if i, ok := n.index[m.key]; ok {
			values[i] = m
		} else if unknown.missing() {
			unknown = m
		}
	}
	return values, unknown
}

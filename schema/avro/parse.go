package avro

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"kserver/schema/format"
)

// maxNameBytes limits a name, and a namespace, which may be repeated for every use of a type.
const maxNameBytes = 1000

var errTypeDepth = fmt.Errorf("types are nested more than %d deep", maxDepth)

var primitives = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}

// The attributes that are no properties. Java drops those that a type does not use.
var (
	typeAttributes  = []string{"type", "name", "namespace", "doc", "aliases", "fields", "items", "values", "size", "symbols"}
	enumAttributes  = slices.Concat(typeAttributes, []string{"default"})
	fieldAttributes = []string{"type", "name", "doc", "aliases", "default", "order"}
)

// parser builds the nodes of one text.
type parser struct {
	Schema
	// types holds the named types of this text and of the dependencies. A type that is used before its
	// definition has no kind yet.
	types map[name]*node
	// early holds the types that were used before their definition.
	early []*node
	// repeated holds the further definitions of types. They must agree with the first.
	repeated []*node
}

func parse(text string, dependencies []format.Dependency) (*Schema, error) {
	types := make(map[name]*node)
	firsts := make(definitions)
	var referenced []*node
	for _, d := range dependencies {
		s, err := parseText(d.Text, types, firsts)
		if err != nil {
			return nil, fmt.Errorf("in the reference %.200q: %w", d.Name, err)
		}
		referenced = append(referenced, s.root)
	}
	inherited := maps.Clone(types)
	s, err := parseText(text, types, firsts)
	if err != nil {
		return nil, err
	}
	s.referenced, s.inherited = referenced, inherited
	return s, nil
}

func parseText(text string, types map[name]*node, firsts definitions) (*Schema, error) {
	v, err := parseJSON(stripComments(text))
	if err != nil {
		return nil, err
	}
	p := parser{types: types}
	if p.root, err = p.parse(v, "", 0); err != nil {
		return nil, err
	}
	for _, n := range p.early {
		if n.kind == "" {
			return nil, fmt.Errorf("the type %.200q is not defined in the schema or in its references", n.name)
		}
	}
	for _, n := range p.repeated {
		if !firsts.same(types[n.name], n) {
			return nil, fmt.Errorf("the type %.200q has two different definitions", n.name)
		}
	}
	s := p.Schema
	return &s, nil
}

// tolerate notes a mistake that only a new schema must not have.
func (p *parser) tolerate(message string, args ...any) {
	if p.flaw == nil {
		p.flaw = fmt.Errorf(message, args...)
	}
}

// parse parses a type. Names without a namespace are in space.
func (p *parser) parse(v value, space string, depth int) (*node, error) {
	switch {
	case depth > maxDepth:
		return nil, errTypeDepth
	case v.isString():
		return p.find(v.text(), space), nil
	case v.isObject():
		return p.object(v, space, depth)
	case !v.isArray():
		return nil, fmt.Errorf("%.40s is not a type", v.raw)
	}
	n := &node{kind: "union"}
	for _, item := range v.items {
		branch, err := p.parse(item, space, depth+1)
		if err != nil {
			return nil, err
		}
		n.branches = append(n.branches, branch)
	}
	return n, nil
}

// plainTypes holds the shared nodes of the primitives without properties.
var plainTypes = [...]node{
	{kind: "null"}, {kind: "boolean"}, {kind: "int"}, {kind: "long"}, {kind: "float"}, {kind: "double"}, {kind: "bytes"}, {kind: "string"},
}

// find returns the type with a name, which may be defined later.
func (p *parser) find(text, space string) *node {
	if i := slices.Index(primitives, text); i >= 0 {
		return &plainTypes[i]
	}
	full := qualify(text, space)
	for _, candidate := range []name{full, qualify(text, "")} {
		if n := p.types[candidate]; n != nil && n.kind != "" {
			return n
		}
	}
	if p.types[full] == nil {
		p.types[full] = &node{name: full}
		p.early = append(p.early, p.types[full])
	}
	return p.types[full]
}

func (p *parser) object(o value, space string, depth int) (*node, error) {
	t := o.get("type")
	switch kind := t.text(); {
	case t.missing():
		return nil, errors.New(`a type lacks the attribute "type"`)
	case kind == "record" || kind == "error" || kind == "enum" || kind == "fixed":
		return p.define(o, kind, space, depth)
	case kind == "array" || kind == "map":
		elements := o.get(elementsAttribute(kind))
		if elements.missing() {
			return nil, fmt.Errorf("the %s has no %s", kind, elementsAttribute(kind))
		}
		n, err := p.parse(elements, space, depth+1)
		return &node{kind: kind, elements: n, annotation: annotate(o, typeAttributes)}, err
	case slices.Contains(primitives, kind):
		n := &node{kind: kind, annotation: annotate(o, typeAttributes)}
		n.setLogical(o)
		return n, nil
	case !t.isString():
		p.tolerate(`the attribute "type" of a type must be a string, not %.40s`, t.raw)
	}
	return p.parse(t, space, depth+1)
}

func elementsAttribute(kind string) string {
	if kind == "map" {
		return "values"
	}
	return "items"
}

func annotate(o value, attributes []string) (a annotation) {
	if doc := o.get("doc"); doc.isString() {
		a.doc = new(doc.text())
	}
	for _, m := range o.items {
		if !slices.Contains(attributes, m.key) {
			a.properties = append(a.properties, property{m.key, m.raw})
		}
	}
	a.stated = stated(o)
	return a
}

// define parses a named type, which may be recursive.
func (p *parser) define(o value, kind, space string, depth int) (*node, error) {
	if own := o.get("namespace"); own.isString() {
		space = own.text()
	}
	full := qualify(o.get("name").text(), space)
	switch {
	case full.short == "":
		return nil, fmt.Errorf("a type of the kind %s has no name", kind)
	case len(full.space)+len(full.short) > maxNameBytes:
		return nil, fmt.Errorf("the name %.40q... has more than %d bytes", full, maxNameBytes)
	case full.space == "" && slices.Contains(primitives, full.short):
		return nil, fmt.Errorf("a type of the kind %s has the name of the primitive type %q", kind, full)
	}
	n := &node{name: full}
	if first := p.types[full]; first != nil && first.kind != "" {
		p.repeated = append(p.repeated, n)
	} else {
		n = cmp.Or(first, n)
		p.types[full] = n
		p.defined = append(p.defined, n)
	}
	n.kind = kind
	seen := make(map[name]bool)
	for _, text := range p.aliases(o) {
		if alias := qualify(text, full.space); !seen[alias] {
			seen[alias] = true
			n.aliases = append(n.aliases, alias)
		}
	}
	var err error
	switch kind {
	case "enum":
		err = p.enum(n, o)
	case "fixed":
		err = p.fixed(n, o)
	default:
		n.kind, n.isError = "record", kind == "error"
		err = p.record(n, o, depth)
	}
	return p.types[full], err
}

// aliases returns the distinct aliases of a type or field.
func (p *parser) aliases(o value) (aliases []string) {
	list := o.get("aliases")
	if list.missing() {
		return nil
	}
	if !list.isArray() || slices.ContainsFunc(list.items, func(v value) bool { return !v.isString() }) {
		p.tolerate("the aliases of %.200q must be an array of strings", o.get("name").text())
		return nil
	}
	seen := make(map[string]bool)
	for _, item := range list.items {
		if alias := item.text(); !seen[alias] {
			seen[alias] = true
			aliases = append(aliases, alias)
		}
	}
	return aliases
}

func (p *parser) enum(n *node, o value) error {
	symbols := o.get("symbols")
	if !symbols.isArray() {
		return fmt.Errorf("the %s has no array of symbols", n)
	}
	n.annotation = annotate(o, enumAttributes)
	n.index = make(map[string]int, len(symbols.items))
	for i, item := range symbols.items {
		if !item.isString() {
			return fmt.Errorf("the symbol %.40s of the %s is not a string", item.raw, n)
		}
		n.symbols = append(n.symbols, item.text())
		n.index[n.symbols[i]] = i
	}
	if fallback := o.get("default"); fallback.isString() {
		if n.fallback = new(fallback.text()); !n.hasSymbol(*n.fallback) {
			p.tolerate("the default %.200q of the %s is none of its symbols", *n.fallback, n)
		}
	}
	return nil
}

func (n *node) hasSymbol(symbol string) bool {
	_, ok := n.index[symbol]
	return ok
}

func (p *parser) fixed(n *node, o value) error {
	size, ok := o.get("size").integer(32)
	if !ok || size < 0 {
		return fmt.Errorf("the %s has no size, or one that is not a number of bytes", n)
	}
	n.size, n.annotation = int(size), annotate(o, typeAttributes)
	n.setLogical(o)
	return nil
}

func (p *parser) record(n *node, o value, depth int) error {
	fields := o.get("fields")
	if !fields.isArray() {
		return fmt.Errorf("the %s has no array of fields", n)
	}
	n.annotation = annotate(o, typeAttributes)
	n.index = make(map[string]int, len(fields.items))
	for i, item := range fields.items {
		f, err := p.field(n, item, depth)
		if err != nil {
			return err
		}
		n.fields = append(n.fields, f)
		n.index[f.name] = i
	}
	return nil
}

func (p *parser) field(record *node, o value, depth int) (f field, err error) {
	if !o.get("name").isString() {
		return f, fmt.Errorf("a field of the %s has no name", record)
	}
	f = field{name: o.get("name").text(), annotation: annotate(o, fieldAttributes), aliases: p.aliases(o)}
	if o.get("type").missing() {
		return f, fmt.Errorf("the field %.200q of the %s has no type", f.name, record)
	}
	if f.node, err = p.parse(o.get("type"), record.name.space, depth+1); err != nil {
		return f, err
	}
	switch order := strings.ToLower(o.get("order").text()); {
	case order == "descending" || order == "ignore":
		f.order = order
	case order != "ascending" && !o.get("order").missing():
		p.tolerate("the order of the field %.200q must be ascending, descending or ignore", f.name)
	}
	fallback := o.get("default")
	f.fallback = fallback.raw
	if f.node.floating() && fallback.isString() { // such as "NaN"
		if number, ok := parseDouble(fallback.text()); ok {
			f.fallback = string(appendDouble(nil, number))
		}
	}
	return f, nil
}

func (n *node) floating() bool { return n.kind == "float" || n.kind == "double" }

// digits reads the scale or precision of a decimal. Some readers also take 2.0 or "2" for 2.
func digits(v value) int {
	number, _ := strconv.ParseFloat(strings.Trim(v.raw, `"`), 64) // 0 if it is none
	if number >= 0 && number <= math.MaxInt32 {
		return int(number)
	}
	return 0
}

// setLogical sets the logical type if it fits the underlying type. Otherwise it is ignored, as the
// specification requires.
func (n *node) setLogical(o value) {
	logical := o.get("logicalType").text()
	if !n.takes(logical) {
		return
	}
	if logical == "decimal" {
		n.precision, n.scale = digits(o.get("precision")), digits(o.get("scale"))
		if n.scale > maxScale {
			return
		} else if n.scale > n.precision { // readers then ignore the logical type
			n.precision = 0
		}
	}
	n.logical = logical
}

// takes reports whether the specification defines a logical type for the type.
func (n *node) takes(logical string) bool {
	switch logical {
	case "decimal":
		return n.kind == "bytes" || n.kind == "fixed"
	case "big-decimal":
		return n.kind == "bytes"
	case "duration":
		return n.size == 12
	case "uuid":
		return n.kind == "string" || n.size == 16
	case "date", "time-millis":
		return n.kind == "int"
	case "time-micros", "timestamp-millis", "timestamp-micros", "timestamp-nanos",
		"local-timestamp-millis", "local-timestamp-micros", "local-timestamp-nanos":
		return n.kind == "long"
	}
	return false
}

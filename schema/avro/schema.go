package avro

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"strconv"
	"strings"
)

// maxDepth bounds how deep schemas and values may be nested.
const maxDepth = 200

// Schema decodes data that was written with it. It is safe for concurrent use.
type Schema struct{ root *node }

// node is a type within a schema.
type node struct {
	kind     string // null, boolean, int, long, float, double, bytes, string, record, enum, array, map, union or fixed
	name     string // of a record, enum or fixed, with its namespace
	logical  string // of a logical type that is known here
	scale    int    // of a decimal
	size     int    // of a fixed
	symbols  []string
	fields   []field // of a record
	elements *node   // of an array or map
	branches []*node // of a union
}

type field struct {
	name string
	node *node
}

// ParseLenient parses a schema. references are the schemas whose types it uses, in dependency order.
func ParseLenient(schema string, references ...string) (*Schema, error) {
	p := parser{named: make(map[string]*node)}
	var root *node
	for _, text := range append(references[:len(references):len(references)], schema) {
		if !json.Valid([]byte(text)) {
			return nil, errors.New("the text is not JSON")
		}
		var err error
		if root, err = p.parse(json.RawMessage(text), "", 0); err != nil {
			return nil, err
		}
	}
	return &Schema{root}, nil
}

type parser struct{ named map[string]*node }

var primitives = map[string]*node{
	"null": {kind: "null"}, "boolean": {kind: "boolean"}, "int": {kind: "int"}, "long": {kind: "long"},
	"float": {kind: "float"}, "double": {kind: "double"}, "bytes": {kind: "bytes"}, "string": {kind: "string"},
}

// parse parses a type. Names without a namespace get the given namespace.
func (p *parser) parse(text json.RawMessage, namespace string, depth int) (*node, error) {
	if depth > maxDepth {
		return nil, fmt.Errorf("types are nested more than %d deep", maxDepth)
	}
	switch text[0] {
	case '"':
		var name string
		if err := json.Unmarshal(text, &name); err != nil {
			return nil, err
		}
		return p.find(name, namespace)
	case '[':
		var branches []json.RawMessage
		if err := json.Unmarshal(text, &branches); err != nil {
			return nil, err
		}
		n := &node{kind: "union"}
		for _, branch := range branches {
			b, err := p.parse(branch, namespace, depth+1)
			if err != nil {
				return nil, err
			}
			n.branches = append(n.branches, b)
		}
		return n, nil
	case '{':
		var o object
		if err := json.Unmarshal(text, &o); err != nil {
			return nil, err
		}
		return p.object(o, namespace, depth)
	}
	return nil, fmt.Errorf("%.40s is not a type", text)
}

// find returns the type with a name.
func (p *parser) find(name, namespace string) (*node, error) {
	if n := primitives[name]; n != nil {
		return n, nil
	}
	if n := p.named[fullName(name, namespace)]; n != nil {
		return n, nil
	}
	if n := p.named[name]; n != nil {
		return n, nil
	}
	return nil, fmt.Errorf("the type %.100q is not defined", name)
}

func fullName(name, namespace string) string {
	if strings.Contains(name, ".") || namespace == "" {
		return strings.TrimPrefix(name, ".")
	}
	return namespace + "." + name
}

// object is a type written as a JSON object. Attribute names are case-sensitive, and unknown ones are
// ignored.
type object map[string]json.RawMessage

func (o object) text(name string) (text string) {
	if json.Unmarshal(o[name], &text) != nil {
		return ""
	}
	return text
}

func (o object) number(name string) (n int) {
	if json.Unmarshal(o[name], &n) != nil {
		return -1
	}
	return n
}

func (p *parser) object(o object, namespace string, depth int) (*node, error) {
	if o["type"] == nil {
		return nil, errors.New("a type lacks the attribute \"type\"")
	}
	kind := o.text("type")
	switch kind {
	case "record", "error", "enum", "fixed":
		return p.define(o, kind, namespace, depth)
	case "array", "map":
		attribute := map[string]string{"array": "items", "map": "values"}[kind]
		if o[attribute] == nil {
			return nil, fmt.Errorf("an %s has no %s", kind, attribute)
		}
		elements, err := p.parse(o[attribute], namespace, depth+1)
		return &node{kind: kind, elements: elements}, err
	}
	n, err := p.parse(o["type"], namespace, depth+1)
	if err != nil {
		return nil, err
	}
	if logical := o.text("logicalType"); logical != "" && n.name == "" && n.kind != "union" {
		typed := *n
		typed.setLogical(logical, o)
		return &typed, nil
	}
	return n, nil
}

// define parses a named type, which may be recursive.
func (p *parser) define(o object, kind, namespace string, depth int) (*node, error) {
	name := o.text("name")
	if name == "" {
		return nil, fmt.Errorf("a type of the kind %s has no name", kind)
	}
	if o["namespace"] != nil {
		namespace = o.text("namespace")
	}
	n := &node{kind: kind, name: fullName(name, namespace)}
	if i := strings.LastIndexByte(n.name, '.'); i >= 0 {
		namespace = n.name[:i]
	} else {
		namespace = ""
	}
	p.named[n.name] = n
	switch kind {
	case "enum":
		return n, json.Unmarshal(o["symbols"], &n.symbols)
	case "fixed":
		if n.size = o.number("size"); n.size < 0 {
			return nil, fmt.Errorf("the type %.100s has no size", n.name)
		}
		n.setLogical(o.text("logicalType"), o)
		return n, nil
	}
	n.kind = "record"
	var fields []object
	if err := json.Unmarshal(o["fields"], &fields); err != nil {
		return nil, fmt.Errorf("the fields of %.100s: %w", n.name, err)
	}
	for _, f := range fields {
		if f["type"] == nil {
			return nil, fmt.Errorf("a field of %.100s has no type", n.name)
		}
		of, err := p.parse(f["type"], namespace, depth+1)
		if err != nil {
			return nil, err
		}
		n.fields = append(n.fields, field{f.text("name"), of})
	}
	return n, nil
}

// setLogical sets the logical type if it fits the underlying type. Otherwise it is ignored, as the
// specification requires.
func (n *node) setLogical(logical string, o object) {
	switch logical + " " + n.kind {
	case "decimal bytes", "decimal fixed":
		if n.scale = max(o.number("scale"), 0); n.scale > maxScale {
			return
		}
	case "duration fixed":
		if n.size != 12 {
			return
		}
	case "uuid fixed":
		if n.size != 16 {
			return
		}
	case "date int", "time-millis int", "time-micros long", "timestamp-millis long", "timestamp-micros long", "timestamp-nanos long",
		"local-timestamp-millis long", "local-timestamp-micros long", "local-timestamp-nanos long":
	default:
		return
	}
	n.logical = logical
}

// Fingerprint returns the CRC-64-AVRO of the schema's canonical form, little-endian, as in the single
// object encoding.
func (s *Schema) Fingerprint() (fingerprint [8]byte) {
	const empty = 0xc15d213aa4d7a795
	// Package crc64 inverts the sum before and after.
	sum := ^crc64.Update(^uint64(empty), crc64.MakeTable(empty), s.root.canonical(nil, make(map[string]bool)))
	binary.LittleEndian.PutUint64(fingerprint[:], sum)
	return fingerprint
}

// canonical appends the Parsing Canonical Form, as the Avro specification defines it. written holds
// the names of the types that have already been defined.
func (n *node) canonical(dst []byte, written map[string]bool) []byte {
	quote := func(text string) { dst = append(append(append(dst, '"'), text...), '"') }
	if written[n.name] {
		quote(n.name)
		return dst
	}
	if n.name != "" {
		written[n.name] = true
		dst = append(dst, `{"name":`...)
		quote(n.name)
		dst = append(dst, `,"type":"`+n.kind+`",`...)
	}
	switch n.kind {
	case "record":
		dst = append(dst, `"fields":[`...)
		for i, f := range n.fields {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = append(dst, `{"name":`...)
			quote(f.name)
			dst = append(f.node.canonical(append(dst, `,"type":`...), written), '}')
		}
		return append(dst, "]}"...)
	case "enum":
		dst = append(dst, `"symbols":[`...)
		for i, symbol := range n.symbols {
			if i > 0 {
				dst = append(dst, ',')
			}
			quote(symbol)
		}
		return append(dst, "]}"...)
	case "fixed":
		return append(strconv.AppendInt(append(dst, `"size":`...), int64(n.size), 10), '}')
	case "array":
		return append(n.elements.canonical(append(dst, `{"type":"array","items":`...), written), '}')
	case "map":
		return append(n.elements.canonical(append(dst, `{"type":"map","values":`...), written), '}')
	case "union":
		dst = append(dst, '[')
		for i, branch := range n.branches {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = branch.canonical(dst, written)
		}
		return append(dst, ']')
	}
	quote(n.kind)
	return dst
}

package avro

import (
	"fmt"
	"slices"
	"strings"

	library "github.com/twmb/avro"

	"kserver/schema/format"
)

// maxDepth bounds how deep types and values may be nested.
const maxDepth = format.MaxDepth

// Schema is a parsed schema. It is safe for concurrent use.
type Schema struct {
	root *node
	// defined holds the named types that the schema's own text defines.
	defined []*node
	// referenced holds the top-level types of the dependencies, which the stored text only names.
	referenced []*node
	// inherited holds all named types of the dependencies.
	inherited map[name]*node
	// flaw is the first mistake that the parser has tolerated.
	flaw error
}

// node is a type within a schema. All uses of a named type share one node.
type node struct {
	kind       string // null, boolean, int, long, float, double, bytes, string, record, enum, array, map, union or fixed
	annotation        // of any type but a union

	name    name   // of a record, enum or fixed
	aliases []name // of a record, enum or fixed
	isError bool   // the record is declared with the type "error"

	logical   string // a logical type that changes how values are shown
	scale     int    // of a decimal
	precision int    // of a decimal, or 0 if it has none
	size      int    // of a fixed

	fields   []field        // of a record
	symbols  []string       // of an enum
	index    map[string]int // the position of each field or symbol
	fallback *string        // the default of an enum
	elements *node          // of an array or map
	branches []*node        // of a union
}

type field struct {
	annotation
	name     string
	node     *node
	aliases  []string
	order    string // "descending", "ignore", or empty
	fallback string // the default as JSON, or empty
}

// annotation is what a type or field has besides its structure.
type annotation struct {
	doc        *string
	properties []property
	stated     meaning // what the properties say about the values
}

// property is an attribute that the specification does not reserve. raw is JSON.
type property struct{ key, raw string }

// name is the name of a type. The namespace may be empty.
type name struct{ space, short string }

// qualify puts a name into a namespace, unless it contains one.
func qualify(text, space string) name {
	if i := strings.LastIndexByte(text, '.'); i >= 0 {
		return name{text[:i], text[i+1:]}
	}
	return name{space, text}
}

func (n name) String() string {
	if n.space == "" {
		return n.short
	}
	return n.space + "." + n.short
}

func (n *node) named() bool { return n.name.short != "" }

// tag returns what tells the branches of a union apart.
func (n *node) tag() string {
	if n.named() {
		return n.name.String()
	}
	return n.kind
}

// String describes the type in a message.
func (n *node) String() string {
	if n.named() {
		return fmt.Sprintf("%s %.200q", n.kind, n.name)
	}
	return n.kind
}

// Parse parses a schema for a registry; see schema.Parser. The result is a *Schema.
func Parse(text string, dependencies []format.Dependency) (format.Schema, error) {
	s, err := parse(text, dependencies)
	if err != nil {
		return nil, err
	}
	if _, err := s.print(stored); err != nil {
		return nil, err
	}
	outline, err := s.outline()
	if err != nil {
		return nil, err
	}
	if _, err := library.Parse(outline, library.WithLaxNames(func(string) error { return nil })); err != nil {
		return nil, fmt.Errorf("%.500s", strings.TrimPrefix(err.Error(), "avro: "))
	}
	return s, nil
}

// ParseLenient parses a schema that is only needed to decode data, and ignores mistakes that do not
// prevent that. references are the schemas whose types it uses, in dependency order.
func ParseLenient(text string, references ...string) (*Schema, error) {
	dependencies := make([]format.Dependency, len(references))
	for i, r := range references {
		dependencies[i] = format.Dependency{Name: fmt.Sprint(i + 1), Text: r}
	}
	return parse(text, dependencies)
}

// TakesArray implements format.ArrayTaker.
func (s *Schema) TakesArray() bool {
	return s.root.kind == "array" || slices.ContainsFunc(s.root.branches, func(b *node) bool { return b.kind == "array" })
}

// Names returns the full name of a record, and nothing for any other type.
func (s *Schema) Names() []string {
	if s.root.kind != "record" {
		return nil
	}
	return []string{s.root.name.String()}
}

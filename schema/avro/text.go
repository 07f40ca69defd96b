package avro

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kserver/schema/format"
)

// style selects what a printer writes.
type style uint8

const (
	// stored is the form of Java's Schema.toString.
	stored style = iota
	// normalized also sorts properties and aliases.
	normalized
	// essential also omits docs and aliases, and defines only the outermost type.
	essential
)

var errTextSize = fmt.Errorf("the stored form of the schema has more than %d bytes", format.MaxTextBytes)

// Text returns the form that Confluent's registry stores.
func (s *Schema) Text() string {
	text, _ := s.print(stored) // Parse has checked the limits
	return text
}

// Normalized is like Text, with properties and aliases in a fixed order.
func (s *Schema) Normalized() string {
	text, err := s.print(normalized)
	if err != nil { // numbers have grown beyond the limit
		return s.Text()
	}
	return text
}

// Resolved is like Text, but defines the types of the dependencies too.
func (s *Schema) Resolved() (string, error) { return (&Schema{root: s.root}).print(stored) }

func (s *Schema) print(style style) (string, error) { return s.printWith(printer{style: style}) }

func (s *Schema) printWith(p printer) (string, error) {
	p.known, p.inherited = make(map[name]bool), s.inherited
	for _, n := range s.referenced {
		p.known[n.name] = true
	}
	p.node(s.root, "", 0)
	if len(p.out) > format.MaxTextBytes {
		return "", errTextSize
	}
	return string(p.out), p.err
}

// definitions holds digests of the first definitions of named types. Without them, a long definition would be
// printed again for each short one that repeats it.
type definitions map[*node][sha256.Size]byte

// same reports whether two definitions of a named type are equal, as Java understands it.
func (d definitions) same(first, other *node) bool {
	digest := func(n *node) ([sha256.Size]byte, bool) {
		p := printer{style: essential, known: map[name]bool{}}
		p.node(n, "", 0)
		return sha256.Sum256(p.out), p.err == nil
	}
	want, ok := d[first]
	if !ok {
		if want, ok = digest(first); !ok {
			return false
		}
		d[first] = want
	}
	got, ok := digest(other)
	return ok && got == want
}

// printer writes a schema as JSON. A named type is defined where it is first used, so the text can be
// deeper and longer than the one that was parsed.
type printer struct {
	style style
	known map[name]bool // the types that need no definition
	// inherited holds the types that a parser of the text will know from the start.
	inherited map[name]*node
	// retagged holds the properties to write in place of those of a type or field.
	retagged map[*annotation][]property
	out      []byte
	err      error
}

func (p *printer) node(n *node, space string, depth int) {
	switch {
	case p.err != nil:
	case depth > maxDepth:
		p.err = errTypeDepth
	case len(p.out) > format.MaxTextBytes:
		p.err = errTextSize
	case n.named() && (p.known[n.name] || p.style == essential && depth > 0):
		p.out = appendString(p.out, p.reference(n.name, space))
	case n.named():
		p.known[n.name] = true
		p.definition(n, space, depth)
	case n.kind == "union":
		p.array(len(n.branches), func(i int) { p.node(n.branches[i], space, depth+1) })
	case n.elements == nil && n.properties == nil:
		p.out = appendString(p.out, n.kind)
	default:
		p.open("type", n.kind)
		if n.elements != nil {
			p.key(elementsAttribute(n.kind))
			p.node(n.elements, space, depth+1)
		}
		p.properties(&n.annotation, n)
		p.out = append(p.out, '}')
	}
}

// reference returns how a type is called from within a namespace.
func (p *printer) reference(n name, space string) string {
	if nearer := (name{space, n.short}); n.space == "" && space != "" && (p.known[nearer] || p.inherited[nearer] != nil) {
		return "." + n.short // the short name would find the other type
	}
	return n.relativeTo(space)
}

// relativeTo omits the namespace if it is the given one, unless that leaves a keyword.
func (n name) relativeTo(space string) string {
	complexKinds := []string{"record", "enum", "array", "map", "union", "fixed"}
	if n.space == space && !slices.Contains(primitives, n.short) && !slices.Contains(complexKinds, n.short) {
		return n.short
	}
	return n.String()
}

func (p *printer) definition(n *node, space string, depth int) {
	if n.isError && p.style == stored {
		p.open("type", "error")
	} else {
		p.open("type", n.kind)
	}
	p.text("name", n.name.short)
	if n.name.space != space {
		p.text("namespace", n.name.space)
	}
	if n.doc != nil && (p.style == stored || *n.doc != "") {
		p.doc(n.doc)
	}
	switch n.kind {
	case "record":
		p.key("fields")
		p.array(len(n.fields), func(i int) { p.field(&n.fields[i], n.name.space, depth) })
	case "enum":
		p.texts("symbols", n.symbols)
		if n.fallback != nil && p.style != essential {
			p.text("default", *n.fallback)
		}
	case "fixed":
		p.key("size")
		p.out = strconv.AppendInt(p.out, int64(n.size), 10)
	}
	p.properties(&n.annotation, n)
	p.aliases(p.typeAliases(n))
	p.out = append(p.out, '}')
}

func (p *printer) typeAliases(n *node) (texts []string) {
	aliases := n.aliases
	if p.style != stored {
		aliases = slices.SortedFunc(slices.Values(aliases), func(a, b name) int {
			return cmp.Or(strings.Compare(a.space, b.space), strings.Compare(a.short, b.short))
		})
	}
	size := 0
	for _, alias := range aliases {
		text := alias.relativeTo(n.name.space)
		if alias.space == "" && n.name.space != "" {
			text = "." + text // Java omits the dot, and so changes the alias
		}
		if size += len(text); size > format.MaxTextBytes {
			p.err = errTextSize
			return nil
		}
		texts = append(texts, text)
	}
	return texts
}

func (p *printer) field(f *field, space string, depth int) {
	p.open("name", f.name)
	p.key("type")
	p.node(f.node, space, depth+1)
	p.doc(f.doc)
	if f.fallback != "" {
		p.key("default")
		if v := reparse(f.fallback); p.style != stored && f.node.floating() && v.isNumber() {
			number, _ := parseDouble(v.raw)
			p.out = appendDouble(p.out, number)
		} else {
			p.out = appendJSON(p.out, v, p.style != stored)
		}
	}
	if f.order != "" {
		p.text("order", f.order)
	}
	if p.style == stored {
		p.aliases(f.aliases)
	} else {
		p.aliases(slices.Sorted(slices.Values(f.aliases)))
	}
	p.properties(&f.annotation, nil)
	p.out = append(p.out, '}')
}

// properties writes the properties of the type n, or of a field if n is nil.
func (p *printer) properties(a *annotation, n *node) {
	properties, ok := p.retagged[a]
	if !ok {
		properties = a.properties
	}
	if p.style != stored {
		properties = slices.SortedFunc(slices.Values(properties), func(a, b property) int {
			return cmp.Or(n.propertyRank(a.key)-n.propertyRank(b.key), strings.Compare(a.key, b.key))
		})
	}
	for _, property := range properties {
		p.key(property.key)
		p.out = appendJSON(p.out, reparse(property.raw), p.style != stored)
	}
}

// propertyRank puts the attributes of a logical type before the other properties.
func (n *node) propertyRank(key string) int {
	switch {
	case n == nil || n.logical == "" || n.logical == "big-decimal": // stored normal forms have that in the usual order
		return 1
	case key == "logicalType", n.logical == "decimal" && (key == "precision" || key == "scale" && n.scale != 0):
		return 0
	}
	return 1
}

func (p *printer) doc(doc *string) {
	if doc != nil && p.style != essential {
		p.text("doc", *doc)
	}
}

func (p *printer) aliases(aliases []string) {
	if len(aliases) > 0 && p.style != essential {
		p.texts("aliases", aliases)
	}
}

// open begins an object with its first member.
func (p *printer) open(key, text string) {
	p.out = appendString(append(appendString(append(p.out, '{'), key), ':'), text)
}

func (p *printer) key(key string) { p.out = append(appendString(append(p.out, ','), key), ':') }

func (p *printer) text(key, text string) {
	p.key(key)
	p.out = appendString(p.out, text)
}

func (p *printer) texts(key string, texts []string) {
	p.key(key)
	p.array(len(texts), func(i int) { p.out = appendString(p.out, texts[i]) })
}

func (p *printer) array(length int, element func(i int)) {
	p.out = append(p.out, '[')
	for i := 0; i < length && p.err == nil; i++ {
		if i > 0 {
			p.out = append(p.out, ',')
		}
		element(i)
	}
	p.out = append(p.out, ']')
}

package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"kserver/schema/format"
)

// style says how much of a schema's order and spelling is kept; see the methods of Schema.
type style int

const (
	asDeclared style = iota
	normalized
	outline
)

// printer writes a descriptor as .proto text, in the layout of Confluent's registry. Names are written as they
// are, because compiler.register has checked them. All other text is quoted.
type printer struct {
	*Schema
	style    style
	packages map[protoreflect.FullName]bool // of all files, and their parents
	asGiven  map[protoreflect.FullName]bool // the scopes that have ambiguous messages

	out     strings.Builder
	depth   int
	midLine bool
	err     error // the first one; nothing is written after it
}

func (s *Schema) print(style style) (string, error) {
	p := &printer{Schema: s, style: style, packages: map[protoreflect.FullName]bool{}, asGiven: map[protoreflect.FullName]bool{}}
	for _, name := range s.ambiguous[rootPath] {
		p.asGiven[name.Parent()] = true
	}
	for f := range s.files.RangeFiles {
		for name := f.Package(); name != ""; name = name.Parent() {
			p.packages[name] = true
		}
	}
	p.header()
	p.optionSection(s.file)
	nested := nestedOf(s.file)
	if slices.ContainsFunc(all(s.file.Extensions()), isGroup) {
		p.extensions(s.file, nested)
		p.remainingTypes(s.file, nested)
	} else {
		p.remainingTypes(s.file, nested)
		p.extensions(s.file, nested)
	}
	for _, service := range section(p, all(s.file.Services())) {
		p.service(service)
	}
	return strings.Clone(s.unescape(p.out.String())), p.err
}

func (p *printer) fail(err error) { p.err = cmp.Or(p.err, err) }

// write indents and writes parts. A line break must be the end of a part.
func (p *printer) write(parts ...string) {
	for _, part := range parts {
		if p.err != nil {
			return
		}
		if !p.midLine {
			p.out.WriteString(strings.Repeat("  ", p.depth))
		}
		p.out.WriteString(part)
		p.midLine = !strings.HasSuffix(part, "\n")
		if p.out.Len() > format.MaxTextBytes {
			p.fail(tooComplex("its formatted text has more than %d bytes", format.MaxTextBytes))
		}
	}
}

// block writes what body writes, indented and in braces.
func (p *printer) block(body func()) {
	p.write(" {")
	p.depth++
	body()
	p.depth--
	p.write("}")
}

// section starts a section if there are items: it ends the line that opens a block, or else writes an empty line.
func section[T any](p *printer, items []T) []T {
	if len(items) > 0 {
		p.write("\n")
	}
	return items
}

// sorted sorts items by key, unless the declared order is to be kept.
func sorted[T any, K cmp.Ordered](p *printer, items []T, key func(T) K) []T {
	if p.style == normalized {
		slices.SortStableFunc(items, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
	}
	return items
}

func number[T ~int32](n T) string { return strconv.Itoa(int(n)) }

func (p *printer) header() {
	if syntax := p.file.Syntax(); syntax == protoreflect.Editions {
		p.write(`edition = "2023";`, "\n")
	} else {
		p.write("syntax = ", quote(syntax.String()), ";\n")
	}
	if name := p.file.Package(); name != "" {
		p.write("package ", string(name), ";\n")
	}
	imports := section(p, sorted(p, all(p.file.Imports()), protoreflect.FileImport.Path))
	for _, keyword := range []string{"import ", "import public "} {
		for _, i := range imports {
			if i.IsPublic == (keyword != "import ") {
				p.write(keyword, quote(i.Path()), ";\n")
			}
		}
	}
}

// nested tracks the messages of a scope while it is written, so that each keeps its index.
type nested struct {
	pending []protoreflect.MessageDescriptor // the declared messages that are not written yet
	next    int                              // the index of the next message, map entry or group
}

func nestedOf(s scope) *nested { return &nested{pending: declaredMessages(s)} }

// due writes the messages that must come before the next map or group. These are all of them, with placeholders for
// the implied ones, unless the scope was given as ambiguous text.
func (p *printer) due(n *nested) {
	for ; p.style != outline && len(n.pending) > 0; n.next++ {
		m := n.pending[0]
		switch {
		case m.Index() <= n.next:
			p.message(m)
			n.pending = n.pending[1:]
		case p.asGiven[m.FullName().Parent()]:
			return
		default:
			name := protoreflect.Name(placeholderPrefix + strconv.Itoa(n.next))
			for p.declares(m.FullName().Parent().Append(name)) {
				name += "_"
			}
			p.write("message ", string(name), " {}\n")
		}
	}
}

// before prepares for a declaration that consists of fields.
func (p *printer) before(n *nested, fields ...protoreflect.FieldDescriptor) {
	implied := 0
	for _, f := range fields {
		if f.IsMap() || isGroup(f) {
			implied++
		}
	}
	if implied > 0 {
		p.due(n)
		n.next += implied
	}
}

// remainingTypes writes the messages that are still pending, and the enums.
func (p *printer) remainingTypes(s scope, n *nested) {
	if len(n.pending)+s.Enums().Len() > 0 {
		p.write("\n")
	}
	for _, m := range n.pending {
		p.message(m)
	}
	for _, e := range all(s.Enums()) {
		p.enum(e)
	}
}

func (p *printer) message(m protoreflect.MessageDescriptor) {
	if m.IsMapEntry() {
		p.fail(fmt.Errorf("the message %s has the option map_entry, but belongs to no map field", m.FullName()))
	}
	p.write("message ", string(m.Name()))
	p.messageBody(m)
}

func (p *printer) messageBody(m protoreflect.MessageDescriptor) {
	p.block(func() {
		var reserved []numbers
		for _, r := range all(m.ReservedRanges()) {
			reserved = append(reserved, numbers{int32(r[0]), int32(r[1] - 1)})
		}
		p.reserved(reserved, int32(protowire.MaxValidNumber), m.ReservedNames())
		p.optionSection(m)
		nested := nestedOf(m)
		p.fields(m, nested)
		p.extensionRanges(m)
		p.extensions(m, nested)
		p.remainingTypes(m, nested)
	})
	p.write("\n")
}

// fields writes the plain fields, and then the oneofs.
func (p *printer) fields(m protoreflect.MessageDescriptor, n *nested) {
	fields := all(m.Fields())
	keepOrder := slices.ContainsFunc(fields, isGroup) // a group is a message, and has an index too
	if !keepOrder {
		sorted(p, fields, protoreflect.FieldDescriptor.Number)
	}
	var inPlace []protoreflect.FieldDescriptor
	var oneofs []protoreflect.OneofDescriptor
	seen := map[protoreflect.OneofDescriptor]bool{}
	for _, f := range fields {
		switch o := oneofOf(f); {
		case o == nil, keepOrder && !seen[o]:
			inPlace, seen[o] = append(inPlace, f), true
		case !seen[o]:
			oneofs, seen[o] = append(oneofs, o), true
		}
	}
	section(p, inPlace)
	if slices.ContainsFunc(inPlace, protoreflect.FieldDescriptor.IsMap) {
		p.due(n) // rather than between two fields
	}
	for _, f := range inPlace {
		if o := oneofOf(f); o != nil {
			p.before(n, all(o.Fields())...)
			p.oneof(o, all(o.Fields()))
		} else {
			p.before(n, f)
			p.field(f)
		}
	}
	for _, o := range section(p, oneofs) {
		p.oneof(o, sorted(p, all(o.Fields()), protoreflect.FieldDescriptor.Number))
	}
}

func (p *printer) oneof(o protoreflect.OneofDescriptor, fields []protoreflect.FieldDescriptor) {
	p.write("oneof ", string(o.Name()))
	p.block(func() {
		p.optionSection(o)
		for _, f := range section(p, fields) {
			p.field(f)
		}
	})
	p.write("\n")
}

func (p *printer) field(f protoreflect.FieldDescriptor) {
	switch {
	case f.IsList():
		p.write("repeated ")
	case f.Cardinality() == protoreflect.Required && f.Syntax() == protoreflect.Proto2:
		p.write("required ")
	case f.HasOptionalKeyword():
		p.write("optional ")
	}
	switch in := f.Parent().FullName(); {
	case isGroup(f):
		p.write("group ", string(f.Message().Name()))
	case f.IsMap():
		p.write("map<", p.fieldType(f.MapKey(), in), ", ", p.fieldType(f.MapValue(), in), "> ", string(f.Name()))
	default:
		p.write(p.fieldType(f, in), " ", string(f.Name()))
	}
	p.write(" = ", number(f.Number()))
	p.optionList(p.fieldOptions(f))
	if isGroup(f) {
		p.messageBody(f.Message())
	} else {
		p.write(";\n")
	}
}

// extensions writes one block for each run of extensions of the same message.
func (p *printer) extensions(s scope, n *nested) {
	fields := section(p, all(s.Extensions()))
	if !slices.ContainsFunc(fields, isGroup) {
		sorted(p, fields, protoreflect.FieldDescriptor.Number)
		sorted(p, fields, func(f protoreflect.FieldDescriptor) protoreflect.FullName { return f.ContainingMessage().FullName() })
	}
	for len(fields) > 0 {
		extended, end := fields[0].ContainingMessage(), 1
		// A group starts a block, because messages may have to come before it.
		for end < len(fields) && fields[end].ContainingMessage() == extended && !isGroup(fields[end]) {
			end++
		}
		p.before(n, fields[0])
		p.write("extend ", p.typeName(extended, s.FullName()))
		p.block(func() {
			for _, f := range section(p, fields[:end]) {
				p.field(f)
			}
		})
		p.write("\n")
		fields = fields[end:]
	}
}

// numbers is an inclusive range of field or enum numbers.
type numbers struct{ first, last int32 }

func (r numbers) text(highest int32) string {
	switch r.last {
	case r.first:
		return number(r.first)
	case highest:
		return number(r.first) + " to max"
	}
	return number(r.first) + " to " + number(r.last)
}

func (p *printer) reserved(ranges []numbers, highest int32, names protoreflect.Names) {
	if len(ranges)+names.Len() > 0 {
		p.write("\n")
	}
	for _, r := range sorted(p, ranges, func(r numbers) int32 { return r.first }) {
		p.write("reserved ", r.text(highest), ";\n")
	}
	for _, name := range sorted(p, all(names), func(name protoreflect.Name) protoreflect.Name { return name }) {
		switch {
		case !name.IsValid():
			p.fail(fmt.Errorf("the reserved name %.200q is not an identifier", name))
		case p.file.Syntax() == protoreflect.Editions:
			p.write("reserved ", string(name), ";\n")
		default:
			p.write("reserved ", quote(string(name)), ";\n")
		}
	}
}

func (p *printer) extensionRanges(m protoreflect.MessageDescriptor) {
	ranges := all(m.ExtensionRanges())
	order := make([]int, len(ranges))
	for i := range order {
		order[i] = i
	}
	for _, i := range section(p, sorted(p, order, func(i int) protoreflect.FieldNumber { return ranges[i][0] })) {
		p.write("extensions ", numbers{int32(ranges[i][0]), int32(ranges[i][1] - 1)}.text(int32(protowire.MaxValidNumber)))
		p.optionList(p.options(m.ExtensionRangeOptions(i), m.FullName()))
		p.write(";\n")
	}
}

func (p *printer) enum(e protoreflect.EnumDescriptor) {
	p.write("enum ", string(e.Name()))
	p.block(func() {
		var reserved []numbers
		for _, r := range all(e.ReservedRanges()) {
			reserved = append(reserved, numbers{int32(r[0]), int32(r[1])})
		}
		p.reserved(reserved, math.MaxInt32, e.ReservedNames())
		if p.midLine {
			p.write("\n")
		}
		p.optionStatements(p.options(e.Options(), e.FullName()))
		values := all(e.Values())
		sorted(p, values[1:], protoreflect.EnumValueDescriptor.Number) // the first value is the default
		for _, v := range values {
			p.write(string(v.Name()), " = ", number(v.Number()))
			p.optionList(p.options(v.Options(), e.FullName()))
			p.write(";\n")
		}
	})
	p.write("\n")
}

func (p *printer) service(s protoreflect.ServiceDescriptor) {
	argument := func(stream bool, m protoreflect.MessageDescriptor) string {
		if stream {
			return "stream " + p.typeName(m, s.FullName())
		}
		return p.typeName(m, s.FullName())
	}
	p.write("service ", string(s.Name()))
	p.block(func() {
		p.optionSection(s)
		for _, m := range section(p, all(s.Methods())) {
			p.write("rpc ", string(m.Name()), " (", argument(m.IsStreamingClient(), m.Input()), ")")
			p.write(" returns (", argument(m.IsStreamingServer(), m.Output()), ")")
			if options := p.options(m.Options(), s.FullName()); len(options) > 0 {
				p.block(func() { p.optionStatements(section(p, options)) })
			}
			p.write(";\n")
		}
	})
	p.write("\n")
}

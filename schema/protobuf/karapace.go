package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"kserver/schema/format"
)

// Karapace stores a descriptor as text without services, extensions, defaults and nearly all options. Without its
// option, the entry of a map is an ordinary message. Messages keep their indexes.

// Skeleton describes what Karapace keeps of a descriptor, apart from the options of the file and of enum values.
func (s *Schema) Skeleton() string {
	var out strings.Builder
	var add func(scope)
	add = func(in scope) {
		for _, e := range all(in.Enums()) {
			fmt.Fprintln(&out, "enum", e.Name())
			for _, v := range all(e.Values()) {
				fmt.Fprintln(&out, unescape(string(v.Name())), v.Number())
			}
		}
		for _, m := range all(in.Messages()) {
			fmt.Fprintln(&out, "message", m.Name(), all(m.ReservedRanges()), all(m.ReservedNames()), "{")
			fields := all(m.Fields())
			slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return int(a.Number() - b.Number()) })
			for _, f := range fields {
				typ := f.Kind().String()
				if f.Message() != nil {
					typ = "." + string(f.Message().FullName())
				} else if f.Enum() != nil {
					typ = "." + string(f.Enum().FullName())
				}
				if o := f.ContainingOneof(); o != nil {
					fmt.Fprint(&out, "oneof ", o.Name(), " ")
				}
				fmt.Fprintln(&out, f.Cardinality(), typ, f.Name(), f.Number())
			}
			add(m)
			fmt.Fprintln(&out, "}")
		}
	}
	var imports []string
	for _, i := range all(s.file.Imports()) {
		imports = append(imports, fmt.Sprint(quote(i.Path()), i.IsPublic))
	}
	slices.Sort(imports)
	fmt.Fprintln(&out, s.file.Syntax(), s.file.Package(), imports)
	add(s.file)
	return out.String()
}

// Origin classifies the text that was given to Parse.
func (s *Schema) Origin() format.Origin {
	if s.isDescriptor {
		return format.Descriptor
	}
	whole, stripped := s.file.Services().Len() > 0, s.flaw != nil
	var visit func(scope)
	visit = func(in scope) {
		whole = whole || in.Extensions().Len() > 0
		for _, m := range all(in.Messages()) {
			whole = whole || proto.Size(m.Options()) > 0 || m.ExtensionRanges().Len() > 0
			for _, f := range all(m.Fields()) {
				whole = whole || proto.Size(f.Options()) > 0 || f.HasDefault() || f.JSONName() != defaultJSONName(f.Name())
				stripped = stripped || hasEntries(f)
			}
			visit(m)
		}
	}
	switch visit(s.file); {
	case whole:
		return format.Whole
	case stripped:
		return format.Stripped
	}
	return format.Bare
}

// hasEntries reports whether f is a map, or the list of entries that Karapace makes of one.
func hasEntries(f protoreflect.FieldDescriptor) bool {
	entry := f.Message()
	if f.IsMap() || !f.IsList() || f.Kind() != protoreflect.MessageKind {
		return f.IsMap()
	}
	fields := entry.Fields()
	is := func(i int, name protoreflect.Name) bool {
		return fields.Get(i).Name() == name && int(fields.Get(i).Number()) == i+1 && fields.Get(i).Cardinality() == protoreflect.Optional
	}
	return entry.Parent() == f.Parent() && strings.EqualFold(string(entry.Name()), defaultJSONName(f.Name())+"Entry") &&
		fields.Len() == 2 && is(0, "key") && is(1, "value")
}

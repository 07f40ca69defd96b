package protobuf

import (
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// keywords are the words that mean something else where a type name can start.
const keywords = " bool bytes double enum extend extensions fixed32 fixed64 float group int32 int64 map message oneof option " +
	"optional repeated required reserved sfixed32 sfixed64 sint32 sint64 stream string uint32 uint64 "

func (p *printer) fieldType(f protoreflect.FieldDescriptor, in protoreflect.FullName) string {
	switch {
	case f.Message() != nil:
		return p.typeName(f.Message(), in)
	case f.Enum() != nil:
		return p.typeName(f.Enum(), in)
	}
	return f.Kind().String()
}

// typeName returns the name by which the scope in refers to a type. It is what people write: the shortest
// name in the same package, and the full name in another.
func (p *printer) typeName(d protoreflect.Descriptor, in protoreflect.FullName) string {
	full := string(d.FullName())
	if p.style == normalized || p.err != nil {
		return "." + full
	}
	if d.ParentFile().Package() == p.file.Package() {
		for outer := d; outer.Parent() != nil; outer = outer.Parent() {
			if name := full[len(outer.FullName())-len(outer.Name()):]; p.resolves(name, in, full) {
				return name
			}
		}
	}
	return p.fullName(full, in)
}

// extensionName returns the name of a custom option. It is never relative to a message, because compilers
// disagree on the scope of a message's own options.
func (p *printer) extensionName(f protoreflect.FieldDescriptor, in protoreflect.FullName) string {
	full := string(f.FullName())
	if name := localName(f); p.style != normalized && f.ParentFile().Package() == p.file.Package() && p.resolves(name, in, full) {
		return name
	}
	return p.fullName(full, in)
}

// fullName adds the leading dot if a nearer name hides the full name.
func (p *printer) fullName(full string, in protoreflect.FullName) string {
	if p.resolves(full, in, full) {
		return full
	}
	return "." + full
}

// resolves reports whether name certainly means full in the scope in. The innermost scope that has the first
// part of a name decides.
func (p *printer) resolves(name string, in protoreflect.FullName, full string) bool {
	first, rest, _ := strings.Cut(name, ".")
	if strings.Contains(keywords, " "+first+" ") {
		return false
	}
	for ; in != ""; in = in.Parent() {
		found := in.Append(protoreflect.Name(first))
		if p.declares(found) || p.packages[found] {
			return strings.TrimSuffix(string(found)+"."+rest, ".") == full
		}
	}
	return name == full
}

func (p *printer) declares(name protoreflect.FullName) bool {
	_, err := p.files.FindDescriptorByName(name)
	return err == nil
}

// localName returns the name of d without its package.
func localName(d protoreflect.Descriptor) string {
	return strings.TrimPrefix(string(d.FullName()[len(d.ParentFile().Package()):]), ".")
}

// defaultJSONName returns the json_name that compilers put into a descriptor if the text has none.
func defaultJSONName(name protoreflect.Name) string {
	words := strings.Split(string(name), "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

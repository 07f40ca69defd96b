package protobuf

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"kserver/schema/format"
)

// Schema is a compiled .proto file with its imports.
type Schema struct {
	file  protoreflect.FileDescriptor
	files *protoregistry.Files // file and all that it imports
	types *dynamicpb.Types     // the types in files
	text  string
	// memory is the approximate size of all this in bytes.
	memory int
	// remarks are those on the text that was given to Parse.
	remarks
	// forEncoding caches the result of withoutHidingJSONNames.
	forEncoding func() (*Schema, error)
}

// Parse parses .proto text or a FileDescriptorProto in base64; see schema.Parser.
func Parse(text string, dependencies []format.Dependency) (_ format.Schema, err error) {
	defer recoverTo(&err)
	if strings.TrimSpace(text) == "" {
		return nil, errors.New("the schema is empty")
	}
	s, err := parseOnce(text, dependencies)
	if err != nil {
		return nil, err
	}
	if s.text == text {
		return s, nil
	}
	// A descriptor can say things that text cannot. What is stored must be readable for good, so the
	// printed text is the schema from here on.
	stored, err := parseOnce(s.text, dependencies)
	if err != nil {
		return nil, fmt.Errorf("the schema is not valid as .proto text: %w", err)
	}
	if stored.text != s.text {
		return nil, errors.New("the schema cannot be written as .proto text")
	}
	stored.remarks, stored.flaw = s.remarks, cmp.Or(s.flaw, stored.flaw) // the first has the positions in the user's text
	return stored, nil
}

func parseOnce(text string, dependencies []format.Dependency) (*Schema, error) {
	c := newCompiler(dependencies)
	file, err := c.compile(rootPath, text)
	if err != nil {
		return nil, err
	}
	s := &Schema{file: file.descriptor, files: c.files, types: dynamicpb.NewTypes(c.files), remarks: c.remarks}
	s.forEncoding = sync.OnceValues(s.withoutHidingJSONNames)
	s.text, err = s.print(asDeclared)
	s.memory = len(s.text) + elementBytes*c.budget.elements + c.budget.expanded
	return s, err
}

// recoverTo turns a panic into an error. The libraries assume descriptors that protoc has checked.
func recoverTo(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("malformed Protobuf definition: %v", cause)
	}
}

// Validate implements format.Validator. Other registries have stored schemas with mistakes that no client makes, such as
// a field without a label in proto2.
func (s *Schema) Validate() error { return s.flaw }

// MemoryBytes estimates the size of the parsed schema, which can be a hundred times that of its text.
func (s *Schema) MemoryBytes() int { return s.memory }

// Text returns .proto text without comments, with type names in their shortest form.
func (s *Schema) Text() string { return s.text }

// Normalized returns text with full type names, in which imports, options, fields and enum values are sorted.
// Messages keep their indexes.
func (s *Schema) Normalized() string { return s.printOrText(normalized) }

// Outline is like Text, but ignores whether a nested message is declared before or after a map
// field. Other registries and Confluent's Go client lose that order. The outline serves to find such a schema.
// It must not be stored, because nested messages may have other indexes in it.
func (s *Schema) Outline() string { return s.printOrText(outline) }

func (s *Schema) printOrText(style style) string {
	text, err := s.print(style)
	if err != nil { // with full names it is too long to be parsed again
		return s.text
	}
	return text
}

// Serialized returns the FileDescriptorProto in base64. It lacks the options that no import defines.
func (s *Schema) Serialized() string {
	file := protodesc.ToFileDescriptorProto(s.file)
	for _, element := range elements(file) {
		setUninterpreted(element, nil)
	}
	unescapeFile(file)
	b, _ := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(file) // compile has encoded it before
	return base64.StdEncoding.EncodeToString(b)
}

// Names returns the full names of the messages, each before its nested messages.
func (s *Schema) Names() []string {
	var names []string
	var add func(protoreflect.MessageDescriptors)
	add = func(messages protoreflect.MessageDescriptors) {
		for _, m := range all(messages) {
			if !m.IsMapEntry() {
				names = append(names, s.unescape(string(m.FullName())))
				add(m.Messages())
			}
		}
	}
	add(s.recordFile().Messages())
	return names
}

// recordFile returns the file that declares the messages of records. It is the schema's own file, unless that
// only forwards to another one with "import public".
func (s *Schema) recordFile() protoreflect.FileDescriptor {
	f := s.file
	declarations := f.Messages().Len() + f.Enums().Len() + f.Services().Len() + f.Extensions().Len()
	if declarations == 0 && f.Imports().Len() == 1 && f.Imports().Get(0).IsPublic {
		return f.Imports().Get(0).FileDescriptor
	}
	return f
}

// list is any of the lists of protoreflect.
type list[T any] interface {
	Len() int
	Get(int) T
}

// all returns the items of l in a new slice.
func all[T any](l list[T]) []T {
	items := make([]T, l.Len())
	for i := range items {
		items[i] = l.Get(i)
	}
	return items
}

// oneofOf returns the oneof of a field, or nil. The oneof that stands for "optional" in proto3 does not count.
func oneofOf(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if o := f.ContainingOneof(); o != nil && !o.IsSynthetic() {
		return o
	}
	return nil
}

// isGroup reports whether f is declared with the keyword "group".
func isGroup(f protoreflect.FieldDescriptor) bool {
	return f.Kind() == protoreflect.GroupKind && f.Syntax() == protoreflect.Proto2
}

// scope is a file or a message.
type scope interface {
	protoreflect.Descriptor
	Messages() protoreflect.MessageDescriptors
	Enums() protoreflect.EnumDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

// declaredMessages returns the messages of s that have their own declaration: no map entries and no groups.
func declaredMessages(s scope) []protoreflect.MessageDescriptor {
	fields := all(s.Extensions())
	if m, ok := s.(protoreflect.MessageDescriptor); ok {
		fields = append(fields, all(m.Fields())...)
	}
	implied := map[protoreflect.MessageDescriptor]bool{}
	for _, f := range fields {
		if f.IsMap() || isGroup(f) {
			implied[f.Message()] = true
		}
	}
	var declared []protoreflect.MessageDescriptor
	for _, m := range all(s.Messages()) {
		if !implied[m] {
			declared = append(declared, m)
		}
	}
	return declared
}

package protobuf

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"kserver/internal/lazy"
)

// Java allows names that the Go libraries refuse: any package, and enum values that are unique only within their enum.
// Such a name is compiled with a mark in it. Everything that leaves this package is unescaped.
const (
	mark       = "_kserver"
	hyphenMark = mark + "H_"
	digitMark  = mark + "D_"
	valueMark  = mark + "V%d_"
)

var marks = lazy.Regexp(mark + `(H|D|V\d+)_`)

// escape makes identifiers of the parts of a name that have a hyphen or start with a digit.
func escape(name string) string {
	parts := strings.Split(strings.ReplaceAll(name, "-", hyphenMark), ".")
	for i, part := range parts {
		if part != "" && isDigit(part[0]) {
			parts[i] = digitMark + part
		}
	}
	return strings.Join(parts, ".")
}

func unescape(text string) string {
	if !strings.Contains(text, mark) {
		return text
	}
	return marks().ReplaceAllString(strings.ReplaceAll(text, hyphenMark, "-"), "")
}

// changePackages applies change to the package of a file, and to the names that may contain a package.
func changePackages(file *descriptorpb.FileDescriptorProto, change func(string) string) {
	names := []*string{file.Package}
	for _, element := range elements(file) {
		switch e := element.(type) {
		case *descriptorpb.FieldDescriptorProto:
			names = append(names, e.TypeName, e.Extendee)
		case *descriptorpb.MethodDescriptorProto:
			names = append(names, e.InputType, e.OutputType)
		}
	}
	for _, name := range names {
		if name != nil {
			*name = change(*name)
		}
	}
}

func unescapeFile(file *descriptorpb.FileDescriptorProto) {
	changePackages(file, unescape)
	for _, element := range elements(file) {
		switch e := element.(type) {
		case *descriptorpb.EnumValueDescriptorProto:
			e.Name = new(unescape(e.GetName()))
		case *descriptorpb.FieldDescriptorProto:
			if e.GetType() == descriptorpb.FieldDescriptorProto_TYPE_ENUM && e.DefaultValue != nil {
				e.DefaultValue = new(unescape(*e.DefaultValue))
			}
		}
	}
}

// escapeEnumValues marks each value whose name is taken in the scope around its enum, or differs from that of an
// earlier value only in case, in underscores or in the enum's name as a prefix.
func (c *compiler) escapeEnumValues(file *descriptorpb.FileDescriptorProto) {
	taken := map[protoreflect.FullName]bool{}
	for name, element := range elements(file) {
		if _, ok := element.(*descriptorpb.EnumValueDescriptorProto); !ok {
			taken[name] = true
		}
	}
	fold := func(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }
	for s := range scopes(file) {
		for _, enum := range s.enums {
			escaped, similar := map[string]string{}, map[string]bool{}
			for _, v := range enum.Value {
				name := v.GetName()
				full, folded := s.name.Append(protoreflect.Name(name)), strings.TrimPrefix(fold(name), fold(enum.GetName()))
				if escaped[name] == "" { // else the enum repeats the name, which stays an error
					escaped[name] = name
					if _, err := c.files.FindDescriptorByName(full); err == nil || taken[full] || similar[folded] {
						escaped[name] += fmt.Sprintf(valueMark, len(c.escapedValues))
						c.escapedValues[enumValue{s.name.Append(protoreflect.Name(enum.GetName())), name}] = escaped[name]
					}
				}
				v.Name, taken[full], similar[folded] = new(escaped[name]), true, true
			}
		}
	}
}

// escapedValues has the compiled names of the enum values that have a mark.
type escapedValues map[enumValue]string

type enumValue struct {
	enum protoreflect.FullName
	name string
}

// name returns the name under which a value of an enum is compiled.
func (e escapedValues) name(enum protoreflect.EnumDescriptor, name string) string {
	return cmp.Or(e[enumValue{enum.FullName(), name}], name)
}

// escapeJSON gives the enum values in the JSON of a message their compiled names. It leaves invalid JSON as it is.
func (e escapedValues) escapeJSON(text []byte, m protoreflect.MessageDescriptor) []byte {
	var value any
	decoder := json.NewDecoder(bytes.NewReader(text))
	if decoder.UseNumber(); !json.Valid(text) || decoder.Decode(&value) != nil {
		return text
	}
	e.escapeMembers(value, m)
	text, _ = json.Marshal(value) // it was decoded from JSON
	return text
}

func (e escapedValues) escapeMembers(object any, m protoreflect.MessageDescriptor) {
	members, _ := object.(map[string]any)
	for name, value := range members {
		f := m.Fields().ByTextName(name)
		if f == nil {
			f = m.Fields().ByJSONName(name)
		}
		if f != nil {
			members[name] = e.escapeValue(value, f)
		}
	}
}

func (e escapedValues) escapeValue(value any, f protoreflect.FieldDescriptor) any {
	switch v := value.(type) {
	case string:
		if f.Enum() != nil {
			return e.name(f.Enum(), v)
		}
	case []any:
		for i := range v {
			v[i] = e.escapeValue(v[i], f)
		}
	case map[string]any:
		if f.IsMap() {
			for key := range v {
				v[key] = e.escapeValue(v[key], f.MapValue())
			}
		} else if f.Message() != nil {
			e.escapeMembers(v, f.Message())
		}
	}
	return value
}

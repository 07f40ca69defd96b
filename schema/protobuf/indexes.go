package protobuf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"kserver/schema/format"
)

// placeholderPrefix and an index are the name of an empty message that takes the index of an implied one; see doc.go.
const placeholderPrefix = "IndexPlaceholder_"

// HasPlaceholders reports whether a text that this package has printed needs placeholders for its message indexes.
func HasPlaceholders(text string) bool { return strings.Contains(text, "message "+placeholderPrefix) }

// Ambiguous reports whether parsers of the text disagree on the indexes of any of its messages. That is never so for a
// descriptor.
func (s *Schema) Ambiguous() bool { return len(s.ambiguous[rootPath]) > 0 }

// Counted returns the schema with the indexes that protoc gives its messages, in a text on which all parsers agree.
func (s *Schema) Counted() format.Schema {
	if !s.Ambiguous() {
		return s
	}
	counted := *s
	counted.ambiguous = maps.Clone(s.ambiguous)
	delete(counted.ambiguous, rootPath)
	counted.text = counted.printOrText(asDeclared)
	return &counted
}

// AmbiguousMessage is like Ambiguous for one of Names, which may be in an imported file.
func (s *Schema) AmbiguousMessage(name string) bool {
	return slices.ContainsFunc(s.ambiguous[s.recordFile().Path()], func(outer protoreflect.FullName) bool {
		return strings.HasPrefix(name+".", unescape(string(outer))+".")
	})
}

// messageAt returns the message of a record. name decides if producers disagree on what the indexes mean.
func (s *Schema) messageAt(indexes []int, name string) (protoreflect.MessageDescriptor, error) {
	protoc := s.follow(indexes, func(in scope) []protoreflect.MessageDescriptor { return all(in.Messages()) })
	java := s.follow(indexes, s.countedByJava)
	if protoc != nil && java != nil && protoc != java {
		if named, _ := s.messageNamed(name); name != "" && (named == protoc || named == java) {
			return named, nil
		}
		return nil, fmt.Errorf("%w: it means %s or %s (from Java)",
			format.ErrAmbiguous, unescape(string(protoc.FullName())), unescape(string(java.FullName())))
	}
	m := cmp.Or(protoc, java)
	if m == nil { // Confluent's client for JavaScript never counts map entries, even if the text has placeholders
		m = s.follow(indexes, func(in scope) []protoreflect.MessageDescriptor {
			return slices.DeleteFunc(all(in.Messages()), protoreflect.MessageDescriptor.IsMapEntry)
		})
	}
	if m == nil {
		return nil, fmt.Errorf("the schema has no message with the indexes %v", indexes)
	}
	return m, nil
}

// follow returns the message with these indexes among the counted ones, or nil. No record is a map entry.
func (s *Schema) follow(indexes []int, counted func(scope) []protoreflect.MessageDescriptor) (m protoreflect.MessageDescriptor) {
	var in scope = s.recordFile()
	for _, i := range indexes {
		messages := counted(in)
		if i >= len(messages) || messages[i].IsMapEntry() {
			return nil
		}
		m, in = messages[i], messages[i]
	}
	return m
}

// countedByJava returns the messages of a scope in the order of the indexes that Java reads from the text.
func (s *Schema) countedByJava(in scope) []protoreflect.MessageDescriptor {
	if slices.ContainsFunc(s.ambiguous[s.recordFile().Path()], func(m protoreflect.FullName) bool { return m.Parent() == in.FullName() }) {
		return declaredMessages(in)
	}
	return all(in.Messages())
}

// impliedIn returns a test for the map entries and groups among the messages of a scope with these fields. Before the
// options of a text are interpreted, an entry that is written as a message does not count.
func impliedIn(fields []*descriptorpb.FieldDescriptorProto) func(*descriptorpb.DescriptorProto) bool {
	groups := map[string]bool{}
	for _, f := range fields {
		if name := f.GetTypeName(); f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
			groups[name[strings.LastIndex(name, ".")+1:]] = true
		}
	}
	return func(m *descriptorpb.DescriptorProto) bool { return m.GetOptions().GetMapEntry() || groups[m.GetName()] }
}

// ambiguousMessages returns the messages that a parsed text declares after a map or a group of their scope.
func ambiguousMessages(file *descriptorpb.FileDescriptorProto) (names []protoreflect.FullName) {
	for s := range scopes(file) {
		isImplied, after := impliedIn(s.fields), false
		for _, m := range *s.messages {
			if isImplied(m) {
				after = true
			} else if after {
				names = append(names, s.name.Append(protoreflect.Name(m.GetName())))
			}
		}
	}
	return names
}

// fillPlaceholders moves the implied messages of a linked file back to the indexes that placeholders keep for them. If
// somebody has edited a scope so that this would move a declared message, its placeholders are ordinary messages.
func fillPlaceholders(file *descriptorpb.FileDescriptorProto) {
	for s := range scopes(file) {
		isImplied, messages := impliedIn(s.fields), *s.messages
		first := slices.IndexFunc(messages, isImplied)
		if first < 0 || slices.ContainsFunc(messages[first:], func(m *descriptorpb.DescriptorProto) bool { return !isImplied(m) }) {
			continue
		}
		declared, implied := messages[:first], messages[first:]
		for i, m := range declared {
			isEmpty := len(m.Field)+len(m.NestedType)+len(m.EnumType)+len(m.Extension) == 0
			if len(implied) > 0 && isEmpty && strings.TrimRight(m.GetName(), "_") == placeholderPrefix+strconv.Itoa(i) {
				declared[i], implied = implied[0], implied[1:]
			}
		}
		*s.messages = slices.Concat(declared, implied)
	}
}

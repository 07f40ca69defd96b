package protobuf

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"kserver/schema/format"
)

// CutIndexes decodes the message indexes that follow a schema id. They are the positions of the record's
// message and of those around it, outermost first.
func CutIndexes(b []byte) (indexes []int, rest []byte, ok bool) {
	next := func() int {
		v, n := binary.Varint(b)
		if ok = n > 0 && v >= 0 && v < maxElements; !ok {
			return 0
		}
		b = b[n:]
		return int(v)
	}
	count := next()
	if !ok || count > format.MaxDepth {
		return nil, nil, false
	}
	indexes = make([]int, max(count, 1)) // an empty list stands for the first message
	for i := range count {
		if indexes[i] = next(); !ok {
			return nil, nil, false
		}
	}
	return indexes, b, true
}

func appendIndexes(b []byte, m protoreflect.MessageDescriptor) []byte {
	var indexes []int
	for d := protoreflect.Descriptor(m); d.Parent() != nil; d = d.Parent() {
		indexes = append(indexes, d.Index())
	}
	if slices.Equal(indexes, []int{0}) {
		return append(b, 0)
	}
	b = binary.AppendVarint(b, int64(len(indexes)))
	for _, i := range slices.Backward(indexes) {
		b = binary.AppendVarint(b, int64(i))
	}
	return b
}

// messageNamed takes a name with or without its package, or "" for the first message.
func (s *Schema) messageNamed(name string) (protoreflect.MessageDescriptor, error) {
	file := s.recordFile()
	if file.Messages().Len() == 0 {
		return nil, errors.New("the schema has no message")
	}
	if name == "" {
		return file.Messages().Get(0), nil
	}
	for _, full := range []string{escape(strings.TrimPrefix(name, ".")), string(file.Package()) + "." + name} {
		d, _ := s.files.FindDescriptorByName(protoreflect.FullName(full))
		if m, ok := d.(protoreflect.MessageDescriptor); ok && m.ParentFile() == file && !m.IsMapEntry() {
			return m, nil
		}
	}
	return nil, fmt.Errorf("the schema has no message %q; it has %.500s", name, strings.Join(s.Names(), ", "))
}

// ToJSON decodes message indexes and a message into Protobuf's JSON mapping. Fields have the names that they
// have in the schema. Fields without presence are shown even if they are zero.
func (s *Schema) ToJSON(payload []byte, maxBytes int) ([]byte, error) {
	return s.MessageJSON(payload, "", maxBytes)
}

// MessageJSON is like ToJSON. If the indexes may mean two messages, name must select one, or the error is format.ErrAmbiguous.
func (s *Schema) MessageJSON(payload []byte, name string, maxBytes int) (_ []byte, err error) {
	defer recoverTo(&err)
	indexes, payload, ok := CutIndexes(payload)
	if !ok {
		return nil, errors.New("the record does not start with message indexes")
	}
	descriptor, err := s.messageAt(indexes, name)
	if err != nil {
		return nil, err
	}
	invalid := func(err error) error {
		return fmt.Errorf("cannot decode the record as %s: %.500s", unescape(string(descriptor.FullName())), libraryText(err))
	}
	m, err := (&meter{types: s.types, maxBytes: maxBytes}).decode(descriptor, payload, 0)
	if err != nil {
		return nil, invalid(err)
	}
	options := protojson.MarshalOptions{Resolver: orBytes{s.types}, AllowPartial: true, UseProtoNames: true, EmitDefaultValues: true}
	text, err := options.Marshal(m)
	if err != nil {
		return nil, invalid(err)
	}
	var out bytes.Buffer
	if err := json.Compact(&out, []byte(s.unescape(string(text)))); err != nil { // the library varies its spaces on purpose
		return nil, invalid(err)
	}
	if out.Len() > maxBytes {
		return nil, invalid(tooLong(maxBytes))
	}
	return out.Bytes(), nil
}

// FromJSON encodes Protobuf's JSON mapping as message indexes and a message. Fields may have their names from
// the schema, or their JSON names. If a key is both, it is the name from the schema.
func (s *Schema) FromJSON(value []byte, name string) (_ []byte, err error) {
	defer recoverTo(&err)
	if s, err = s.forEncoding(); err != nil {
		return nil, err
	}
	descriptor, err := s.messageNamed(name)
	if err != nil {
		return nil, err
	}
	if len(s.escapedValues) > 0 {
		value = s.escapedValues.escapeJSON(value, descriptor)
	}
	m := dynamicpb.NewMessage(descriptor)
	if err := (protojson.UnmarshalOptions{Resolver: s.types, RecursionLimit: format.MaxDepth}).Unmarshal(value, m); err != nil {
		return nil, fmt.Errorf("the value is not a valid %s: %.500s", unescape(string(descriptor.FullName())), libraryText(err))
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(appendIndexes(nil, descriptor), m)
}

package protobuf

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"kserver/schema/format"
)

const (
	// maxDecodedBytes limits the memory of a decoded record, which is estimated from the next two.
	maxDecodedBytes = 128 << 20
	messageBytes    = 400
	valueBytes      = 40
)

// meter walks an encoded message, to refuse it before the library decodes it without limits. Two bytes can
// stand for a message with thousands of fields.
type meter struct {
	types    *dynamicpb.Types
	maxBytes int

	jsonBytes    int // the JSON has at least about this size
	decodedBytes int
	sawAny       bool
}

func tooLong(maxBytes int) error { return fmt.Errorf("its JSON has more than %d bytes", maxBytes) }

func (m *meter) charge(jsonBytes, decodedBytes int) error {
	if m.jsonBytes += jsonBytes; m.jsonBytes > m.maxBytes {
		return tooLong(m.maxBytes)
	}
	if m.decodedBytes += decodedBytes; m.decodedBytes > maxDecodedBytes {
		return errors.New("it has too many values")
	}
	return nil
}

// decode decodes a message that is nested depth levels deep, if it is within the limits.
func (m *meter) decode(d protoreflect.MessageDescriptor, b []byte, depth int) (proto.Message, error) {
	if err := m.message(d, b, depth); err != nil {
		return nil, err
	}
	decoded := dynamicpb.NewMessage(d)
	if err := (proto.UnmarshalOptions{Resolver: m.types, AllowPartial: true}).Unmarshal(b, decoded); err != nil || !m.sawAny {
		return decoded, err
	}
	return decoded, m.openAll(decoded, depth)
}

func (m *meter) message(d protoreflect.MessageDescriptor, b []byte, depth int) error {
	if depth >= format.MaxDepth {
		return fmt.Errorf("it is nested more than %d levels deep", format.MaxDepth)
	}
	// The JSON of map entries and of most well-known types has no field names. Those are short, or else the
	// estimate of the memory covers them.
	unnamed := d.IsMapEntry() || d.FullName().Parent() == "google.protobuf"
	chargeName := func(f protoreflect.FieldDescriptor) error {
		if unnamed {
			return m.charge(0, len(f.TextName()))
		}
		return m.charge(len(f.TextName()), 0)
	}
	if err := m.charge(0, messageBytes+8*d.Fields().Len()); err != nil {
		return err
	}
	for i := range d.Fields().Len() {
		if f := d.Fields().Get(i); !f.HasPresence() { // shown even if absent
			if err := chargeName(f); err != nil {
				return err
			}
		}
	}
	m.sawAny = m.sawAny || d.FullName() == anyName
	var previous protoreflect.FieldDescriptor
	for len(b) > 0 {
		number, wireType, value, n := consumeField(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		f := m.field(d, number)
		if f == nil {
			continue
		}
		if f != previous && (f.HasPresence() || f.IsExtension()) {
			if err := chargeName(f); err != nil {
				return err
			}
		}
		previous = f
		if err := m.value(f, wireType, value, depth); err != nil {
			return err
		}
	}
	return nil
}

// consumeField returns the next field and its length n, which is negative after an error. The value is without
// the framing of its wire type.
func consumeField(b []byte) (number protowire.Number, wireType protowire.Type, value []byte, n int) {
	number, wireType, tag := protowire.ConsumeTag(b)
	if tag < 0 {
		return 0, 0, nil, tag
	}
	switch b = b[tag:]; wireType {
	case protowire.BytesType:
		value, n = protowire.ConsumeBytes(b)
	case protowire.StartGroupType:
		value, n = protowire.ConsumeGroup(number, b)
	default:
		n = protowire.ConsumeFieldValue(number, wireType, b)
		value = b[:max(n, 0)]
	}
	if n < 0 {
		return 0, 0, nil, n
	}
	return number, wireType, value, tag + n
}

func (m *meter) field(d protoreflect.MessageDescriptor, number protowire.Number) protoreflect.FieldDescriptor {
	if f := d.Fields().ByNumber(number); f != nil || !d.ExtensionRanges().Has(number) {
		return f
	}
	if extension, err := m.types.FindExtensionByNumber(d.FullName(), number); err == nil {
		return extension.TypeDescriptor().Descriptor()
	}
	return nil
}

func (m *meter) value(f protoreflect.FieldDescriptor, wireType protowire.Type, b []byte, depth int) error {
	switch {
	case f.Message() != nil:
		if wireType != protowire.BytesType && wireType != protowire.StartGroupType {
			return nil // the library takes it for an unknown field
		}
		return m.message(f.Message(), b, depth+1)
	case f.ContainingMessage().FullName() == anyName:
		return m.charge(0, valueBytes+len(b)) // each level of Any has a copy of its content
	case !isNumber(f):
		return m.charge(len(b), valueBytes)
	}
	// One number, or packed ones.
	for len(b) > 0 {
		v, n := protowire.ConsumeVarint(b)
		switch encoding(f.Kind()) {
		case protoreflect.Fixed32Kind, protoreflect.FloatKind:
			n = 4
		case protoreflect.Fixed64Kind, protoreflect.DoubleKind:
			n = 8
		}
		if n < 0 || n > len(b) {
			return nil // for the library to judge
		}
		b = b[n:]
		size := 1
		if f.Enum() != nil && f.Enum().FullName() != "google.protobuf.NullValue" {
			if named := f.Enum().Values().ByNumber(protoreflect.EnumNumber(v)); named != nil {
				size = len(named.Name())
			}
		}
		if err := m.charge(size, valueBytes); err != nil {
			return err
		}
	}
	return nil
}

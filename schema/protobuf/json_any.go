package protobuf

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const anyName = "google.protobuf.Any"

// orBytes takes the content of an Any for a BytesValue if the schema does not know its type. It is then shown as
// {"@type": URL, "value": BASE64}, and the rest of the record stays readable.
type orBytes struct{ *dynamicpb.Types }

func (r orBytes) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if t, err := r.Types.FindMessageByURL(url); err == nil {
		return t, nil
	}
	return new(wrapperspb.BytesValue).ProtoReflect().Type(), nil
}

// openAll calls open for each Any in a decoded message. That cannot be done earlier, because the type and the
// content may come from different parts of the payload.
func (m *meter) openAll(message protoreflect.Message, depth int) error {
	if message.Descriptor().FullName() == anyName {
		return m.open(message, depth)
	}
	for _, f := range setFields(message) {
		var values []protoreflect.Value
		switch v := message.Get(f); {
		case f.Message() == nil:
		case f.IsList():
			values = all(v.List())
		case f.IsMap():
			for _, item := range v.Map().Range {
				values = append(values, item)
			}
		default:
			values = append(values, v)
		}
		for _, v := range values {
			if inner, ok := v.Interface().(protoreflect.Message); ok {
				if err := m.openAll(inner, depth+1); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// open measures the content of an Any, and prepares it for orBytes.
func (m *meter) open(packed protoreflect.Message, depth int) error {
	fields := packed.Descriptor().Fields()
	url, b := packed.Get(fields.ByNumber(1)).String(), packed.Get(fields.ByNumber(2)).Bytes()
	var content proto.Message = wrapperspb.Bytes(b)
	t, err := m.types.FindMessageByURL(url)
	if err == nil {
		content, err = m.decode(t.Descriptor(), b, depth+1)
	} else {
		err = m.charge(len(b), 0)
	}
	if err != nil {
		return err
	}
	b, err = proto.MarshalOptions{AllowPartial: true}.Marshal(content)
	packed.Set(fields.ByNumber(2), protoreflect.ValueOfBytes(b))
	return err
}

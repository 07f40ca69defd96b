package parsers

import (
	"encoding/base64"
	"errors"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"kserver/schema/format"
	"kserver/schema/protobuf"
)

// PropagateTags implements schema.Parser.
func (all) PropagateTags(s, previous format.Schema, parse func(text string) (format.Schema, error)) (string, error) {
	if s, ok := s.(interface {
		WithTagsOf(format.Schema) (string, error)
	}); ok {
		return s.WithTagsOf(previous)
	}
	serialized := s.(*protobuf.Schema).Serialized()
	file := descriptorOf(serialized)
	changed, err := tagMessages(file.MessageType, descriptorOf(previous.(*protobuf.Schema).Serialized()).MessageType, "")
	if err != nil || !changed {
		return s.Text(), err
	}
	if again, err := parse(serialized); err != nil || again.Text() != s.(*protobuf.Schema).Counted().Text() {
		return "", errors.New("its descriptor would lose a part of it, such as an option that no import defines")
	}
	if !slices.Contains(file.Dependency, metaImport) {
		file.Dependency = append(file.Dependency, metaImport)
	}
	b, err := proto.MarshalOptions{AllowPartial: true}.Marshal(file)
	return base64.StdEncoding.EncodeToString(b), err
}

// In Protobuf, tags are a field of the options confluent.message_meta and confluent.field_meta.
const (
	metaImport = "confluent/meta.proto"
	metaOption = 1088
	tagsField  = 3
)

// descriptorOf decodes the result of Serialized. All custom options stay unknown fields.
func descriptorOf(serialized string) *descriptorpb.FileDescriptorProto {
	file := new(descriptorpb.FileDescriptorProto)
	b, _ := base64.StdEncoding.DecodeString(serialized)
	_ = proto.UnmarshalOptions{AllowPartial: true, Resolver: new(protoregistry.Types)}.Unmarshal(b, file) // it was just encoded
	return file
}

// tagMessages adds the tags of the previous messages and their fields to those with the same names.
func tagMessages(messages, previous []*descriptorpb.DescriptorProto, scope string) (changed bool, _ error) {
	own := byName(messages)
	for _, from := range previous {
		to, path := own[from.GetName()], scope+from.GetName()
		if missing := format.MissingTags(tagsOf(to.GetOptions()), tagsOf(from.GetOptions())); len(missing) > 0 {
			if to == nil {
				return false, format.NoPlaceForTags(path)
			}
			to.Options, changed = withTags(to.Options, missing), true
		}
		fields := byName(to.GetField())
		for _, f := range from.Field {
			field := fields[f.GetName()]
			if missing := format.MissingTags(tagsOf(field.GetOptions()), tagsOf(f.GetOptions())); len(missing) > 0 {
				if field == nil {
					return false, format.NoPlaceForTags(path + "." + f.GetName())
				}
				field.Options, changed = withTags(field.Options, missing), true
			}
		}
		nested, err := tagMessages(to.GetNestedType(), from.NestedType, path+".")
		if err != nil {
			return false, err
		}
		changed = changed || nested
	}
	return changed, nil
}

func byName[E interface{ GetName() string }](elements []E) map[string]E {
	named := make(map[string]E, len(elements))
	for _, e := range elements {
		named[e.GetName()] = e
	}
	return named
}

func tagsOf(options proto.Message) (tags []string) {
	for _, meta := range bytesFields(options.ProtoReflect().GetUnknown(), metaOption) {
		for _, tag := range bytesFields(meta, tagsField) {
			tags = append(tags, string(tag))
		}
	}
	return tags
}

// bytesFields returns the length-delimited values of one field of an encoded message.
func bytesFields(message []byte, field protowire.Number) (values [][]byte) {
	for {
		number, wireType, length := protowire.ConsumeField(message)
		if length < 0 {
			return values
		}
		if _, _, n := protowire.ConsumeTag(message); number == field && wireType == protowire.BytesType {
			value, _ := protowire.ConsumeBytes(message[n:])
			values = append(values, value)
		}
		message = message[length:]
	}
}

// withTags appends the option once more, which a decoder merges with the first. options may be nil.
func withTags[O any, P interface {
	*O
	proto.Message
}](options P, tags []string) P {
	if options == nil {
		options = new(O)
	}
	var meta []byte
	for _, tag := range tags {
		meta = protowire.AppendString(protowire.AppendTag(meta, tagsField, protowire.BytesType), tag)
	}
	m := options.ProtoReflect()
	m.SetUnknown(protowire.AppendBytes(protowire.AppendTag(m.GetUnknown(), metaOption, protowire.BytesType), meta))
	return options
}

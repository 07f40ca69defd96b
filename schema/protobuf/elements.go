package protobuf

import (
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// elements yields all parts of a file that can have options, with their full names.
func elements(file *descriptorpb.FileDescriptorProto) iter.Seq2[protoreflect.FullName, proto.Message] {
	return func(yield func(protoreflect.FullName, proto.Message) bool) {
		if !yield(protoreflect.FullName(file.GetPackage()), file) {
			return
		}
		stop := errors.New("stop")
		_ = walk.DescriptorProtos(file, func(name protoreflect.FullName, element proto.Message) error {
			if !yield(name, element) {
				return stop
			}
			message, _ := element.(*descriptorpb.DescriptorProto)
			for _, r := range message.GetExtensionRange() {
				if !yield(name, r) {
					return stop
				}
			}
			return nil
		})
	}
}

// rawScope is a file or a message, in the descriptor that the compiler works on.
type rawScope struct {
	name     protoreflect.FullName
	messages *[]*descriptorpb.DescriptorProto
	enums    []*descriptorpb.EnumDescriptorProto
	fields   []*descriptorpb.FieldDescriptorProto // with the extensions
}

// scopes yields a file and its messages, each before those in it.
func scopes(file *descriptorpb.FileDescriptorProto) iter.Seq[rawScope] {
	return func(yield func(rawScope) bool) {
		queue := []rawScope{{protoreflect.FullName(file.GetPackage()), &file.MessageType, file.EnumType, file.Extension}}
		for ; len(queue) > 0 && yield(queue[0]); queue = queue[1:] {
			for _, m := range *queue[0].messages {
				name := queue[0].name.Append(protoreflect.Name(m.GetName()))
				queue = append(queue, rawScope{name, &m.NestedType, m.EnumType, slices.Concat(m.Field, m.Extension)})
			}
		}
	}
}

// uninterpreted is an option as it was written, before its name and value are checked.
type uninterpreted = *descriptorpb.UninterpretedOption

type optionsMessage interface{ GetUninterpretedOption() []uninterpreted }

func optionsField(element proto.Message) protoreflect.FieldDescriptor {
	return element.ProtoReflect().Descriptor().Fields().ByName("options")
}

func uninterpretedOf(element proto.Message) []uninterpreted {
	return element.ProtoReflect().Get(optionsField(element)).Message().Interface().(optionsMessage).GetUninterpretedOption()
}

func setUninterpreted(element proto.Message, options []uninterpreted) {
	if len(options) == 0 && len(uninterpretedOf(element)) == 0 {
		return
	}
	m := element.ProtoReflect().Mutable(optionsField(element)).Message()
	field := m.Descriptor().Fields().ByName("uninterpreted_option")
	m.Clear(field)
	for _, o := range options {
		m.Mutable(field).List().Append(protoreflect.ValueOfMessage(o.ProtoReflect()))
	}
}

// usesMeta reports whether a file uses the options of confluent/meta.proto, and is not that file.
func usesMeta(file *descriptorpb.FileDescriptorProto) bool {
	for _, element := range elements(file) {
		for _, o := range uninterpretedOf(element) {
			if len(o.Name) > 0 && o.Name[0].GetIsExtension() {
				switch strings.TrimPrefix(o.Name[0].GetNamePart(), ".") {
				case "confluent.file_meta", "confluent.message_meta", "confluent.field_meta",
					"confluent.enum_meta", "confluent.enum_value_meta":
					return file.GetPackage() != "confluent"
				}
			}
		}
	}
	return false
}

// setAsideUndefinedOptions removes the options that nothing defines, and returns the function that puts them
// back. Confluent accepts and keeps such options, so the schemas of an existing registry have them.
func setAsideUndefinedOptions(file linker.Result) (restore func()) {
	resolver := linker.ResolverFromFile(file)
	isDefined := func(element proto.Message, part *descriptorpb.UninterpretedOption_NamePart) bool {
		name := part.GetNamePart()
		if !part.GetIsExtension() {
			standard := optionsField(element).Message().Fields()
			return name == "default" || name == "json_name" || standard.ByName(protoreflect.Name(name)) != nil
		}
		name, resolved := strings.CutPrefix(name, ".") // the linker qualifies the names that it finds
		_, err := resolver.FindDescriptorByName(protoreflect.FullName(name))
		return resolved && err == nil
	}
	undefined := map[proto.Message][]uninterpreted{}
	for _, element := range elements(file.FileDescriptorProto()) {
		var defined []uninterpreted
		for _, o := range uninterpretedOf(element) {
			if isDefined(element, o.Name[0]) {
				defined = append(defined, o)
			} else {
				undefined[element] = append(undefined[element], o)
			}
		}
		setUninterpreted(element, defined)
	}
	return func() {
		for element, options := range undefined {
			setUninterpreted(element, options)
		}
	}
}

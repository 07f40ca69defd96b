package protobuf

import (
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// withoutHidingJSONNames returns s, or a copy in which no field has the name of another field as its JSON name.
// ToJSON writes the names of the fields, but the library looks for a JSON name first.
func (s *Schema) withoutHidingJSONNames() (*Schema, error) {
	set, changed := new(descriptorpb.FileDescriptorSet), false
	for f := range s.files.RangeFiles {
		file := protodesc.ToFileDescriptorProto(f)
		set.File = append(set.File, file)
		for name, element := range elements(file) {
			message, ok := element.(*descriptorpb.DescriptorProto)
			if !ok {
				continue
			}
			d, err := s.files.FindDescriptorByName(name)
			if err != nil {
				return nil, err
			}
			fields := d.(protoreflect.MessageDescriptor).Fields()
			for i, field := range all(fields) {
				if hidden := fields.ByTextName(field.JSONName()); hidden != nil && hidden != field {
					message.Field[i].JsonName, changed = message.Field[i].Name, true
				}
			}
		}
	}
	if !changed {
		return s, nil
	}
	files, err := protodesc.NewFiles(set)
	if err != nil {
		return nil, err
	}
	file, err := files.FindFileByPath(rootPath)
	return &Schema{file: file, files: files, types: dynamicpb.NewTypes(files), remarks: s.remarks}, err
}

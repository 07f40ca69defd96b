package protobuf

import (
	"encoding/base64"
	"sync"

	"buf.build/gen/go/bufbuild/protovalidate/protocolbuffers/go/buf/validate"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
)

// validatePath is the file of Protovalidate's rules, which Redpanda has built in.
const validatePath = "buf/validate/validate.proto"

// validateFile returns that file as a descriptor in base64. Its own options, which implement the rules, are most of its size,
// and are left out.
var validateFile = sync.OnceValue(func() string {
	file := protodesc.ToFileDescriptorProto(validate.File_buf_validate_validate_proto)
	for _, element := range elements(file) {
		element.ProtoReflect().Clear(optionsField(element))
	}
	b, err := proto.Marshal(file)
	if err != nil {
		panic(err)
	}
	return base64.StdEncoding.EncodeToString(b)
})

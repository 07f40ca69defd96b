package registry

import (
	"context"
	"encoding/json"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// compileOrder returns the FileDescriptorSet of an order's schema, as protoc would.
func compileOrder(schema string, customer reference) ([]byte, error) {
	sources := protocompile.SourceAccessorFromMap(map[string]string{"shop/order.proto": schema, customer.Name: customer.Schema})
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(&protocompile.SourceResolver{Accessor: sources})}
	files, err := compiler.Compile(context.Background(), "google/protobuf/timestamp.proto", customer.Name, "shop/order.proto")
	if err != nil {
		return nil, err
	}
	var set descriptorpb.FileDescriptorSet
	for _, file := range files {
		set.File = append(set.File, protodesc.ToFileDescriptorProto(file))
	}
	return proto.Marshal(&set)
}

func emptyOrder(descriptors []byte) proto.Message {
	var set descriptorpb.FileDescriptorSet
	must(0, proto.Unmarshal(descriptors, &set))
	return dynamicpb.NewMessage(must(must(protodesc.NewFiles(&set)).FindDescriptorByName("shop.Order")).(protoreflect.MessageDescriptor))
}

func orderMessage(j job) proto.Message {
	message := emptyOrder(j.Descriptors)
	return must(message, protojson.Unmarshal(must(json.Marshal(j.Order)), message))
}

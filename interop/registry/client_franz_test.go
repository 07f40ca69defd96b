package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

var (
	franzTypes = map[string]sr.SchemaType{"AVRO": sr.TypeAvro, "JSON": sr.TypeJSON, "PROTOBUF": sr.TypeProtobuf}
	// errNoHeaders is the result of a job that needs a schema id in a header.
	errNoHeaders = errors.New("the client has no ids in headers")
	// orderIndexes locates the message Order in its file.
	orderIndexes = []int{1}
)

func newFranz(url, login string) *sr.Client {
	opts := []sr.ClientOpt{sr.URLs(url)}
	if user, password, ok := strings.Cut(login, ":"); ok {
		opts = append(opts, sr.BasicAuth(user, password))
	}
	return must(sr.NewClient(opts...))
}

// franzGo runs a job with franz-go's sr, which leaves the encoding of values to its caller.
func franzGo(j job) (result, error) {
	if j.InHeader || len(j.Header) > 0 {
		return result{}, errNoHeaders
	}
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	if j.Value != nil {
		return franzRead(ctx, newFranz(j.URL, j.Login), j)
	}
	return franzWrite(ctx, newFranz(j.URL, j.Login), j)
}

func franzWrite(ctx context.Context, registry *sr.Client, j job) (r result, _ error) {
	ref, err := registry.CreateSchema(ctx, j.Reference.Subject, sr.Schema{Schema: j.Reference.Schema, Type: franzTypes[j.Type]})
	if err != nil {
		return r, err
	}
	references := []sr.SchemaReference{{Name: j.Reference.Name, Subject: ref.Subject, Version: ref.Version}}
	s, err := registry.CreateSchema(ctx, j.Topic+"-value", sr.Schema{Schema: j.Schema, Type: franzTypes[j.Type], References: references})
	if err != nil {
		return r, err
	}
	var payload []byte
	var indexes []int
	switch j.Type {
	case "AVRO":
		payload = must(avro.Marshal(must(parseAvro(s.Schema.Schema, ref.Schema.Schema)), j.Order))
	case "JSON":
		payload = must(json.Marshal(j.Order))
	default:
		payload, indexes = must(proto.Marshal(orderMessage(j))), orderIndexes
	}
	r.Value = append(must(new(sr.ConfluentHeader).AppendEncode(nil, s.ID, indexes)), payload...)
	return r, nil
}

// franzRead decodes with the texts that the registry returns.
func franzRead(ctx context.Context, registry *sr.Client, j job) (r result, _ error) {
	var header sr.ConfluentHeader
	id, payload, err := header.DecodeID(j.Value)
	if err != nil {
		return r, err
	}
	s, err := registry.SchemaByID(ctx, id)
	if err != nil {
		return r, err
	}
	if s.Type != franzTypes[j.Type] || len(s.References) != 1 {
		return r, fmt.Errorf("schema %d is %+v", id, s)
	}
	ref, err := registry.SchemaByVersion(ctx, s.References[0].Subject, s.References[0].Version)
	if err != nil {
		return r, err
	}
	switch j.Type {
	case "AVRO":
		err = avro.Unmarshal(must(parseAvro(s.Schema, ref.Schema.Schema)), payload, &r.Order)
		return r, err
	case "PROTOBUF":
		indexes, rest, err := header.DecodeIndex(payload, 0)
		if err != nil || !slices.Equal(indexes, orderIndexes) {
			return r, fmt.Errorf("message indexes %v: %v", indexes, err)
		}
		message := emptyOrder(must(compileOrder(s.Schema, reference{Name: s.References[0].Name, Schema: ref.Schema.Schema})))
		payload = must(protojson.Marshal(must(message, proto.Unmarshal(rest, message))))
	}
	err = json.Unmarshal(payload, &r.Order)
	return r, err
}

func parseAvro(schema, referenced string) (avro.Schema, error) {
	var named avro.SchemaCache
	if _, err := avro.ParseWithCache(referenced, "", &named); err != nil {
		return nil, err
	}
	return avro.ParseWithCache(schema, "", &named)
}

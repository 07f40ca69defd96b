package registry

import (
	"encoding/json"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"google.golang.org/protobuf/encoding/protojson"
)

// confluentGo runs a job with the serializers of confluent-kafka-go.
func confluentGo(j job) (result, error) {
	conf := schemaregistry.NewConfig(j.URL)
	if j.Login != "" {
		conf.BasicAuthCredentialsSource, conf.BasicAuthUserInfo = "USER_INFO", j.Login
	}
	registry := must(schemaregistry.NewClient(conf))
	defer registry.Close()
	if j.Value != nil {
		return confluentRead(registry, j)
	}
	return confluentWrite(registry, j)
}

func confluentWrite(registry schemaregistry.Client, j job) (r result, err error) {
	conf := *serde.NewSerializerConfig()
	if j.Type != "PROTOBUF" { // the other serializers cannot derive a schema with references from a value
		conf.AutoRegisterSchemas = false
		if conf.UseSchemaID, err = confluentRegister(registry, j); err != nil {
			return r, err
		}
	}
	var s serde.Serializer
	var base *serde.BaseSerializer
	var value any = &j.Order
	switch j.Type {
	case "AVRO":
		avro := must(avrov2.NewSerializer(registry, serde.ValueSerde, &avrov2.SerializerConfig{SerializerConfig: conf}))
		s, base = avro, &avro.BaseSerializer
	case "JSON":
		validating := &jsonschema.SerializerConfig{SerializerConfig: conf, EnableValidation: true}
		json := must(jsonschema.NewSerializer(registry, serde.ValueSerde, validating))
		s, base = json, &json.BaseSerializer
	default:
		proto := must(protobuf.NewSerializer(registry, serde.ValueSerde, &protobuf.SerializerConfig{SerializerConfig: conf}))
		s, base, value = proto, &proto.BaseSerializer, orderMessage(j)
	}
	if j.InHeader {
		base.SchemaIDSerializer = serde.HeaderSchemaIDSerializer
	}
	headers, payload, err := s.SerializeWithHeaders(j.Topic, value)
	for _, h := range headers {
		r.Header = h.Value
	}
	r.Value = payload
	return r, err
}

func confluentRegister(registry schemaregistry.Client, j job) (id int, _ error) {
	ref := j.Reference
	if _, err := registry.Register(ref.Subject, schemaregistry.SchemaInfo{Schema: ref.Schema, SchemaType: j.Type}, false); err != nil {
		return 0, err
	}
	references := []schemaregistry.Reference{{Name: ref.Name, Subject: ref.Subject, Version: 1}}
	info := schemaregistry.SchemaInfo{Schema: j.Schema, SchemaType: j.Type, References: references}
	return registry.Register(j.Topic+"-value", info, false)
}

func confluentRead(registry schemaregistry.Client, j job) (r result, _ error) {
	var headers []kafka.Header
	if len(j.Header) > 0 {
		headers = []kafka.Header{{Key: idHeader, Value: j.Header}}
	}
	switch j.Type {
	case "AVRO":
		d := must(avrov2.NewDeserializer(registry, serde.ValueSerde, avrov2.NewDeserializerConfig()))
		err := d.DeserializeWithHeadersInto(j.Topic, headers, j.Value, &r.Order)
		return r, err
	case "JSON":
		conf := jsonschema.NewDeserializerConfig()
		conf.EnableValidation = true
		d := must(jsonschema.NewDeserializer(registry, serde.ValueSerde, conf))
		err := d.DeserializeWithHeadersInto(j.Topic, headers, j.Value, &r.Order)
		return r, err
	}
	d, message := must(protobuf.NewDeserializer(registry, serde.ValueSerde, protobuf.NewDeserializerConfig())), emptyOrder(j.Descriptors)
	if err := d.DeserializeWithHeadersInto(j.Topic, headers, j.Value, message); err != nil {
		return r, err
	}
	err := json.Unmarshal(must(protojson.Marshal(message)), &r.Order)
	return r, err
}

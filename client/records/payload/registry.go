package payload

import (
	"encoding/binary"
	"errors"
	"fmt"

	"kserver/schema/avro"
)

// Schemas looks up a registry's schemas. Both methods return nil for an unknown schema.
type Schemas interface {
	ByID(id int32) (*Schema, error)
	// ByFingerprint finds an Avro schema by the CRC-64-AVRO of its canonical form, little-endian.
	ByFingerprint(fingerprint [8]byte) (*Schema, error)
}

// The kinds of schemas that registries have.
const (
	KindAvro     = "AVRO"
	KindJSON     = "JSON"
	KindProtobuf = "PROTOBUF"
)

// Schema is a schema of a registry.
type Schema struct {
	ID      int32
	Subject string
	Version int
	Kind    string
	// Avro decodes records of the kind AVRO. An invalid schema has AvroErr instead.
	Avro    *avro.Schema
	AvroErr error
}

func (s *Schema) String() string {
	return fmt.Sprintf("%s, version %d (id %d)", s.Subject, s.Version, s.ID)
}

// registryHeader is the size of Confluent's header: a zero byte and the schema ID.
const registryHeader = 5

// registered decodes a payload in a schema registry's wire format.
func registered(b []byte, schemas Schemas) (Shown, bool) {
	if schemas == nil || len(b) <= registryHeader || b[0] != 0 {
		return Shown{}, false
	}
	id := int32(binary.BigEndian.Uint32(b[1:]))
	if id <= 0 {
		return Shown{}, false
	}
	schema, err := schemas.ByID(id)
	if err != nil {
		return Shown{Problem: fmt.Sprintf("The schemas of the cluster could not be read: %s.", err)}, true
	}
	if schema == nil {
		return Shown{Problem: fmt.Sprintf("It may have been written with schema %d, which is not in the cluster's schemas topic.", id)}, true
	}
	s := Shown{Schema: schema.String(), JSON: schema.Kind != KindProtobuf}
	payload := b[registryHeader:]
	switch schema.Kind {
	case KindAvro:
		s.Format = "Avro"
		s.Text, err = schema.avroText(payload)
	case KindJSON:
		var ok bool
		s.Format = "JSON"
		if s.Text, ok = indentJSON(payload); !ok || !IsText(payload) {
			err = errors.New("the payload is not JSON")
		}
	case KindProtobuf:
		s.Format = FormatProtobuf
		s.Text, err = protobufText(payload)
	default:
		err = fmt.Errorf("schemas of type %s are not supported", schema.Kind)
	}
	if err != nil {
		return Shown{Problem: fmt.Sprintf("It refers to the schema %s, but cannot be decoded with it: %s.", schema, err)}, true
	}
	return s, true
}

package payload

import (
	"encoding/binary"
	"errors"
	"fmt"

	"kserver/client/records/avro"
)

// Schemas finds the schemas of a registry. Both return nil if there is none.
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
	// Avro decodes records of the kind AVRO; a schema that is wrong has an error instead.
	Avro    *avro.Schema
	AvroErr error
}

func (s *Schema) String() string {
	return fmt.Sprintf("%s, version %d (id %d)", s.Subject, s.Version, s.ID)
}

// registryHeader is zero and the number of the schema, in the format that Confluent's serializers write.
const registryHeader = 5

// registered shows a payload that names a schema of a registry.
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
		return Shown{Problem: fmt.Sprintf("It may have been written with schema %d, which the cluster's topic of schemas does not have.", id)}, true
	}
	s := Shown{Schema: schema.String()}
	payload := b[registryHeader:]
	switch schema.Kind {
	case KindAvro:
		s.Format = "Avro"
		s.Text, err = schema.avroText(payload)
	case KindJSON:
		var ok bool
		s.Format = "JSON"
		if s.Text, ok = indentJSON(payload); !ok || !isText(payload) {
			err = errors.New("it is no JSON")
		}
	case KindProtobuf:
		s.Format = "Protobuf"
		s.Text, err = protobufText(payload)
	default:
		err = fmt.Errorf("schemas of the kind %s are not known here", schema.Kind)
	}
	if err != nil {
		return Shown{Problem: fmt.Sprintf("It names the schema %s, but cannot be read with it: %s.", schema, err)}, true
	}
	return s, true
}

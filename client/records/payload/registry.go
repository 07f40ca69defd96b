package payload

import (
	"errors"
	"fmt"

	"kserver/schema"
	"kserver/schema/format"
)

// Schemas looks up a registry's schemas. Both methods return nil for an unknown schema.
type Schemas interface {
	// ByID finds a schema by its number or GUID. If several contexts have the number, the one in which
	// subject has it is preferred.
	ByID(id schema.ID, subject string) (*Schema, error)
	// ByFingerprint finds an Avro schema by the CRC-64-AVRO of its canonical form, little-endian.
	ByFingerprint(fingerprint [8]byte) (*Schema, error)
}

// Schema is a schema of a registry.
type Schema struct {
	ID      int32
	Subject string
	Version int32
	Type    schema.Type
	// Parsed decodes Avro and Protobuf; JSON needs no schema. An invalid schema has Err instead.
	Parsed format.Schema
	Err    error
}

func (s *Schema) String() string {
	return fmt.Sprintf("%s, version %d (id %d)", s.Subject, s.Version, s.ID)
}

// text decodes a payload into indented JSON.
func (s *Schema) text(payload []byte) (string, error) {
	if s.Parsed == nil {
		return "", fmt.Errorf("the schema is not valid: %w", s.Err)
	}
	return safely(func() (string, error) {
		compact, err := s.Parsed.ToJSON(payload, maxText)
		if err != nil {
			return "", err
		}
		text, ok := indentJSON(compact)
		if !ok {
			return "", errors.New("the result is not JSON")
		}
		return text, nil
	})
}

// registered decodes a key or value that names its schema as Confluent's serializers do.
func registered(in Input, schemas Schemas) (Shown, bool) {
	id, payload, ok := schema.Split(in.SchemaHeader, in.Bytes)
	if schemas == nil || !ok {
		return Shown{}, false
	}
	found, err := schemas.ByID(id, in.Subject)
	if err != nil {
		return Shown{Problem: fmt.Sprintf("The schemas of the cluster could not be read: %s.", err)}, true
	}
	if found == nil {
		problem := fmt.Sprintf("It may have been written with schema %s, which is not in the cluster's schemas topic.", id)
		return Shown{Problem: problem}, true
	}
	s := Shown{Schema: found.String(), JSON: true}
	switch found.Type {
	case schema.Avro:
		s.Format = "Avro"
		s.Text, err = found.text(payload)
	case schema.JSON:
		s.Format = formatJSON
		if s.Text, ok = indentJSON(payload); !ok || !IsText(payload) {
			err = errors.New("the payload is not JSON")
		}
	case schema.Protobuf:
		s.Format, s.Protobuf = FormatProtobuf, payload
		if s.Text, err = found.text(payload); err != nil { // field numbers need no schema
			if errors.Is(err, format.ErrAmbiguous) {
				s.Problem = fmt.Sprintf("Fields are shown by number, because %s.", err)
			}
			s.JSON = false
			s.Text, err = protobufText(payload)
		}
	default:
		err = fmt.Errorf("schemas of type %s are not supported", found.Type)
	}
	if err != nil {
		return Shown{Problem: fmt.Sprintf("It refers to the schema %s, but cannot be decoded with it: %s.", found, err)}, true
	}
	return s, true
}

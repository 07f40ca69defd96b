package payload

import (
	"bytes"
	"fmt"
	"strings"

	"kserver/schema/avro"
)

// singleObject decodes Avro's single object encoding, which identifies its schema by a fingerprint.
func singleObject(in Input, schemas Schemas) (Shown, bool) {
	b := in.Bytes
	if len(b) < 10 || !bytes.HasPrefix(b, []byte{0xc3, 1}) || schemas == nil {
		return Shown{}, false
	}
	fingerprint := [8]byte(b[2:10])
	schema, err := schemas.ByFingerprint(fingerprint)
	if err != nil || schema == nil {
		return Shown{Problem: fmt.Sprintf("It looks like an Avro object, but no schema in the cluster has the fingerprint %x.", fingerprint)}, true
	}
	text, err := schema.objectText(b[10:])
	if err != nil {
		return Shown{Problem: fmt.Sprintf("It refers to the schema %s, but cannot be decoded with it: %s.", schema, err)}, true
	}
	return Shown{Format: "Avro", Schema: schema.String(), Text: text, JSON: true}, true
}

// objectText is like text, for plain Avro: after a schema id, a value of type bytes has no length.
func (s *Schema) objectText(payload []byte) (string, error) {
	compact, rest, err := s.Parsed.(*avro.Schema).JSON(payload, maxText)
	if err != nil {
		return "", err
	}
	if len(rest) > 0 {
		return "", fmt.Errorf("%d bytes are left over after the Avro value", len(rest))
	}
	text, ok := indentJSON(compact)
	if !ok {
		panic(fmt.Sprintf("payload: invalid JSON: %.200s", compact))
	}
	return text, nil
}

// container decodes an Avro container file, which includes its schema.
func container(in Input, _ Schemas) (Shown, bool) {
	b := in.Bytes
	if !bytes.HasPrefix(b, []byte(avro.Magic)) {
		return Shown{}, false
	}
	s := Shown{Format: "Avro file", JSON: true}
	var out strings.Builder
	err := avro.File(b, maxText, func(compact []byte) bool {
		text, _ := indentJSON(compact)
		if s.Cut = out.Len()+len(text) > maxText; s.Cut {
			return false
		}
		out.WriteString(text + "\n")
		return true
	})
	if err != nil {
		return Shown{Problem: fmt.Sprintf("It looks like an Avro file, but cannot be read: %s.", err)}, true
	}
	s.Text = out.String()
	return s, true
}

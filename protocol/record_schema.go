package protocol

import (
	"encoding/binary"
	"fmt"
)

// RecordSchema describes the value layout of one record type of an internal topic. kmsg, which
// decodes these values, bounds neither the number of tagged fields nor the memory of arrays. A
// value that passes Check has a decoding cost proportional to its length. The check is needed
// because anyone who may write to the topic can create such values, not only the broker.
type RecordSchema struct {
	name     string
	versions []layout // by version, from 0
}

// NewRecordSchema describes versions 0 to last of the named value type. Each value starts with its
// version as an int16. Versions from flexible on have compact lengths and tagged fields. fields
// uses the notation of shapes.
func NewRecordSchema(name string, last, flexible int16, fields string) *RecordSchema {
	s := &RecordSchema{name: name}
	for version := range last + 1 {
		c := compiler{text: fields, version: version, flexible: version >= flexible}
		s.versions = append(s.versions, layout{fields: []node{c.structure(kindStruct, 0)}, flexible: c.flexible})
	}
	return s
}

// Check verifies that value is complete and has a known version. Bytes after the last field are
// ignored. Compact strings may be longer than MaxStringBytes, because stored values must stay
// readable. The error wraps ErrMalformed.
func (s *RecordSchema) Check(value []byte) error {
	if len(value) < 2 {
		return fmt.Errorf("%w: %s is too short: %d bytes", ErrMalformed, s.name, len(value))
	}
	version := int16(binary.BigEndian.Uint16(value))
	if version < 0 || int(version) >= len(s.versions) {
		return fmt.Errorf("%w: %s has unsupported version %d", ErrMalformed, s.name, version)
	}
	l := &s.versions[version]
	c := checker{flexible: l.flexible, longStrings: true}
	if _, ok := c.fields(l.fields, value[2:]); !ok {
		return fmt.Errorf("%w: %s does not match the schema of version %d (%d bytes)", ErrMalformed, s.name, version, len(value))
	}
	return nil
}

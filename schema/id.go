package schema

import (
	"encoding/binary"
	"fmt"
	"strconv"
)

// The record headers that may hold an ID in place of the prefix of the key or value.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// The first byte of an encoded ID.
const (
	magicNumber = 0
	magicGUID   = 1
)

// GUID identifies a schema by its content, in any registry.
type GUID [16]byte

// String returns the form of a UUID.
func (g GUID) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

// ID is how a record names its schema: by a positive number, or else by a GUID.
type ID struct {
	Number int32
	GUID   GUID
}

// CutID decodes the ID at the start of a key, a value or a header. In Protobuf, rest begins with the
// message indexes.
func CutID(b []byte) (id ID, rest []byte, ok bool) {
	switch {
	case len(b) >= 5 && b[0] == magicNumber:
		id.Number = int32(binary.BigEndian.Uint32(b[1:]))
		return id, b[5:], id.Number > 0
	case len(b) > len(id.GUID) && b[0] == magicGUID:
		return ID{GUID: GUID(b[1:])}, b[1+len(id.GUID):], true
	}
	return id, nil, false
}

// Append appends the encoded ID to b.
func (id ID) Append(b []byte) []byte {
	if id.Number > 0 {
		return binary.BigEndian.AppendUint32(append(b, magicNumber), uint32(id.Number))
	}
	return append(append(b, magicGUID), id.GUID[:]...)
}

func (id ID) String() string {
	if id.Number > 0 {
		return strconv.Itoa(int(id.Number))
	}
	return id.GUID.String()
}

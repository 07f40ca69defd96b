package metadata

import (
	"encoding/base64"
	"fmt"
	"io"
)

// UUID is a 128-bit identifier, as Kafka uses for topics, directories, broker incarnations and the
// cluster. The zero value means "none".
type UUID [16]byte

// String returns Kafka's form: url-safe base64 without padding, 22 characters.
func (u UUID) String() string { return base64.RawURLEncoding.EncodeToString(u[:]) }

// ParseUUID parses the format that String returns.
func ParseUUID(text string) (UUID, error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != len(UUID{}) {
		return UUID{}, fmt.Errorf("%q is not a valid UUID: expected 22 base64 characters", text)
	}
	return UUID(b), nil
}

// MarshalText implements encoding.TextMarshaler.
func (u UUID) MarshalText() ([]byte, error) { return []byte(u.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (u *UUID) UnmarshalText(text []byte) (err error) {
	*u, err = ParseUUID(string(text))
	return err
}

// IsZero reports whether u is the zero UUID.
func (u UUID) IsZero() bool { return u == UUID{} }

// Reserved reports whether u is one of Kafka's special directory ids: unassigned, lost, migrating, or
// reserved for future use.
func (u UUID) Reserved() bool { return [15]byte(u[:15]) == [15]byte{} && u[15] < 100 }

// NewUUID returns a version 4 UUID read from random. Like Kafka, it avoids ids whose text starts with a dash,
// which would look like a command-line option. Kafka's reserved ids are not version 4, so they never occur.
func NewUUID(random io.Reader) (UUID, error) {
	for {
		var u UUID
		if _, err := io.ReadFull(random, u[:]); err != nil {
			return UUID{}, fmt.Errorf("metadata: cannot generate a random UUID: %w", err)
		}
		u[6] = u[6]&0x0f | 0x40
		u[8] = u[8]&0x3f | 0x80
		if u.String()[0] != '-' {
			return u, nil
		}
	}
}

// DirectoryUnassigned is the directory id of a replica that has no directory yet (KIP-858).
var DirectoryUnassigned = UUID{15: 1}

// DirectoryLost is the directory id of a replica that its broker has lost (KIP-858).
var DirectoryLost = UUID{15: 2}

package adopt

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"

	"kserver/cluster/metadata"
)

// errControlRecord means that a control record does not follow Kafka's format.
var errControlRecord = errors.New("malformed control record")

// controlRecord holds the fields of a control record that adoption needs.
type controlRecord struct {
	kind   int16
	voters int // number of voters in a leader change; 0 for other types
}

// readControlRecord decodes a control record. Unknown types come from newer Kafka versions and are
// accepted, since they do not affect the metadata.
func readControlRecord(key, value []byte) (controlRecord, error) {
	if len(key) != 4 {
		return controlRecord{}, fmt.Errorf("%w: the key has %d bytes, expected 4", errControlRecord, len(key))
	}
	c := controlRecord{kind: int16(binary.BigEndian.Uint16(key[2:]))}
	if c.kind != metadata.ControlLeaderChange {
		return c, nil
	}
	r := kbin.Reader{Src: value}
	version := r.Int16()
	r.Int32() // leader id
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		if r.Int32(); version >= 1 {
			r.Uuid()
		}
		skipTags(&r)
		c.voters++
	}
	if !r.Ok() {
		return controlRecord{}, fmt.Errorf("%w: cannot decode the value of type %d (%d bytes)", errControlRecord, c.kind, len(value))
	}
	return c, nil
}

// skipTags skips the tagged fields at the end of a structure.
func skipTags(r *kbin.Reader) {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		r.Uvarint()
		r.Span(int(r.Uvarint()))
	}
}

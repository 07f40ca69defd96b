package adopt

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
)

// The control record types of a KRaft log (ControlRecordType). A record's key holds its version and type.
const (
	controlLeaderChange   = 2
	controlSnapshotHeader = 3
	controlSnapshotFooter = 4
	controlKRaftVersion   = 5
	controlVoters         = 6
)

// errControlRecord means that a control record does not follow Kafka's format.
var errControlRecord = errors.New("malformed control record")

// controlRecord holds the fields of a control record that adoption needs.
type controlRecord struct {
	kind   int16
	voters int // number of voters listed; 0 for types without a voter list
}

// readControlRecord decodes a control record. Unknown types come from newer Kafka versions and are
// accepted, since they do not affect the metadata.
func readControlRecord(key, value []byte) (controlRecord, error) {
	if len(key) != 4 {
		return controlRecord{}, fmt.Errorf("%w: the key has %d bytes, expected 4", errControlRecord, len(key))
	}
	c := controlRecord{kind: int16(binary.BigEndian.Uint16(key[2:]))}
	r := kbin.Reader{Src: value}
	switch c.kind {
	case controlLeaderChange:
		version := r.Int16()
		r.Int32() // leader id
		c.voters = countVoters(&r, func() {
			if version >= 1 {
				r.Uuid()
			}
		})
	case controlVoters:
		r.Int16() // version
		c.voters = countVoters(&r, func() {
			r.Uuid()
			for range r.CompactArrayLen() {
				if r.CompactString(); r.Ok() {
					r.CompactString()
					r.Uint16()
					skipTags(&r)
				}
			}
			r.Int16() // kraft.version, minimum and maximum
			r.Int16()
			skipTags(&r)
		})
	}
	if !r.Ok() {
		return c, fmt.Errorf("%w: cannot decode the value of type %d (%d bytes)", errControlRecord, c.kind, len(value))
	}
	return c, nil
}

// countVoters reads an array of voters and returns its length. rest reads the fields after each voter's id.
func countVoters(r *kbin.Reader, rest func()) int {
	n := int(r.CompactArrayLen())
	for range n {
		if r.Int32(); !r.Ok() {
			return 0
		}
		rest()
		skipTags(r)
	}
	return max(n, 0)
}

// skipTags skips the tagged fields at the end of a structure.
func skipTags(r *kbin.Reader) {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		r.Uvarint()
		r.Span(int(r.Uvarint()))
	}
}

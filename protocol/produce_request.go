package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The Produce versions that ProduceRequest and AppendProduceResponse support.
const (
	ProduceMinVersion int16 = 3
	ProduceMaxVersion int16 = 13
)

// The first Produce versions that have each field or encoding.
const (
	produceLogStartOffset = 5
	produceRecordErrors   = 8
	produceFlexible       = 9
	produceTopicIDs       = 13
)

// ErrElements means that a request has more array elements than the caller's limit.
var ErrElements = errors.New("protocol: too many array elements")

// ProduceRequest is the body of a Produce request. It is meant to be reused: Decode recycles its
// slices and unchanged topic names, so it allocates nothing in steady state. It is not safe for
// concurrent use.
type ProduceRequest struct {
	Version int16
	// TransactionID aliases the body; nil when it is null.
	TransactionID []byte
	Acks          int16
	TimeoutMs     int32
	Topics        []ProduceTopic
	Elements      int // number of topics and partitions
}

// ProduceTopic is one topic of a Produce request. It has a Name up to version 12, and an ID in
// later versions.
type ProduceTopic struct {
	Name       string // a copy
	ID         [16]byte
	Partitions []ProducePartition
}

// ProducePartition holds the records to append to one partition. Records aliases the body, and is
// nil if the field is null.
type ProducePartition struct {
	Index   int32
	Records []byte
}

// Decode reads the body of a request of the given version in one pass. It checks every length and
// count against the remaining bytes, and accepts the same bodies as package-level Decode. limit is
// the maximum number of array elements; it is capped at MaxElements.
//
// Errors: ErrMalformed, ErrLimit, or ErrElements if there are more than limit elements. All leave r partly filled.
func (r *ProduceRequest) Decode(version int16, body []byte, limit int) error {
	if version < ProduceMinVersion || version > ProduceMaxVersion {
		panic(fmt.Sprintf("protocol: unsupported Produce request version %d", version))
	}
	r.Version, r.Topics = version, r.Topics[:0]
	d := produceDecoder{newDecoder(version >= produceFlexible, limit, body)}
	d.request(r)
	r.Elements = d.elements
	switch {
	case d.elements > limit && limit < MaxElements:
		return fmt.Errorf("%w: more than %d", ErrElements, limit)
	case !d.ok:
		return d.failure(keyProduce, version)
	}
	return nil
}

// produceDecoder reads a Produce request.
type produceDecoder struct{ decoder }

func (d *produceDecoder) request(r *ProduceRequest) {
	r.TransactionID = d.nullableString()
	head := d.take(2 + 4)
	if !d.ok {
		return
	}
	r.Acks, r.TimeoutMs = int16(binary.BigEndian.Uint16(head)), int32(binary.BigEndian.Uint32(head[2:]))
	outer := d.longName
	for n := d.count(); n > 0 && d.ok; n-- {
		var t *ProduceTopic
		r.Topics, t = more(r.Topics)
		d.topic(r.Version, t)
		d.longName = outer
	}
	d.tagged(nil)
}

func (d *produceDecoder) topic(version int16, t *ProduceTopic) {
	if version >= produceTopicIDs {
		t.Name = ""
		copy(t.ID[:], d.take(len(t.ID)))
	} else {
		t.ID = [16]byte{}
		if name := d.string(); d.ok && t.Name != string(name) {
			t.Name = string(name)
		}
	}
	t.Partitions = t.Partitions[:0]
	for n := d.count(); n > 0 && d.ok; n-- {
		p := ProducePartition{Index: d.int32(), Records: d.bytes(4)}
		d.tagged(nil)
		t.Partitions = append(t.Partitions, p)
	}
	d.tagged(nil)
}

package records

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"math"
	"slices"
	"strings"
)

var errPlace = &QueryError{"the URL has no valid position to continue from; start the search again"}

// place is an offset in each partition of a topic.
type place struct {
	// topic is the topic's id. The offsets mean nothing in a later topic with the same name.
	topic   [16]byte
	offsets map[int32]int64
}

// String encodes a place in URL-safe characters.
func (p place) String() string {
	var packed []byte
	last := int32(-1)
	for _, partition := range slices.Sorted(maps.Keys(p.offsets)) {
		packed = binary.AppendUvarint(packed, uint64(partition-last-1))
		packed = binary.AppendUvarint(packed, uint64(p.offsets[partition]))
		last = partition
	}
	return hex.EncodeToString(p.topic[:]) + "." + base64.RawURLEncoding.EncodeToString(packed)
}

// parsePlace decodes the result of String.
func parsePlace(text string) (place, error) {
	id, offsets, _ := strings.Cut(text, ".")
	topic, badID := hex.DecodeString(id)
	packed, err := base64.RawURLEncoding.DecodeString(offsets)
	p := place{offsets: make(map[int32]int64)}
	if badID != nil || err != nil || len(topic) != len(p.topic) || len(packed) == 0 {
		return place{}, errPlace
	}
	copy(p.topic[:], topic)
	next := func() uint64 {
		v, n := binary.Uvarint(packed)
		if n <= 0 || v > math.MaxInt64 {
			err, packed = errPlace, nil
			return 0
		}
		packed = packed[n:]
		return v
	}
	for partition := int64(-1); len(packed) > 0; {
		gap := next()
		offset := next()
		if err != nil || gap > math.MaxInt32 {
			return place{}, errPlace
		}
		partition += int64(gap) + 1
		if partition > math.MaxInt32 {
			return place{}, errPlace
		}
		p.offsets[int32(partition)] = int64(offset)
	}
	return p, nil
}

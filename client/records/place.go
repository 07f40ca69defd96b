package records

import (
	"encoding/base64"
	"encoding/binary"
	"math"
	"slices"
)

var errPlace = &QueryError{"the URL has no valid position to continue from; start the search again"}

// place is an offset in each partition of a topic.
type place map[int32]int64

// String encodes a place in URL-safe characters.
func (p place) String() string {
	partitions := make([]int32, 0, len(p))
	for partition := range p {
		partitions = append(partitions, partition)
	}
	slices.Sort(partitions)
	var packed []byte
	last := int32(-1)
	for _, partition := range partitions {
		packed = binary.AppendUvarint(packed, uint64(partition-last-1))
		packed = binary.AppendUvarint(packed, uint64(p[partition]))
		last = partition
	}
	return base64.RawURLEncoding.EncodeToString(packed)
}

// parsePlace decodes the result of String.
func parsePlace(text string) (place, error) {
	packed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(packed) == 0 {
		return nil, errPlace
	}
	p := make(place)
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
			return nil, errPlace
		}
		partition += int64(gap) + 1
		if partition > math.MaxInt32 {
			return nil, errPlace
		}
		p[int32(partition)] = int64(offset)
	}
	return p, nil
}

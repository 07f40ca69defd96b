package assign

import (
	"bytes"
	"cmp"
	"slices"
)

// TopicID is the id of a topic.
type TopicID = [16]byte

// Partition is one partition of a topic.
type Partition struct {
	Topic TopicID
	Index int32
}

// Compare orders partitions by topic id, then by index.
func (p Partition) Compare(o Partition) int {
	return cmp.Or(bytes.Compare(p.Topic[:], o.Topic[:]), cmp.Compare(p.Index, o.Index))
}

// Partitions is a set of partitions: sorted and without duplicates.
type Partitions []Partition

// SetOf returns the set of the partitions in list. It sorts and compacts list in place.
func SetOf(list []Partition) Partitions {
	slices.SortFunc(list, Partition.Compare)
	return slices.Compact(list)
}

// Has reports whether p is in the set.
func (s Partitions) Has(p Partition) bool {
	_, ok := slices.BinarySearchFunc(s, p, Partition.Compare)
	return ok
}

package client

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Place is a position resolved to an offset (At), together with the partition's offset range [Start,
// End).
type Place struct {
	Partition      int32
	Start, End, At int64
}

// Locate resolves a position in the given partitions of a topic, or in all if none are given. With committed,
// partitions end at the last stable offset. A partition without a leader is an error if it was named,
// and is otherwise omitted. The result is sorted by partition.
func Locate(ctx context.Context, adm *kadm.Client, topic string, partitions []int32, p Position, committed bool) ([]Place, error) {
	e, err := ListExtent(ctx, adm, committed, partitions, topic)
	if err != nil && len(partitions) == 0 {
		if readable, again := ListExtent(ctx, adm, committed, []int32{-1}, topic); again == nil && len(readable.End[topic]) > 0 {
			e, err = readable, nil
		}
	}
	if err != nil {
		return nil, err
	}
	for partition := range e.Start[topic] {
		if len(partitions) > 0 && !slices.Contains(partitions, partition) {
			delete(e.Start[topic], partition)
		}
	}
	found, _, err := Resolve(ctx, adm, p, e)
	if err != nil {
		return nil, err
	}
	places := make([]Place, 0, len(found[topic]))
	for partition, at := range found[topic] {
		places = append(places, Place{Partition: partition, Start: e.Start[topic][partition], End: e.End[topic][partition], At: at})
	}
	slices.SortFunc(places, func(a, b Place) int { return int(a.Partition - b.Partition) })
	return places, nil
}

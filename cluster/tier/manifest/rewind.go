package manifest

import (
	"context"
	"fmt"
	"slices"

	"kserver/engine/objstore"
	"kserver/protocol/operations"
)

// SegmentsAfter returns the segments that end after an offset.
func (m *Manifest) SegmentsAfter(ctx context.Context, store objstore.Store, offset int64) (segments []Segment, _ error) {
	for _, page := range m.Pages {
		if page.End <= offset {
			continue
		}
		inPage, err := LoadPage(ctx, store, m.Partition, page)
		if err != nil {
			return nil, err
		}
		segments = append(segments, inPage...)
	}
	return slices.DeleteFunc(append(segments, m.Tail...), func(s Segment) bool { return s.End <= offset }), nil
}

// At returns m with the segments that it had at a mark, and without pages. It searches the store for those that m
// no longer names. Errors: objstore.ErrNotFound if one is gone, and those of the store.
func (m *Manifest) At(ctx context.Context, store objstore.Store, mark operations.Mark) (*Manifest, error) {
	then := *m
	if then.Start, then.Pages, then.Tail = mark.Start, nil, nil; mark.Start == mark.End {
		return &then, nil
	}
	named, err := m.SegmentsAfter(ctx, store, mark.Start)
	if err != nil && !Lost(err) {
		return nil, err
	}
	isLast := func(s Segment) bool { return s.End == mark.End && s.LastEpoch == mark.LastEpoch }
	unnamed := mark
	if then.Tail = named[:slices.IndexFunc(named, isLast)+1]; !then.Empty() {
		unnamed.End = then.Base()
	}
	if unnamed.Start < unnamed.End {
		found, _, err := FindAll(ctx, store, m.Partition, 0, unnamed.End)
		if err != nil {
			return nil, err
		}
		then.Tail = append(run(found, unnamed), then.Tail...)
	}
	if last, _ := then.Last(); !isLast(last) || then.Base() > mark.Start {
		return nil, fmt.Errorf("%s: segments between the offsets %d and %d: %w", m.Partition.Prefix(), mark.Start, unnamed.End,
			objstore.ErrNotFound)
	}
	return &then, nil
}

// run returns contiguous segments that hold the offsets of a mark, or nil. found is sorted by base offset. Of two
// segments with the same end, the later leader's has replaced the other.
func run(found []Found, mark operations.Mark) (segments []Segment) {
	byEnd := map[int64]Found{}
	for _, s := range found {
		_, continues := byEnd[s.Base]
		if s.End > mark.Start && (continues || s.Base <= mark.Start) && s.LastEpoch <= mark.LastEpoch &&
			s.LeaderEpoch >= byEnd[s.End].LeaderEpoch {
			byEnd[s.End] = s
		}
	}
	for s, ok := byEnd[mark.End]; ok; s, ok = byEnd[s.Base] {
		segments = append(segments, s.Segment)
	}
	slices.Reverse(segments)
	return segments
}

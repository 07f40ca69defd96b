package manifest

import (
	"context"
	"fmt"
	"slices"

	"kserver/engine/index"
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
	return (&Rewinder{Manifest: m, Store: store}).At(ctx, mark)
}

// Rewinder takes a manifest to several marks, and reads each object once if they come in the order of their offsets.
type Rewinder struct {
	Manifest *Manifest
	Store    objstore.Store

	named     []Segment // those that end after namedFrom, or nil
	namedFrom int64
	found     []Found // those that begin below foundTo
	foundTo   int64
}

// At is Manifest.At.
func (r *Rewinder) At(ctx context.Context, mark operations.Mark) (_ *Manifest, err error) {
	then := *r.Manifest
	// A restore to the mark decides by itself on the transactions that are open there.
	then.Aborted = slices.DeleteFunc(slices.Clone(then.Aborted), func(t index.AbortedTxn) bool { return t.LastOffset >= mark.End-1 })
	then.Start, then.Pages, then.Tail = mark.Start, nil, nil
	then.CutDeleted()
	if mark.Start == mark.End {
		return &then, nil
	}
	if r.named == nil || mark.Start < r.namedFrom {
		if r.named, err = r.Manifest.SegmentsAfter(ctx, r.Store, mark.Start); err != nil && !Lost(err) {
			return nil, err
		}
		r.namedFrom = mark.Start
	}
	isLast := func(s Segment) bool { return s.End == mark.End && s.LastEpoch == mark.LastEpoch }
	then.Tail = slices.Clone(r.named[:slices.IndexFunc(r.named, isLast)+1])
	then.Tail = slices.DeleteFunc(then.Tail, func(s Segment) bool { return s.End <= mark.Start })
	if !then.Empty() && then.Base() > mark.Start {
		below := mark
		below.End = then.Base()
		if err := r.find(ctx, below.End); err != nil {
			return nil, err
		}
		then.Tail = append(run(r.found, below), then.Tail...)
	}
	if then.Empty() || then.Base() > mark.Start { // the named segments may be of a later upload of the same records
		if err := r.find(ctx, mark.End); err != nil {
			return nil, err
		}
		then.Tail = run(r.found, mark)
	}
	if last, _ := then.Last(); !isLast(last) {
		return nil, fmt.Errorf("%s: segments between the offsets %d and %d: %w", then.Partition.Prefix(), mark.Start, mark.End,
			objstore.ErrNotFound)
	}
	return &then, nil
}

// find extends found to the segments that begin below an offset.
func (r *Rewinder) find(ctx context.Context, to int64) error {
	if to <= r.foundTo {
		return nil
	}
	more, _, err := FindAll(ctx, r.Store, r.Manifest.Partition, r.foundTo, to)
	if err == nil {
		r.found, r.foundTo = append(r.found, more...), to
	}
	return err
}

// run returns contiguous segments that hold the offsets of a mark, or nil. found is sorted by base offset.
func run(found []Found, mark operations.Mark) (segments []Segment) {
	byEnd := map[int64][]Found{} // the segments up to which the records are complete
	for _, s := range found {
		if s.End > mark.Start && (len(byEnd[s.Base]) > 0 || s.Base <= mark.Start) && s.LastEpoch <= mark.LastEpoch {
			byEnd[s.End] = append(byEnd[s.End], s)
		}
	}
	for end, epoch := mark.End, mark.LastEpoch; len(byEnd[end]) > 0; {
		// After unclean elections, several logs have had this offset. Without its leader epoch, the latest leader's counts.
		candidates := slices.DeleteFunc(slices.Clone(byEnd[end]), func(s Found) bool { return s.LastEpoch != epoch })
		if len(candidates) == 0 {
			candidates = byEnd[end]
		}
		s := Latest(candidates)
		segments, end, epoch = append(segments, s.Segment), s.Base, s.epochBefore
	}
	slices.Reverse(segments)
	return segments
}

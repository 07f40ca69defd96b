package manifest

import (
	"context"
	"slices"
	"sort"

	"kserver/engine/objstore"
	"kserver/protocol/flexible"
	"kserver/protocol/operations"
)

// Deletion is a range of uploaded offsets that the log start has passed, and whose segments stay in the store. End is exclusive.
type Deletion struct {
	Start, End int64
	// LastEpoch is at least the leader epoch of offset End-1, and exactly that if no uploaded record follows.
	LastEpoch int32
	// At is the time by which all of the range was deleted.
	At int64
}

const (
	// tagDeleted is the tagged field with Manifest.Deleted.
	tagDeleted    = 0
	deletionBytes = 28
	// maxDeletions bounds the manifest of a partition that keeps deleting records before they are uploaded. The oldest give way.
	maxDeletions = 16384
)

// DeletedBelow returns Deleted as it is after the log start has risen to an offset at a time. Adjacent ranges become one if their
// times lie in the same slot of so many milliseconds.
func (m *Manifest) DeletedBelow(offset, at, slotMs int64) []Deletion {
	last, _ := m.Last()
	next := Deletion{Start: m.Start, End: min(offset, m.End()), LastEpoch: last.LastEpoch, At: at}
	if next.Start >= next.End {
		return m.Deleted
	}
	earlier := m.Deleted
	if n := len(earlier); n > 0 && earlier[n-1].End == next.Start && earlier[n-1].At/slotMs == at/slotMs {
		next.Start, earlier = earlier[n-1].Start, earlier[:n-1]
	}
	return append(slices.Clip(earlier[max(0, len(earlier)+1-maxDeletions):]), next)
}

// CutDeleted removes the offsets from Start on from Deleted. It must follow when Start has gone back.
func (m *Manifest) CutDeleted() {
	m.Deleted = slices.DeleteFunc(slices.Clone(m.Deleted), func(d Deletion) bool { return d.Start >= m.Start })
	if n := len(m.Deleted); n > 0 {
		m.Deleted[n-1].End = min(m.Deleted[n-1].End, m.Start)
	}
}

// KeepsDeleted reports whether a segment that the manifest no longer names may have offsets of Deleted.
func (m *Manifest) KeepsDeleted(s Segment) bool {
	return len(m.Deleted) > 0 && s.End > m.Deleted[0].Start
}

// Undeleted returns m with the records of Deleted, and without pages. Its segments have gaps where records were deleted before their
// upload, or objects are lost, so it cannot be written as it is. lost counts the offsets before its Start whose objects are lost.
func (m *Manifest) Undeleted(ctx context.Context, store objstore.Store) (_ *Manifest, lost int64, _ error) {
	named, err := m.SegmentsAfter(ctx, store, m.Base())
	if err != nil {
		return nil, 0, err
	}
	all := *m
	all.Pages, all.Tail, all.Deleted = nil, named, nil
	if len(m.Deleted) == 0 {
		return &all, 0, nil
	}
	found, _, err := FindAll(ctx, store, m.Partition, 0, m.Deleted[len(m.Deleted)-1].End)
	if err != nil {
		return nil, 0, err
	}
	for _, adjacent := range slices.Backward(adjacentRuns(m.Deleted)) {
		last := adjacent[len(adjacent)-1]
		end := last.End
		if !all.Empty() {
			end = min(end, all.Base()) // the rest is in that segment
		}
		end = lastEnd(found, end)
		from := func(i int) []Segment {
			return run(found, operations.Mark{Start: adjacent[i].Start, End: end, LastEpoch: last.LastEpoch})
		}
		// The later a range begins, the fewer segments it needs. One that begins at end or later needs none.
		i := sort.Search(len(adjacent), func(i int) bool { return adjacent[i].Start >= end || from(i) != nil })
		if i < len(adjacent) && (adjacent[i].Start < end || (!all.Empty() && adjacent[i].Start >= all.Base())) {
			all.Start, all.Tail = adjacent[i].Start, append(from(i), all.Tail...)
		}
	}
	for _, d := range m.Deleted {
		lost += max(0, min(d.End, all.Start)-d.Start)
	}
	return &all, lost, nil
}

// lastEnd returns the highest end of a segment that is not above an offset. That is lower than the offset if a segment is lost, or
// if a topic was tiered again from an offset inside one.
func lastEnd(found []Found, offset int64) (end int64) {
	for _, s := range found {
		if s.End <= offset {
			end = max(end, s.End)
		}
	}
	return end
}

// adjacentRuns divides deletions where offsets are missing between them.
func adjacentRuns(deleted []Deletion) (runs [][]Deletion) {
	first := 0
	for i := range deleted {
		if i+1 == len(deleted) || deleted[i].End < deleted[i+1].Start {
			runs, first = append(runs, deleted[first:i+1]), i+1
		}
	}
	return runs
}

func (d Deletion) appendTo(b []byte) []byte {
	return flexible.AppendInt64(flexible.AppendInt32(appendInt64s(b, d.Start, d.End), d.LastEpoch), d.At)
}

func readDeletion(r *flexible.Reader) Deletion {
	d := Deletion{Start: r.Int64(), End: r.Int64(), LastEpoch: r.Int32(), At: r.Int64()}
	if d.Start < 0 || d.End <= d.Start {
		r.Fail("invalid deletion at offset %d", d.Start)
	}
	return d
}

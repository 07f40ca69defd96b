package tier

import (
	"bytes"
	"cmp"
	"io"
	"slices"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine/index"
	"kserver/internal/planted"
	"kserver/protocol/operations"
)

// Each recovery point ends a segment, however few records that has. When no kept point ends between adjacent segments, the
// leader replaces them by one, so that the number of objects follows bytes and days.

// mergeState is the progress of a leader's merges.
type mergeState struct {
	finished map[int64]bool // the end offsets of the pages that have nothing left to merge
	// damaged is the end of the last segment that a merge has found missing or damaged, or not fit to be continued.
	damaged int64
	retry   time.Time // before which it does not merge, after an error
}

func (s *mergeState) finish(page manifest.Page) {
	if s.finished == nil {
		s.finished = map[int64]bool{}
	}
	s.finished[page.End] = true
}

// merge replaces one run of segments. Its errors do not count for the step, whose backoff would delay the uploads.
func (l *leader) merge() (time.Duration, error) {
	if !l.mayMerge() {
		return never, nil
	}
	defer l.m.merging.Add(-1)
	if l.m.merging.Add(1) > int32(max(1, l.m.cfg.Workers/2)) { // the others are for uploads
		return never, nil
	}
	more, err := l.mergeNext()
	if l.report(OpMerge, err) != nil {
		l.merges.retry = l.now().Add(sweepIntervals * l.m.cfg.Interval)
		l.sweepSoon()
	} else if more {
		return 0, nil
	}
	return never, nil
}

func (l *leader) mayMerge() bool {
	switch state := l.replica.Leadership(); {
	case l.settings.Load().CopyDisabled || l.now().Before(l.merges.retry):
		return false
	case l.unsettled() != nil || l.uploads.unnamed != nil || l.m.quota.Pause(l.now()) > 0: // uploads come first
		return false
	case state.ISR < state.Replicas: // a replica whose log ends inside a segment can continue only from the one before
		return false
	}
	return !l.keepsUnnamed() // those continue the named segments at their present ends
}

// mergeNext looks at the next page, or at the tail. It reports whether to go on at once.
func (l *leader) mergeNext() (more bool, _ error) {
	n := l.m.points.needsOf(l.task)
	endsIn := func(base, end int64) bool {
		return !planted.Is(planted.PointMerged) && n.match(func(m operations.Mark) bool { return base < m.End && m.End < end })
	}
	limits, pages := l.mergeLimits(), l.written.Pages
	hasPieces := func(p manifest.Page) bool {
		return !l.merges.finished[p.End] && p.Segments > 1 && p.Bytes/int64(p.Segments) <= limits.bytes/2 && !endsIn(p.Base, p.End)
	}
	if i := slices.IndexFunc(pages, hasPieces); i >= 0 {
		return true, l.mergeInPage(i, limits)
	}
	tail := l.written.Tail
	from, to := limits.choose(tail, endsIn)
	if from == to {
		return false, nil
	}
	return true, l.replace(tail[from:to], func(next *manifest.Manifest, merged manifest.Segment) error {
		next.Tail = slices.Concat(tail[:from], []manifest.Segment{merged}, tail[to:])
		return nil
	})
}

// mergeInPage merges the next run of a page in which no point ends.
func (l *leader) mergeInPage(i int, limits mergeLimits) error {
	page := l.written.Pages[i]
	segments, err := l.loadOrRepairPage(page)
	if manifest.Lost(err) {
		l.merges.finish(page)
	}
	if err != nil {
		return err
	}
	limits.closed, page = true, l.written.Pages[i]
	from, to := limits.choose(segments, func(int64, int64) bool { return false })
	if from == to {
		l.merges.finish(page)
		return nil
	}
	return l.replace(segments[from:to], func(next *manifest.Manifest, merged manifest.Segment) (err error) {
		next.Pages = slices.Clone(next.Pages)
		left := slices.Concat(segments[:from], []manifest.Segment{merged}, segments[to:])
		next.Pages[i], err = next.WritePage(l.ctx, l.m.cfg.Store, l.m.cfg.Random, left)
		return err
	}, l.p.id.PageKey(page))
}

// replace writes the merged segment, then a manifest that edit has given it, and then deletes the pieces and the other objects.
func (l *leader) replace(pieces []manifest.Segment, edit func(*manifest.Manifest, manifest.Segment) error, others ...string) error {
	l.m.quota.Reserve(int(bytesOf(pieces)), l.now())
	merged, err := l.putMerged(pieces)
	if err != nil {
		return err
	}
	next := *l.written
	if err := edit(&next, merged); err != nil {
		return err
	}
	if err := l.write(next); err != nil {
		return err
	}
	l.oldest = manifest.Segment{}
	for _, s := range pieces {
		others = append(others, l.p.id.IndexKey(s), l.p.id.LogKey(s))
	}
	return l.m.cfg.Store.Delete(l.ctx, others...)
}

// putMerged writes a segment with the records of adjacent ones. It is in the name of the leader that has written the last of
// them: without a manifest, the segment of the latest leader counts as the end of the log.
func (l *leader) putMerged(pieces []manifest.Segment) (_ manifest.Segment, err error) {
	all := make([]byte, 0, bytesOf(pieces))
	var last *manifest.Index
	var aborted []index.AbortedTxn
	for _, s := range pieces {
		if last, all, err = l.readSegment(s, all); err != nil {
			if manifest.Lost(err) {
				l.merges.damaged = s.End
			}
			return manifest.Segment{}, err
		}
		aborted = append(aborted, last.Aborted...)
	}
	slices.SortFunc(aborted, func(a, b index.AbortedTxn) int { return cmp.Compare(a.LastOffset, b.LastOffset) })
	last.Aborted = slices.Compact(aborted) // the rest of the index describes the end
	return l.putBatches(all, pieces[0].Base, last, l.writerOf(pieces[len(pieces)-1]))
}

// readSegment appends the verified records of a remote segment to b, and returns its index.
func (l *leader) readSegment(s manifest.Segment, b []byte) (*manifest.Index, []byte, error) {
	x, err := manifest.LoadIndex(l.ctx, l.m.cfg.Store, l.p.id, s)
	if err != nil {
		return nil, nil, err
	}
	for _, c := range x.Chunks {
		batches, err := manifest.LoadChunk(l.ctx, l.m.cfg.Store, l.p.id, s, c)
		if err != nil {
			return nil, nil, err
		}
		b = append(b, batches...)
	}
	return x, b, nil
}

// putBatches writes the batches from offset base on as a segment with the index x, to which it adds the chunks.
func (l *leader) putBatches(batches []byte, base int64, x *manifest.Index, writer int32) (manifest.Segment, error) {
	records, err := verifyRecords(l.ctx, io.NewSectionReader(bytes.NewReader(batches), 0, int64(len(batches))), base, x.End)
	if err != nil {
		return manifest.Segment{}, err
	}
	return l.putObjects(records, x, writer)
}

// writerOf returns the leader epoch in a segment's name.
func (l *leader) writerOf(s manifest.Segment) int32 {
	o, _ := l.p.id.ParseKey(l.p.id.LogKey(s))
	return o.LeaderEpoch
}

// split undoes a merge for a log that ends inside the merged segment, and has deleted its first records, as on an old disk. next is
// stored without the segments that the log does not continue. split adds the records up to the local log start to it.
func (l *leader) split(stored, next *manifest.Manifest) error {
	end := l.log.LocalLogStartOffset()
	if max(next.End(), l.log.LogStartOffset()) >= end {
		return nil
	}
	later, err := stored.SegmentsAfter(l.ctx, l.m.cfg.Store, end)
	if err != nil || len(later) == 0 {
		return err
	}
	s := later[0]
	if s.Base >= end || s.Bytes > mergedBytes || !next.Empty() && s.Base != next.End() {
		return nil
	}
	x, batches, err := l.readSegment(s, nil)
	if err != nil {
		return err
	}
	var size int
	size, x.LastEpoch = batchesBelow(batches, end)
	x.End, x.Aborted = end, slices.DeleteFunc(x.Aborted, func(t index.AbortedTxn) bool { return t.FirstOffset >= end })
	if size == 0 || !l.inLineage(manifest.Segment{End: end, LastEpoch: x.LastEpoch}, end) {
		return nil
	}
	if x.Epochs, x.Producers, err = l.log.StateAtLocalStart(); err != nil {
		return err
	}
	piece, err := l.putBatches(batches[:size], s.Base, x, l.epoch)
	if err == nil {
		next.Tail = append(slices.Clip(next.Tail), piece)
	}
	return err
}

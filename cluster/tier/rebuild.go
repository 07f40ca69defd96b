package tier

import (
	"fmt"
	"slices"

	"kserver/cluster/tier/manifest"
	"kserver/engine/index"
)

// gapError means that offsets of the log are neither in the store nor on this broker.
type gapError struct{ start, localStart int64 }

func (e *gapError) Error() string {
	return fmt.Sprintf("the store lacks records between offsets %d and %d, which are not on this broker either: "+
		"check remote.log.storage.url, or move the leadership to a replica that has them. "+
		"Only if they are lost for good, delete the records before offset %[2]d, "+
		"which deletes all earlier records from the store too", e.start, e.localStart)
}

// chain is a run of contiguous segments, linked from the last to the first.
type chain struct {
	last   manifest.Segment
	before *chain
}

// rebuild replaces the segments of next with the longest run of objects that begins at the log start and is
// in the log's lineage. It reports whether the partition has objects at all. It reads every index, so
// it is not repeated after a gap until the log has changed.
func (l *leader) rebuild(next *manifest.Manifest) (objects bool, _ error) {
	gap := gapError{l.log.LogStartOffset(), l.log.LocalLogStartOffset()}
	if l.gap != nil && *l.gap == gap {
		return false, l.gap
	}
	segments, objects, err := l.findSegments(0, gap.start, l.log.LogEndOffset())
	if err != nil {
		return false, err
	}
	if gap.start < gap.localStart && (len(segments) == 0 || segments[len(segments)-1].End < gap.localStart) {
		l.gap = &gap
		return false, l.gap
	}
	next.Start, next.Pages, next.Tail = gap.start, nil, segments
	if len(next.Aborted) == 0 {
		if next.Aborted, err = l.unlistedAborts(segments); err != nil {
			return false, err
		}
	}
	return objects, next.WritePages(l.ctx, l.m.cfg.Store, l.m.cfg.Random)
}

// unlistedAborts returns the transactions that a restore has aborted; see manifest.Manifest.Aborted. What
// follows a segment lists such a transaction as begun earlier, but the index of that segment lacks it.
func (l *leader) unlistedAborts(segments []manifest.Segment) (unlisted []index.AbortedTxn, _ error) {
	if len(segments) == 0 {
		return nil, nil
	}
	end := segments[len(segments)-1].End
	later, err := l.log.AbortedTxns(end, end+1)
	if err != nil {
		return nil, err
	}
	for _, s := range slices.Backward(segments) {
		x, err := manifest.LoadIndex(l.ctx, l.m.cfg.Store, l.p.id, s)
		if err != nil {
			return nil, err
		}
		for _, t := range later {
			same := func(o index.AbortedTxn) bool { return o.ProducerID == t.ProducerID && o.FirstOffset == t.FirstOffset }
			if t.FirstOffset < s.End && !slices.ContainsFunc(x.Aborted, same) {
				unlisted = append(unlisted, index.AbortedTxn{ProducerID: t.ProducerID, FirstOffset: t.FirstOffset, LastOffset: s.End - 1})
			}
		}
		later = x.Aborted
	}
	return unlisted, nil
}

// loadOrRepairPage reads a page of the written manifest. If the page is missing or damaged, it writes a new
// one from the indexes, and a manifest that names it.
func (l *leader) loadOrRepairPage(page manifest.Page) ([]manifest.Segment, error) {
	segments, cause := l.loadPage(page)
	if !manifest.Lost(cause) {
		return segments, cause
	}
	segments, _, err := l.findSegments(page.Base, page.Base, page.End)
	if err != nil {
		return nil, err
	}
	if len(segments) == 0 || segments[len(segments)-1].End != page.End {
		return nil, fmt.Errorf("cannot rebuild a page; to go on, delete the records before offset %d: %w", page.End, cause)
	}
	next := *l.written
	next.Pages = slices.Clone(next.Pages)
	if next.Pages[slices.Index(next.Pages, page)], err = next.WritePage(l.ctx, l.m.cfg.Store, l.m.cfg.Random, segments); err != nil {
		return nil, err
	}
	if err := l.write(next); err != nil {
		return nil, err
	}
	l.m.counters.rebuilds.Add(1)
	l.logger().Warn("rebuilt a missing or damaged page from the objects in the store", "err", cause)
	return segments, nil
}

// findSegments returns the longest run of complete segments in the log's lineage that holds offset start, and
// lies between the offsets from and to. It also reports whether there are any objects at all.
func (l *leader) findSegments(from, start, to int64) (segments []manifest.Segment, objects bool, _ error) {
	found, objects, err := manifest.FindAll(l.ctx, l.m.cfg.Store, l.p.id, from, to)
	if err != nil {
		return nil, false, err
	}
	var longest *chain
	byEnd := map[int64]*chain{}
	for _, f := range found { // by base offset
		s := f.Segment
		c := &chain{last: s, before: byEnd[s.Base]}
		if s.End <= start || s.Base > start && c.before == nil || !l.inLineage(s, to) {
			continue
		}
		if byEnd[s.End] = c; longest == nil || s.End > longest.last.End {
			longest = c
		}
	}
	for c := longest; c != nil; c = c.before {
		segments = append(segments, c.last)
	}
	slices.Reverse(segments)
	return segments, objects, nil
}

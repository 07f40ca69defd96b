package reader

import (
	"kserver/cluster/replica"
	"kserver/cluster/tier/cache"
	"kserver/cluster/tier/manifest"
)

// span describes a page, a segment or a chunk: its offsets (end is exclusive) and its largest timestamp.
type span struct{ base, end, maxTimestamp int64 }

// OffsetForTimestamp implements replica.Remote.
func (r *Reader) OffsetForTimestamp(
	id replica.RemoteID, q *replica.RemoteSearch, ts int64, w replica.RemoteWaiter,
) (_ replica.OffsetAndTimestamp, ok bool, _ error) {
	l := r.begin(id, w)
	var found cache.Found
	err := l.search(q, func(s span) bool { return !ok && s.maxTimestamp >= ts }, func(chunk *cache.Chunk) (err error) {
		found, ok, err = chunk.OffsetForTimestamp(ts, q.From)
		return err
	})
	if ok = ok && found.Offset < q.UpTo; ok {
		err = checkEpoch(q.EpochAt, found.Offset, found.Epoch)
	}
	if err != nil {
		return replica.OffsetAndTimestamp{}, false, l.failed(err)
	}
	return replica.OffsetAndTimestamp{Offset: found.Offset, Timestamp: found.Timestamp, LeaderEpoch: found.Epoch}, ok, nil
}

// LargestTimestamp implements replica.Remote. It loads only what the log start offset divides.
func (r *Reader) LargestTimestamp(id replica.RemoteID, q *replica.RemoteSearch, w replica.RemoteWaiter) (int64, error) {
	l := r.begin(id, w)
	largest := int64(-1)
	err := l.search(q, func(s span) bool {
		if s.base >= q.From {
			largest = max(largest, s.maxTimestamp)
		}
		return s.base < q.From
	}, func(chunk *cache.Chunk) error {
		ts, err := chunk.LargestTimestamp(q.From)
		largest = max(largest, ts)
		return err
	})
	if err != nil {
		return -1, l.failed(err)
	}
	return largest, nil
}

// search passes the pages, segments and chunks that overlap the offsets of q to enter, in order. It
// descends into those for which enter returns true, and calls visit with their chunks.
func (l *lookup) search(q *replica.RemoteSearch, enter func(span) bool, visit func(*cache.Chunk) error) error {
	if l.m == nil || l.m.End() < q.UpTo {
		return lacks(q.UpTo - 1)
	}
	wanted := func(s span) bool { return s.end > q.From && s.base < q.UpTo && enter(s) }
	for _, page := range l.m.Pages {
		if !wanted(span{page.Base, page.End, page.MaxTimestamp}) {
			continue
		}
		segments, err := l.page(page)
		if err == nil {
			err = l.searchSegments(segments, wanted, visit)
		}
		if err != nil {
			return err
		}
	}
	return l.searchSegments(l.m.Tail, wanted, visit)
}

func (l *lookup) searchSegments(segments []manifest.Segment, wanted func(span) bool, visit func(*cache.Chunk) error) error {
	for _, s := range segments {
		if !wanted(span{s.Base, s.End, s.MaxTimestamp}) {
			continue
		}
		x, err := l.index(s)
		if err != nil {
			return err
		}
		for i, c := range x.Chunks {
			if !wanted(span{c.Base, chunkEnd(x, i), c.MaxTimestamp}) {
				continue
			}
			chunk, err := l.Cache.Chunk(source(l.p, s, c), l.w)
			if err != nil {
				return err
			}
			err = visit(chunk)
			if chunk.Release(); err != nil {
				return err
			}
		}
	}
	return nil
}

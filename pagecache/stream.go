package pagecache

import (
	"container/list"
	"time"

	"kserver/diskpolicy"
)

const (
	// streamSlack is how far a range may start from a stream's expected position and still belong
	// to that stream. A reader asks again for data that it received only in part, and readers this
	// close together count as one.
	streamSlack = 1 << 20
	// passedDistance is how far a reader must be past a piece before the piece counts as passed.
	passedDistance = 2 << 20
	// nearDistance is the largest distance at which passed pieces are kept for a second reader that
	// follows the first.
	nearDistance = 64 << 20
	// streamIdle is the idle time after which no pieces are kept for a reader.
	streamIdle = 10 * time.Second
	// streamKept is the idle time after which a stream is removed, along with its reference to a
	// file that may have been deleted.
	streamKept = time.Minute
	// readingNow is how recently a stream must have been active to get a share of the read-ahead budget.
	readingNow = time.Second
	// maxAhead is the maximum read-ahead of one reader, in pieces: 8 MiB.
	maxAhead = 32
	// firstAhead is the initial read-ahead, in pieces, of a reader that starts at the beginning of
	// a file or turns out to be sequential.
	firstAhead = 2
	// dropsOfFile is how many times a file's size must be dropped before the file counts as
	// frequently read. Two catch-up readers that are far apart still leave nothing in the cache.
	dropsOfFile = 2
)

// stream is a sequential reader of a file, inferred from the ranges passed to Ready.
type stream struct {
	id   FileID
	file File
	dev  *device
	next int64 // position at which its next range is expected
	used time.Time
	keep bool // it has reached the tail, or its file is frequently read
	at   *list.Element

	purpose diskpolicy.Purpose // as in its last Range
	logEnd  int64              // likewise

	ahead    int   // read-ahead in pieces; grows on cache misses, shrinks when the data was cached
	aheadTo  int64 // index of the first piece not yet considered for read-ahead
	passedTo int64 // index of the first piece not passed yet

	survey survey // has its own lock

	queue  []*piece // pieces to read for this stream, in order; managed by the device
	listed bool     // in the device's list
}

// streamTable is a bounded LRU table of streams. A stream is removed when the table is full, or
// when it has been idle for streamKept and another stream advances.
type streamTable struct {
	files   map[FileID][]*stream
	dropped map[FileID]int64 // bytes dropped, for each file that has streams
	recent  list.List        // of *stream, most recently used first
	limit   int
}

func newStreamTable(limit int) *streamTable {
	return &streamTable{files: map[FileID][]*stream{}, dropped: map[FileID]int64{}, limit: max(limit, 1)}
}

// find returns the stream whose expected position is closest to off, or nil if none is within
// streamSlack.
func (t *streamTable) find(id FileID, off int64) *stream {
	var best *stream
	var least int64 = streamSlack + 1
	for _, s := range t.files[id] {
		if d := max(s.next-off, off-s.next); d < least {
			best, least = s, d
		}
	}
	return best
}

// add creates a stream that starts at off.
func (t *streamTable) add(id FileID, file File, dev *device, off int64) *stream {
	if t.recent.Len() >= t.limit {
		t.remove(t.recent.Back().Value.(*stream))
	}
	s := &stream{id: id, file: file, dev: dev, next: off, aheadTo: off >> pieceShift, passedTo: off >> pieceShift}
	if off == 0 {
		s.ahead = firstAhead // a reader that starts at offset 0 is likely to continue
	}
	s.at = t.recent.PushFront(s)
	t.files[id] = append(t.files[id], s)
	return s
}

// remove forgets a stream. Its queued pieces are still read.
func (t *streamTable) remove(s *stream) {
	t.recent.Remove(s.at)
	left := t.files[s.id][:0]
	for _, other := range t.files[s.id] {
		if other != s {
			left = append(left, other)
		}
	}
	clear(t.files[s.id][len(left):])
	if t.files[s.id] = left; len(left) == 0 {
		delete(t.files, s.id)
		delete(t.dropped, s.id)
	}
}

// noteDropped counts a dropped piece of a file.
func (t *streamTable) noteDropped(id FileID) {
	if len(t.files[id]) > 0 {
		t.dropped[id] += pieceBytes
	}
}

// readOften reports whether a file is frequently read: at least dropsOfFile times its size has been
// dropped.
func (t *streamTable) readOften(id FileID, size int64) bool { return t.dropped[id] >= dropsOfFile*size }

// advance records that the stream asked for the n bytes at off, and removes expired streams.
func (t *streamTable) advance(s *stream, off int64, n int, now time.Time) {
	s.next, s.used = off+int64(n), now
	t.recent.MoveToFront(s.at)
	for last := t.recent.Back().Value.(*stream); now.Sub(last.used) >= streamKept; last = t.recent.Back().Value.(*stream) {
		t.remove(last)
	}
}

// share divides a read-ahead budget of total pieces among the active streams and returns one
// stream's part.
func (t *streamTable) share(total int, now time.Time) int {
	reading := 0
	for e := t.recent.Front(); e != nil && reading < total && now.Sub(e.Value.(*stream).used) < readingNow; e = e.Next() {
		reading++
	}
	return min(total/max(reading, 1), maxAhead)
}

// near reports whether an active reader is at a piece or will reach it soon.
func (t *streamTable) near(k pieceKey, now time.Time) bool {
	end := k.offset() + pieceBytes
	for _, s := range t.files[k.file] {
		if behind := end - (s.next - passedDistance); behind > 0 && behind <= nearDistance+passedDistance && now.Sub(s.used) < streamIdle {
			return true
		}
	}
	return false
}

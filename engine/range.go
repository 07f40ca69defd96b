package engine

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"kserver/pagecache"
	"kserver/sendfile"
)

// Range is a byte range of a segment file. It stays readable until Release, even after a roll,
// retention or deletion. Only TruncateTo can shorten it: reads and sends of the removed bytes then fail.
// It implements sendfile.Source. Call Release exactly once, and no other method afterwards.
type Range struct {
	segment  *LogSegment
	log      *Log
	outside  OutsideFile // replaces segment and log; see NewRange
	file     rangeFile
	offset   int64
	size     int
	released atomic.Bool
}

// ranges pools released Ranges for reuse.
var ranges = sync.Pool{New: func() any { return new(Range) }}

func newRange(s *LogSegment, l *Log, f rangeFile, offset int64, size int) *Range {
	r := ranges.Get().(*Range)
	r.segment, r.log, r.file, r.offset, r.size = s, l, f, offset, size
	r.released.Store(false)
	return r
}

type rangeFile interface {
	ReadAt(p []byte, off int64) (int, error)
	Fd() int
}

// Offset is the position of the range's first byte in the file.
func (r *Range) Offset() int64 { return r.offset }

// Len is the range's length in bytes.
func (r *Range) Len() int { return r.size }

// ReadAt reads from the file; off is a position in the file, as for sendfile, not in the range.
func (r *Range) ReadAt(p []byte, off int64) (int, error) {
	n, err := r.file.ReadAt(p, off)
	if r.segment != nil && !r.segment.maySend(off+int64(n)) { // a read during the cut may have seen zeros
		return 0, io.EOF
	}
	return n, err
}

// SendTo sends up to n bytes at position off to a socket; see sendfile.Source.
func (r *Range) SendTo(sockFd int, off int64, n int) (sent int, err error) {
	fd := r.file.Fd()
	if fd < 0 {
		return 0, sendfile.ErrUnsupported
	}
	if s := r.segment; s != nil {
		s.pool.sends.RLock()
		defer s.pool.sends.RUnlock()
		if !s.maySend(off + int64(n)) {
			return 0, io.ErrUnexpectedEOF
		}
	}
	return sendfile.Send(sockFd, fd, off, n)
}

// maySend reports whether no truncation is removing a byte below the position end.
func (s *LogSegment) maySend(end int64) bool {
	limit := s.sendLimit.Load()
	return limit == 0 || end <= int64(limit)
}

// limitSends changes sendLimit and returns its old value. Sends that began before have then returned.
func (s *LogSegment) limitSends(position int64) (old int64) {
	s.pool.sends.Lock()
	defer s.pool.sends.Unlock()
	return int64(s.sendLimit.Swap(uint32(position)))
}

// keptTailBytes is the size of the log's tail that catch-up reads do not evict from the page cache.
const keptTailBytes = 64 << 20

// Ready reports whether the n bytes at position off can be sent without waiting for the disk. If not,
// Ready starts loading them, and wake is called exactly once, from any goroutine, when loading ends.
// The range may be released before that.
func (r *Range) Ready(off int64, n int, wake func()) bool {
	if r.outside != nil {
		return r.outside.Ready(off, n, wake)
	}
	warm, s := r.log.m.cfg.Warm, r.segment
	if warm == nil {
		return true
	}
	if s.fresh.covers(off, r.log.nowMs()) {
		return true
	}
	size, active := s.size.Load(), !s.sealed.Load()
	return warm.Ready(pagecache.Range{
		File: (*pagedSegment)(s), ID: s.pageID, FD: r.file.Fd(), Off: off, N: n, Size: size,
		Tail: active && off >= size-keptTailBytes,
	}, wake)
}

// pagedSegment adapts a segment's log file to pagecache.File.
type pagedSegment LogSegment

// Pin implements pagecache.File.
func (p *pagedSegment) Pin() (fd int, err error) {
	f, err := (*LogSegment)(p).acquire()
	if err != nil {
		return -1, err
	}
	return f.Fd(), nil
}

// Unpin implements pagecache.File.
func (p *pagedSegment) Unpin() { (*LogSegment)(p).release() }

// Release unpins the segment and returns the Range to the pool. Builds with invariants do not reuse
// it, so that a double release or a use after release is always detected.
func (r *Range) Release() {
	if r.released.Swap(true) {
		panic(fmt.Sprintf("engine: range of %d bytes at %d released twice", r.size, r.offset))
	}
	if r.outside != nil {
		r.outside.Unpin()
	} else {
		r.segment.release()
	}
	r.segment, r.log, r.outside, r.file = nil, nil, nil, nil
	if !invariants {
		ranges.Put(r)
	}
}

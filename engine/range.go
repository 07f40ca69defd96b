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

	forReplica bool
}

// ranges pools released Ranges for reuse.
var ranges = sync.Pool{New: func() any { return new(Range) }}

func newRange(s *LogSegment, l *Log, f rangeFile, offset int64, size int) *Range {
	r := ranges.Get().(*Range)
	r.segment, r.log, r.file, r.offset, r.size, r.forReplica = s, l, f, offset, size, false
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
	if r.segment != nil && !r.segment.sends.Load().allows(off+int64(n)) { // a read during the cut may have seen zeros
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
	if r.segment != nil {
		g := r.segment.sendGuard()
		g.mu.RLock()
		defer g.mu.RUnlock()
		if !g.allows(off + int64(n)) {
			return 0, io.ErrUnexpectedEOF
		}
	}
	return sendfile.Send(sockFd, fd, off, n)
}

// sendGuard keeps Ranges from sending the bytes that a truncation removes from a segment.
type sendGuard struct {
	mu    sync.RWMutex // held for reading during a send
	limit atomic.Int64 // position of the first removed byte; 0 if there is none
}

// sendGuard returns the segment's guard. It is allocated on first use, because most segments need none.
func (s *LogSegment) sendGuard() *sendGuard {
	if s.sends.Load() == nil {
		s.sends.CompareAndSwap(nil, new(sendGuard))
	}
	return s.sends.Load()
}

// allows reports whether the bytes below the position end may be sent. g may be nil.
func (g *sendGuard) allows(end int64) bool {
	if g == nil {
		return true
	}
	limit := g.limit.Load()
	return limit == 0 || end <= limit
}

// setLimit changes the limit and returns its old value. Sends that began before have then returned.
func (g *sendGuard) setLimit(position int64) (old int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.limit.Swap(position)
}

// keptTailBytes is the size of the log's tail that catch-up reads do not evict from the page cache.
const keptTailBytes = 64 << 20

// SetForReplica says that the range is sent to a follower, whose reads from disk may delay commits if they must.
func (r *Range) SetForReplica() { r.forReplica = true }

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
		Tail: active && off >= size-keptTailBytes, ForReplica: r.forReplica,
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

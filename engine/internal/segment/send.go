package segment

import (
	"io"
	"sync"
	"sync/atomic"

	"kserver/engine/internal/ondisk"
	"kserver/pagecache"
	"kserver/sendfile"
)

// SendTo sends up to n bytes at position off of the pinned segment's file, fd, to a socket.
func (s *Segment) SendTo(sockFd, fd int, off int64, n int) (sent int, err error) {
	g := s.sendGuard()
	g.mu.RLock()
	defer g.mu.RUnlock()
	if !s.MaySend(off + int64(n)) {
		return 0, io.ErrUnexpectedEOF
	}
	return sendfile.Send(sockFd, fd, off, n)
}

// sendGuard keeps readers from sending the bytes that a truncation removes from a segment.
type sendGuard struct {
	mu    sync.RWMutex // held for reading during a send
	limit atomic.Int64 // position of the first removed byte; 0 if there is none
}

// sendGuard returns the segment's guard. It is allocated on first use, because most segments need none.
func (s *Segment) sendGuard() *sendGuard {
	if s.sends.Load() == nil {
		s.sends.CompareAndSwap(nil, new(sendGuard))
	}
	return s.sends.Load()
}

// MaySend reports whether the bytes below the position end are within the limit.
func (s *Segment) MaySend(end int64) bool {
	g := s.sends.Load()
	if g == nil {
		return true
	}
	limit := g.limit.Load()
	return limit == 0 || end <= limit
}

// LimitSends makes sends from position on fail, and returns the old limit; 0 is none. Sends that began before have then returned.
func (s *Segment) LimitSends(position int64) (old int64) {
	g := s.sendGuard()
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.limit.Swap(position)
}

// keptTailBytes is the size of the log's tail that catch-up reads do not evict from the page cache.
const keptTailBytes = 64 << 20

// Fresh reports whether the bytes from position off on were written so recently that they are still cached.
func (s *Segment) Fresh(off, nowMs int64) bool { return s.fresh.covers(off, nowMs) }

// Pages describes n bytes at position off of the pinned segment's file, fd.
func (s *Segment) Pages(fd int, off int64, n int) pagecache.Range {
	size, active := s.Size(), !s.sealed.Load()
	return pagecache.Range{
		File: (*pagedSegment)(s), ID: s.pageID, FD: fd, Off: off, N: n, Size: size, Tail: active && off >= size-keptTailBytes,
	}
}

// pagedSegment adapts a segment's log file to pagecache.File.
type pagedSegment Segment

// Pin implements pagecache.File.
func (p *pagedSegment) Pin() (fd int, err error) {
	f, err := (*Segment)(p).Acquire()
	if err != nil {
		return -1, err
	}
	return f.Fd(), nil
}

// Marks implements pagecache.File.
func (p *pagedSegment) Marks() *pagecache.Marks { return ondisk.MarksOf((*Segment)(p).File()) }

// Unpin implements pagecache.File.
func (p *pagedSegment) Unpin() { (*Segment)(p).Release() }

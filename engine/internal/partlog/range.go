package partlog

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/internal/invariants"
	"kserver/sendfile"
)

// Range is a byte range of a segment file. It stays readable until Release, even after a roll,
// retention or deletion. Only TruncateTo can shorten it: reads and sends of the removed bytes then fail.
// It implements sendfile.Source. Call Release exactly once, and no other method afterwards.
type Range struct {
	segment  *segment.Segment
	log      *Log
	outside  OutsideFile // replaces segment and log; see NewRange
	file     vfs.File
	offset   int64
	size     int
	released atomic.Bool

	forReplica, fromMemory bool

	// These describe the read that has found the range in a log. A Cut does not change them.
	baseOffset int64 // of the first batch, or the offset that was asked for if that is lower
	readSize   int
	partial    bool // as in ReadInfo
	verified   verification
}

// ranges pools released Ranges for reuse.
var ranges = sync.Pool{New: func() any { return new(Range) }}

func newRange(s *segment.Segment, l *Log, f vfs.File, offset int64, size int) *Range {
	r := ranges.Get().(*Range)
	*r = Range{segment: s, log: l, file: f, offset: offset, size: size, readSize: size}
	return r
}

// SegmentOf returns the segment of a range that a log has returned.
func SegmentOf(r *Range) *segment.Segment { return r.segment }

// CloneRange returns a second range of the same bytes of a log, which is released separately.
func CloneRange(r *Range) *Range {
	return newRange(r.segment, r.log, r.segment.AcquireIfOpen(), r.offset, r.size)
}

// Offset is the position of the range's first byte in the file.
func (r *Range) Offset() int64 { return r.offset }

// Len is the range's length in bytes.
func (r *Range) Len() int { return r.size }

// ReadAt reads from the file; off is a position in the file, as for sendfile, not in the range.
func (r *Range) ReadAt(p []byte, off int64) (int, error) {
	var from io.ReaderAt = r.file
	if r.fromMemory {
		from = r.segment
	}
	n, err := from.ReadAt(p, off)
	if r.segment != nil && !r.segment.MaySend(off+int64(n)) { // a read during the cut may have seen zeros
		return 0, io.EOF
	}
	if err := r.verifyRead(p[:n], off); err != nil {
		return 0, err
	}
	return n, err
}

// SendTo sends up to n bytes at position off to a socket; see sendfile.Source.
func (r *Range) SendTo(sockFd int, off int64, n int) (sent int, err error) {
	fd := r.file.Fd()
	if fd < 0 {
		return 0, sendfile.ErrUnsupported
	}
	if err := r.verifyToSend(off, off+int64(n)); err != nil {
		return 0, err
	}
	if r.segment != nil {
		return r.segment.SendTo(sockFd, fd, off, n)
	}
	return sendfile.Send(sockFd, fd, off, n)
}

// AllowMemory lets ReadAt use the copies of the newest appends. They hide damage to the file, which uploads and repairs must find.
func (r *Range) AllowMemory() { r.fromMemory = true }

// SetForReplica says that the range is sent to a follower; see pagecache.Range.ForReplica.
func (r *Range) SetForReplica() { r.forReplica = true }

// Ready reports whether the n bytes at position off can be sent without waiting for the disk. If not,
// Ready starts loading them, and wake is called exactly once, from any goroutine, when loading ends.
// The range may be released before that.
func (r *Range) Ready(off int64, n int, wake func()) bool {
	if r.isFresh(off) {
		return true
	}
	first := r.firstNeeded(off, n)
	off, n = first, n+int(off-first)
	if r.outside != nil {
		return r.outside.Ready(off, n, wake)
	}
	warm, s := r.log.env.Warm, r.segment
	if warm == nil {
		return true
	}
	pages := s.Pages(r.file.Fd(), off, n)
	pages.ForReplica = r.forReplica
	if segments := r.log.segmentList(); len(segments) > 0 {
		pages.LogEnd = segments[len(segments)-1].Size()
	}
	return warm.Ready(pages, wake)
}

// isFresh reports whether the bytes from the position off on were appended a moment ago.
func (r *Range) isFresh(off int64) bool {
	return r.segment != nil && r.segment.Fresh(off, r.log.env.NowMs())
}

// Release unpins the segment and returns the Range to the pool. Builds with invariants do not reuse
// it, so that a double release or a use after release is always detected.
func (r *Range) Release() {
	if r.released.Swap(true) {
		panic(fmt.Sprintf("engine: range of %d bytes at %d released twice", r.size, r.offset))
	}
	if r.outside != nil {
		r.outside.Unpin()
	} else {
		r.segment.Release()
	}
	r.segment, r.log, r.outside, r.file = nil, nil, nil, nil
	if !invariants.Enabled {
		ranges.Put(r)
	}
}

package segment

import (
	"encoding/binary"
	"sync"

	"kserver/internal/planted"
)

// A small append is read again within milliseconds: by the journal, by each follower and by each consumer group. A system call
// costs far more than its bytes do, so the pool keeps copies of the newest small appends. They are only copies: the files have
// every byte, and serve whatever is missing here.

const (
	// Each ring of a pool has its own lock, so that event loops rarely meet. A large pool has more rings instead of larger ones, because
	// an unused ring takes no memory.
	minRings, maxRings = 16, 256
	fullRingBytes      = 256 << 10
	// An append is kept if it takes at most this part of a ring, and a read looks back twice as far.
	tailShare = 8
	// An entry's header has the address of the segment's previous entry, and the positions of its first byte and its end.
	tailHeaderBytes = 3 * 8
)

// tailRing holds the appends to some segments, and overwrites the oldest. An address counts the bytes that the ring has taken,
// so it is never used again. The entries of a segment are linked from Segment.newestCopy backwards.
type tailRing struct {
	size int64

	mu    sync.Mutex
	bytes []byte // nil until the first entry
	next  int64  // the address of the next entry; it begins at size, so that 0 is no entry
}

// keep copies b, which was written to the segment at a position.
func (s *Segment) keep(b []byte, position int64) {
	r, n := &s.pool.tails[s.ring], int64(tailHeaderBytes+len(b))
	if n > r.size/tailShare {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes == nil {
		r.bytes = make([]byte, r.size)
	}
	if room := r.size - r.next%r.size; room < n { // an entry does not wrap
		r.next += room
	}
	entry := r.bytes[r.next%r.size:]
	binary.NativeEndian.PutUint64(entry, uint64(s.newestCopy))
	binary.NativeEndian.PutUint64(entry[8:], uint64(position))
	binary.NativeEndian.PutUint64(entry[16:], uint64(position)+uint64(len(b)))
	copy(entry[tailHeaderBytes:], b)
	s.newestCopy, r.next = r.next, r.next+n
}

// readKept fills p with the bytes at position off, from its end. It returns false unless the ring has them all.
func (s *Segment) readKept(p []byte, off int64) bool {
	r, end := &s.pool.tails[s.ring], off+int64(len(p))
	if s.Size()-off > 2*r.size/tailShare {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for at := s.newestCopy; end > off && at > 0 && at >= r.next-r.size; {
		entry := r.bytes[at%r.size:]
		from, to := int64(binary.NativeEndian.Uint64(entry[8:])), int64(binary.NativeEndian.Uint64(entry[16:]))
		if to < end && !planted.Is(planted.TailGapIgnored) { // a large append came after this one
			break
		}
		if first := max(from, off); first < end {
			copy(p[first-off:end-off], entry[tailHeaderBytes+first-from:])
			end = first
		}
		at = int64(binary.NativeEndian.Uint64(entry))
	}
	return end == off
}

// ReadAt implements io.ReaderAt for the log file of a pinned segment. Code that verifies the file must read File instead.
func (s *Segment) ReadAt(p []byte, off int64) (int, error) {
	if s.readKept(p, off) {
		return len(p), nil
	}
	return s.File().ReadAt(p, off)
}

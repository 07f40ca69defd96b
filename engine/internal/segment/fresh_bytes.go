package segment

import "sync/atomic"

// freshMs is how long appended bytes are assumed to stay in the page cache. The kernel would have to write
// them back and evict them in that time. Consumers at the tail and busy producers therefore need no probes.
const freshMs = 1000

// freshBytes marks the end of a segment that was written within the last freshMs. The holder of the append
// lock calls note; any goroutine may call covers.
type freshBytes struct {
	// mark holds a position, and below it the low 32 bits of a time in ms. The bytes from that position on were
	// written at that time or later.
	mark atomic.Uint64
}

// note records an append at the position start. That stays fresh for at least half of freshMs, or until the next append.
func (f *freshBytes) note(start, nowMs int64) {
	if !f.covers(start, nowMs+freshMs/2) {
		f.mark.Store(uint64(start)<<32 | uint64(uint32(nowMs)))
	}
}

// covers reports whether the bytes from position off on are fresh.
func (f *freshBytes) covers(off, nowMs int64) bool {
	mark := f.mark.Load()
	return uint32(nowMs)-uint32(mark) < freshMs && off >= int64(mark>>32)
}

// ever reports whether this process has appended to the segment.
func (f *freshBytes) ever() bool { return f.mark.Load() != 0 }

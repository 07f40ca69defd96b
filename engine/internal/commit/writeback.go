package commit

import (
	"fmt"
	"os"

	"kserver/engine/internal/segment"
	"kserver/pagecache"
)

// Writeback of a segment starts once enough bytes were appended since its last writeback, so that its next sync has
// little left to do. Policy.WritebackBytes has the threshold for journaled segments.

// ScheduleWriteback queues a segment for writeback if the waiting bytes have reached the threshold,
// enough. The keeper makes the system call because it can block, which appends and commit rounds must
// not.
func (c *Committer) ScheduleWriteback(s *segment.Segment, enough int64) {
	k := c.keeper
	if s.AwaitsWriteback() < enough || !s.QueueWriteback() {
		return
	}
	k.mu.Lock()
	k.writebackQueue = append(k.writebackQueue, s)
	k.mu.Unlock()
	k.loop.Wake()
}

// writebackStep writes the first queued segments back. It returns false if there were none. work is held.
func (k *keeper) writebackStep() bool {
	k.mu.Lock()
	queued := k.writebackQueue
	k.mu.Unlock()
	if len(queued) == 0 {
		return false
	}
	done := k.writeBack(queued)
	for _, s := range queued[:done] {
		s.DequeueWriteback()
	}
	k.mu.Lock()
	clear(k.writebackQueue[:done])
	k.writebackQueue = k.writebackQueue[done:]
	k.mu.Unlock()
	return true
}

// writeBack writes the full pages that were appended to the segments, as many as one step allows, and waits for
// them. It returns the number of segments that it has completed.
func (k *keeper) writeBack(segments []*segment.Segment) (done int) {
	page := int64(os.Getpagesize())
	syncs, bytes := k.j.policy().Step()
	var started []dirtyRange
	for _, s := range segments[:min(syncs, len(segments))] {
		from, end := s.WrittenBack(), s.Size()/page*page
		to := min(end, from+bytes)
		if to < end && len(started) > 0 { // it gets a step of its own, and is not cut into small writes
			break
		}
		s.MarkWrittenBack(to)
		if _, err := s.Acquire(); err == nil { // otherwise it is deleted, or its next user gets the error
			r := dirtyRange{s, from, to}
			k.onRange(r, pagecache.StartWriteback)
			started, bytes = append(started, r), bytes-max(0, to-from)
		}
		if to < end {
			break
		}
		done++
	}
	for _, r := range started {
		k.onRange(r, pagecache.AwaitWriteback)
		r.s.Release()
	}
	return done
}

// onRange makes a writeback call for a range of a pinned segment.
func (k *keeper) onRange(r dirtyRange, call func(fd int, off, n int64) error) {
	if err := r.s.WriteBack(r.from, r.to, call); err != nil {
		_ = k.d.Fail(fmt.Errorf("writeback of %s: %w", r.s.Path(), err)) // appends get the error
	}
}

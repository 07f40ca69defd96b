package disk

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// PendingIO tracks operations of one kind that may wait for the disk.
type PendingIO struct {
	uptime     func() time.Duration
	count      atomic.Int32
	progressAt atomic.Int64 // time of the last progress: an operation ended, or the first one began
}

// Begin notes that an operation begins.
func (p *PendingIO) Begin() {
	if p.count.Load() == 0 {
		p.progressAt.Store(int64(p.uptime()))
	}
	p.count.Add(1)
}

// End notes that one has ended.
func (p *PendingIO) End() {
	if p.count.Load() > 1 {
		p.progressAt.Store(int64(p.uptime()))
	}
	p.count.Add(-1)
}

// Wait is how long operations have been pending without any of them ending.
func (p *PendingIO) Wait() time.Duration {
	if p.count.Load() == 0 {
		return 0
	}
	return p.uptime() - time.Duration(p.progressAt.Load())
}

// waitMemory is how long a TimedIO remembers its longest operation.
const waitMemory = 10 * time.Second

// TimedIO is a PendingIO that also measures how long its operations take. They may overlap, and end in order.
type TimedIO struct {
	PendingIO
	mu    sync.Mutex
	began []time.Duration // of the pending operations, oldest first
	ended int64
	took  time.Duration // by those that have ended
	// longest holds the longest operation that ended in each of the recent seconds.
	longest [waitMemory / time.Second]struct{ second, took time.Duration }
}

// Begin notes that an operation begins.
func (t *TimedIO) Begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.PendingIO.Begin()
	t.began = append(t.began, t.uptime())
}

// End notes that one has ended.
func (t *TimedIO) End() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.PendingIO.End()
	now := t.uptime()
	took := now - t.began[0]
	t.began, t.ended, t.took = slices.Delete(t.began, 0, 1), t.ended+1, t.took+took
	second := now.Truncate(time.Second)
	if l := &t.longest[now%waitMemory/time.Second]; took > l.took || l.second != second {
		l.second, l.took = second, took
	}
}

// Stats returns how many operations have ended, how long all have taken, and the longest recent one. The durations
// include the pending operations.
func (t *TimedIO) Stats() (ended int64, took, longest time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, took := t.uptime(), t.took
	for _, l := range t.longest {
		if now-l.second <= waitMemory {
			longest = max(longest, l.took)
		}
	}
	for _, began := range t.began {
		took, longest = took+now-began, max(longest, now-began)
	}
	return t.ended, took, longest
}

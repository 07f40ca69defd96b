package pagecache

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// sharedFor is how long after a commit the device still counts as shared between reads and commits.
	sharedFor = 100 * time.Millisecond
	// commitYield is the longest time that one read waits for running commits. It bounds the delay
	// for readers on a device that commits continuously.
	commitYield = time.Millisecond
)

// Commits tracks the commits (file syncs) on a device, so that reads of cold ranges can yield to
// them. Any goroutine may call its methods, and they never block for long. The methods of a nil
// Commits do nothing.
type Commits struct {
	begun   atomic.Uint64
	owed    atomic.Int64 // bytes that Share has not yielded for yet
	now     func() time.Time
	unpaced bool // Config.DisablePacing

	mu      sync.Mutex
	running int
	last    time.Time     // when the last commit ended
	ended   chan struct{} // closed when the last running commit ends; nil when no read waits
	pace    pacer
}

// Begin records the start of a commit. waited is how long the commit has already been queued. The
// caller must call End afterwards with the returned time.
func (c *Commits) Begin(waited time.Duration) (began time.Time) {
	if c == nil {
		return began
	}
	c.begun.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running++
	return c.now().Add(-waited)
}

// End records the end of a commit that flushed the given number of bytes.
func (c *Commits) End(began time.Time, bytes int64) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = c.now()
	c.pace.committed(began, c.last, bytes)
	if c.running--; c.running == 0 && c.ended != nil {
		close(c.ended)
		c.ended = nil
	}
}

// Share is called before background work reads or writes so many bytes. It makes that work yield to commits, in turn with
// the reads of cold ranges.
func (c *Commits) Share(bytes int64) {
	if c != nil && c.owed.Add(bytes) >= jobPieces*pieceBytes {
		c.yield(min(c.owed.Swap(0), maxCredit), forUpkeep)
	}
}

// shared reports whether a commit is running or ended less than sharedFor ago.
func (c *Commits) shared() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running > 0 || c.now().Sub(c.last) < sharedFor
}

// grown notes that a log has grown by so many bytes ahead of one consumer.
func (c *Commits) grown(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.now().After(c.pace.saturated) {
		c.pace.earn(forConsumer, bytes)
	}
}

// outrun reports whether the readers with this purpose have lately been slower than the producers.
func (c *Commits) outrun(why purpose) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pace.credit[why] >= maxCredit/2
}

// yield blocks until a read of the given size may start: first for the pacer, then for running
// commits. It returns the time waited.
func (c *Commits) yield(bytes int64, why purpose) time.Duration {
	if !c.shared() {
		return 0
	}
	began := c.now()
	pause := c.reserve(began, bytes, why)
	time.Sleep(pause)
	if waited := c.awaitEnd(); !waited && pause == 0 {
		return 0
	}
	return c.now().Sub(began)
}

// reserve returns how long the pacer delays a read of the given size.
func (c *Commits) reserve(now time.Time, bytes int64, why purpose) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unpaced { // the credit still counts, for outrun
		c.pace.gap = 0
	}
	if why != forUpkeep {
		return c.pace.reserveOnCredit(now, bytes, why)
	}
	return c.pace.reserve(now, bytes)
}

// awaitEnd waits up to commitYield for running commits to end, and reports whether any was running.
func (c *Commits) awaitEnd() bool {
	c.mu.Lock()
	if c.running > 0 && c.ended == nil {
		c.ended = make(chan struct{})
	}
	ended := c.ended
	c.mu.Unlock()
	if ended == nil {
		return false
	}
	t := time.NewTimer(commitYield)
	defer t.Stop()
	select {
	case <-ended:
	case <-t.C:
	}
	return true
}

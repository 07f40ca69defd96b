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
	// maxPrepaid bounds Commits.prepaid, because some read-ahead is never used.
	maxPrepaid = 256 << 20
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
	ended   chan struct{} // closed when the next commit ends; nil when no read waits
	pace    pacer
	prepaid int64 // bytes of the kernel's read-ahead that are charged, and that no read has reached yet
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
	if c.running--; c.ended != nil {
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
	c.pace.earn(forConsumer, bytes)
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
	if wait := c.pace.reserve(now, bytes, why); !c.unpaced {
		return wait
	}
	return 0 // the credit still counts, for outrun
}

// settle corrects a reservation by the bytes that the read has fetched from the device. It refunds only what other reads have
// paid in advance, so I/O that was not counted is never free.
func (c *Commits) settle(reserved, fetched int64, why purpose) {
	shared := c.shared()
	c.mu.Lock()
	defer c.mu.Unlock()
	if shared {
		more := max(fetched-reserved, -c.prepaid)
		c.prepaid = min(c.prepaid+more, maxPrepaid)
		c.pace.charge(more, why)
	}
}

// awaitEnd waits up to commitYield for a commit to end, and reports whether any was running. It does not wait for all of
// them, because overlapping commits may leave no gap.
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

package pagecache

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// sharedFor is how long after a commit a device counts as shared with commits.
	sharedFor = 100 * time.Millisecond
	// commitYield is the longest that one read waits for commits to end. It bounds what a device
	// that commits without a pause takes from its readers.
	commitYield = time.Millisecond
)

// Commits tells a device when its files are being synced, so that reads of cold ranges make way.
// Any goroutine may call its methods, and they never block for long. Those of a nil Commits do
// nothing.
type Commits struct {
	begun atomic.Uint64
	now   func() time.Time

	mu      sync.Mutex
	running int
	last    time.Time     // when the last commit ended
	ended   chan struct{} // closed when no commit runs any more; nil when no read waits
	pace    pacer
}

// Begin says that a commit begins, which has waited so long for that. End must follow, with the
// time that Begin returns.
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

// End says that a commit of so many bytes has ended.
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

// shared reports whether there were commits lately.
func (c *Commits) shared() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running > 0 || c.now().Sub(c.last) < sharedFor
}

// yield waits until a read of so many bytes may begin: for its turn, and then for the commit that
// runs. It returns how long it has waited.
func (c *Commits) yield(bytes int64) time.Duration {
	if !c.shared() {
		return 0
	}
	began := c.now()
	c.mu.Lock()
	pause := c.pace.reserve(began, bytes)
	c.mu.Unlock()
	time.Sleep(pause)
	if waited := c.awaitEnd(); !waited && pause == 0 {
		return 0
	}
	return c.now().Sub(began)
}

// awaitEnd waits while a commit runs, commitYield at most, and reports whether one did.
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

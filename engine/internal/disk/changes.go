package disk

import (
	"path/filepath"
	"sync/atomic"
	"time"
)

// changes is the queue of the work that new metadata causes in a directory, such as creating and deleting logs. One change runs
// at a time, in the order of the calls. So a caller that stops waiting for a hung disk leaves nothing undone: when the disk
// returns, it catches up. A change must not queue another.
type changes struct {
	last    atomic.Pointer[chan struct{}] // closed when the newest change has ended
	pending PendingIO
	// slowUntil lies in the future, as an uptime, by as long as a series of slow changes has taken.
	slowUntil atomic.Int64
}

// slowShare is the part of the limit of Hangs from which a change is slow.
const slowShare = 20

// add queues a change. The caller must call run, which waits for the earlier changes.
func (c *changes) add(limit time.Duration, change func() error) (run func() error) {
	ended := make(chan struct{})
	before := c.last.Swap(&ended)
	c.pending.Begin()
	return func() error {
		defer close(ended)
		defer c.pending.End()
		if before != nil {
			<-*before
		}
		defer c.noteDuration(c.pending.uptime(), limit)
		return change()
	}
}

func (c *changes) noteDuration(began, limit time.Duration) {
	if now := c.pending.uptime(); now-began >= limit/slowShare {
		series := max(0, time.Duration(c.slowUntil.Load())-began) + now - began
		c.slowUntil.Store(int64(now + min(series, 2*limit)))
	}
}

// wait returns how long the queue has been held up, by one change or by a series of slow ones.
func (c *changes) wait() time.Duration {
	if c.pending.count.Load() == 0 {
		return 0
	}
	return c.pending.Wait() + max(0, time.Duration(c.slowUntil.Load())-c.pending.uptime())
}

func (d *Dir) hangLimit() time.Duration { return d.watch.cfg.Timeout / stallTicks }

// Change runs change after the directory's earlier changes, however long that takes.
func (d *Dir) Change(change func() error) error { return d.changes.add(d.hangLimit(), change)() }

// ChangeOrDefer is Change, but stops waiting when the directory Hangs. The change is then deferred: it
// completes in the background, and its error is dropped.
func (d *Dir) ChangeOrDefer(change func() error) (deferred bool, err error) {
	if !d.Isolated() {
		return false, d.Change(change)
	}
	return d.AwaitUnless(d.Hangs, d.changes.add(d.hangLimit(), change))
}

// Hangs reports whether the directory is isolated, and its changes or its probe make little progress at the moment. Unlike
// Stalled, it may also be true of a disk that is only slow, and it ends as soon as the disk has caught up.
func (d *Dir) Hangs() bool {
	return d.Isolated() && (d.changes.wait() >= d.hangLimit() || d.watch.probeIsSlow())
}

// Responds reports whether the earlier changes and one write complete before the directory Hangs.
func (d *Dir) Responds() bool {
	if !d.Isolated() {
		return true
	}
	deferred, _ := d.ChangeOrDefer(func() error { return writeProbe(d.FS, filepath.Join(d.Path, probeFile)) }) // an error is a response
	return !deferred
}

// AwaitUnless runs f in the background, and waits until f ends or giveUp returns true. A Runner without goroutines never gives up.
func (e *Env) AwaitUnless(giveUp func() bool, f func() error) (gaveUp bool, err error) {
	if e.Runner.Threads(2) == 1 {
		return false, f()
	}
	result := make(chan error, 1)
	go func() { result <- f() }()
	poll := time.NewTicker(isolationPoll)
	defer poll.Stop()
	for !giveUp() {
		select {
		case err := <-result:
			return false, err
		case <-poll.C:
		}
	}
	return true, nil
}

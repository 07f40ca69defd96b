package commit

import (
	"slices"
	"time"

	"kserver/diskpolicy"
	"kserver/engine/internal/background"
)

// This file decides who works on which round. A round is a series of steps (round.go), and any thread may do the next one:
//
//   - The thread that has last asked for a round begins it: an event loop, or else the committer's goroutine.
//   - An event loop submits the round's write or syncs. When they end, it finishes the round, and begins the next.
//   - A step that would make it wait, and a round that is large enough to be divided, go to the committer's goroutine.
//
// Whoever finishes a round tells the logs' owners, which wake the loops of the other clients.

// helper is an event loop that works for a committer. nil stands for a goroutine that may wait.
type helper struct {
	background.EventLoop
	work, skipped func()
	called        bool // one of those is about to run; guarded by Committer.mu
}

// refusalRest is how long event loops get no round after an operation was refused. On some file systems, all frames are.
const refusalRest = time.Second

// Ask has the committer's goroutine commit the queued work. It never blocks.
func (c *Committer) Ask() { c.ask(nil) }

// AskFrom is like Ask, but has an event loop do the round if that suits. The loop may be nil.
func (c *Committer) AskFrom(loop background.EventLoop) { c.ask(c.loop.EventLoop(loop)) }

func (c *Committer) ask(loop background.EventLoop) {
	c.mu.Lock()
	c.asker = c.helperLocked(loop)
	c.mu.Unlock()
	c.passOn()
}

func (c *Committer) helperLocked(loop background.EventLoop) *helper {
	if loop == nil || !c.cfg.EventLoops {
		return nil
	}
	h := c.helpers[loop]
	if h == nil {
		h = &helper{EventLoop: loop}
		h.work = func() { c.answer(h, true) }
		h.skipped = func() { c.answer(h, false) }
		c.helpers[loop] = h
	}
	return h
}

// passOn gives the next round to the thread that has asked for it, if it can begin. Otherwise the end of a running round will.
func (c *Committer) passOn() {
	c.mu.Lock()
	h, due := c.asker, c.mayBeginLocked()
	if due && h != nil && !c.suitsLoopLocked() {
		h = nil
	}
	c.mu.Unlock()
	if due {
		c.call(h)
	}
}

// call makes a thread look for work.
func (c *Committer) call(h *helper) {
	if h == nil {
		c.Wake()
		return
	}
	c.mu.Lock()
	called := h.called
	h.called = true
	c.mu.Unlock()
	if !called {
		h.UseFiles(h.work, h.skipped, c.dir.Isolated())
	}
}

// answer runs on an event loop that was called. It does all that it can, and leaves the rest to the committer's goroutine.
func (c *Committer) answer(h *helper, willing bool) {
	c.mu.Lock()
	h.called = false
	if !willing && c.asker == h {
		c.asker = nil
	}
	c.mu.Unlock()
	for willing && (c.continueOldest(h) || c.begin(h)) {
	}
	c.mu.Lock()
	left := c.mayBeginLocked() || (c.oldestIsDueLocked() && (!willing || c.running[0].mustWait))
	c.mu.Unlock()
	if left {
		c.Wake()
	}
}

// Turn finishes the rounds that wait for that, and begins one for the queued work. It finishes that too, unless the next may
// overlap it. It returns false if there was nothing to do. The committer's goroutine calls it by itself.
func (c *Committer) Turn() (more bool) {
	if err := c.dir.Offline(); err != nil {
		c.Exclude()() // no log leaves an offline directory afterwards
		c.failed.Do(func() { c.failAll(err) })
		return false
	}
	more = c.finishDue()
	more = c.begin(nil) || more
	return c.finishDue() || more
}

// ownTurn is Turn, but returns the rounds to an event loop that has asked for them.
func (c *Committer) ownTurn() (more bool) {
	c.finishDue()
	c.mu.Lock()
	h := c.asker
	returns := h != nil && c.mayBeginLocked() && c.suitsLoopLocked()
	c.mu.Unlock()
	if returns {
		c.call(h)
		return false
	}
	return c.Turn()
}

func (c *Committer) hasWorkLocked() bool {
	return len(c.queue) > 0 || len(c.invalidations) > 0 || c.journal.broken.Load()
}

func (c *Committer) mayBeginLocked() bool {
	n := len(c.running)
	free := n == 0 || (c.running[n-1].overlaps && n < c.limitLocked())
	return free && !c.excluded && c.hasWorkLocked()
}

// limitLocked returns how many rounds may run at once.
func (c *Committer) limitLocked() int {
	if c.cfg.AlwaysOverlap {
		return diskpolicy.MaxFramesInFlight
	}
	return c.journal.policy().FramesInFlight(c.cfg.Threads(c.requests))
}

// suitsLoopLocked reports whether an event loop should begin the next round.
func (c *Committer) suitsLoopLocked() bool {
	special := len(c.invalidations) > 0 || c.journal.broken.Load() || c.stopped || c.dir.Offline() != nil
	rests := !c.refusedAt.IsZero() && c.dir.Clock.Now().Sub(c.refusedAt) < refusalRest
	return !special && !rests && c.cfg.Threads(c.requests) == 1
}

func (c *Committer) oldestIsDueLocked() bool { return len(c.running) > 0 && c.running[0].due }

// begin moves the queued work into a new round, and starts it. It returns false if this thread cannot begin one now.
func (c *Committer) begin(h *helper) bool {
	c.mu.Lock()
	suitsThread := h == nil || c.suitsLoopLocked()
	if !c.mayBeginLocked() || !suitsThread || c.dir.Offline() != nil {
		c.mu.Unlock()
		return false
	}
	var r *round
	if n := len(c.spare); n > 0 {
		r, c.spare = c.spare[n-1], c.spare[:n-1]
	} else {
		r = newRound(c)
	}
	leavesInFlight := h != nil || c.limitLocked() > 1
	r.logs, c.queue = c.queue, r.logs[:0]
	r.progress = progress{invalidations: c.invalidations, began: c.dir.Clock.Now(), threads: c.cfg.Threads(c.requests)}
	c.invalidations, c.requests = nil, 0
	for _, l := range r.logs {
		l.queued = false
	}
	c.running = append(c.running, r)
	c.mu.Unlock()
	r.start(h, leavesInFlight)
	return true
}

// allowOverlap lets further rounds begin while r runs.
func (c *Committer) allowOverlap(r *round) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.overlaps = true
}

// pause notes that no thread works on r, and no operation of it is in flight. It continues when it is the oldest.
func (c *Committer) pause(r *round, mustWait bool) {
	refused := r.refused.Swap(false)
	c.mu.Lock()
	first := refused && c.refusedAt.IsZero()
	r.due, r.mustWait = true, mustWait || refused
	if refused {
		c.refusedAt = c.dir.Clock.Now()
	}
	c.changed.Broadcast()
	c.mu.Unlock()
	if first {
		c.dir.Logger.Info("an event loop could not submit a write or sync: another thread does such commits", "dir", c.dir.Path)
	}
}

// continueOldest does the next steps of the oldest round. It returns false if there are none for this thread.
func (c *Committer) continueOldest(h *helper) bool {
	c.mu.Lock()
	onLoop := h != nil
	if !c.oldestIsDueLocked() || (onLoop && c.running[0].mustWait) {
		c.mu.Unlock()
		return false
	}
	r := c.running[0]
	r.due = false
	c.mu.Unlock()
	r.proceed(h)
	return true
}

// finishDue finishes all rounds that only wait for a thread, and reports whether there was one.
func (c *Committer) finishDue() (found bool) {
	for c.continueOldest(nil) {
		found = true
	}
	return found
}

// retire counts the oldest running round, which is over.
func (c *Committer) retire(r *round) {
	c.rounds.Add(1)
	c.logs.Add(uint64(len(r.logs)))
	c.files.Add(uint64(r.files))
	c.took.Observe(c.dir.Clock.Now().Sub(r.began))
	if len(r.logs) > 0 {
		c.dir.Commits.End()
	}
	clear(r.logs)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running, c.spare = slices.Delete(c.running, 0, 1), append(c.spare, r)
	c.changed.Broadcast()
}

// Exclude finishes the running rounds, and lets no other begin until resume is called.
func (c *Committer) Exclude() (resume func()) {
	c.excluder.Lock()
	c.mu.Lock()
	for c.excluded = true; len(c.running) > 0; {
		c.mu.Unlock()
		c.loop.Complete()
		c.finishDue()
		c.mu.Lock()
		for len(c.running) > 0 && !c.oldestIsDueLocked() {
			c.changed.Wait()
		}
	}
	c.mu.Unlock()
	return func() {
		c.mu.Lock()
		c.excluded = false
		c.mu.Unlock()
		c.excluder.Unlock()
		if c.dir.Offline() == nil {
			c.passOn()
		}
	}
}

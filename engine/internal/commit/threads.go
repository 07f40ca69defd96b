package commit

import (
	"slices"

	"kserver/engine/internal/background"
	"kserver/engine/internal/commit/schedule"
	"kserver/engine/internal/place"
	"kserver/internal/planted"
)

// Package schedule decides which thread does the next step of a round. This file reports the events to it, and carries out its effects.
// The work for an effect ends with the next report. The usual round has these calls, all on one loop:
//
//	RequestRound:            Requested -> Wake
//	work, in the next turn:  Next -> Begin: begin;  Packed -> Write: write submits the frame
//	completed, then work:    Completed -> Wake;  Next -> Finish: finish;  Ended

// thread is an event loop that does rounds for a committer, or stands for all goroutines that may wait.
type thread struct {
	id    schedule.Thread // its index in Committer.threads
	place place.Place
	// Only an event loop has these. It calls work or skipped after each wake-up.
	loop          background.EventLoop
	work, skipped func()
}

var worker = &thread{id: schedule.Worker, place: place.OnWorker}

// report passes an event to the schedule, and carries out the effect on the calling thread t. event runs with mu held. t is nil
// for an event that can only wake another thread.
func (c *Committer) report(t *thread, event func() schedule.Effect) schedule.Action {
	c.mu.Lock()
	effect := event()
	if effect.Do == schedule.Begin {
		c.running = append(c.running, c.takeQueueLocked())
	}
	var oldest, newest *round
	if n := len(c.running); n > 0 {
		oldest, newest = c.running[0], c.running[n-1]
	}
	toWake := c.threads[effect.Thread]
	c.changed.Broadcast()
	c.mu.Unlock()

	switch effect.Do {
	case schedule.Wake:
		if toWake == worker {
			c.Wake()
		} else {
			toWake.loop.UseFiles(toWake.work, toWake.skipped, c.dir.Isolated())
		}
	case schedule.Begin:
		c.begin(t, newest)
	case schedule.Write:
		c.write(t, newest)
	case schedule.Finish:
		c.finish(t, oldest)
	}
	return effect.Do
}

// RequestRound has the queued work committed: by an event loop if it can, and otherwise by the committer's goroutine. The loop may
// be nil. It never blocks.
func (c *Committer) RequestRound(loop background.EventLoop) { c.request(c.goroutine.EventLoop(loop)) }

func (c *Committer) request(loop background.EventLoop) {
	c.report(nil, func() schedule.Effect { return c.schedule.Requested(c.threadLocked(loop).id, c.queueLocked()) })
}

// threadLocked returns the thread of an event loop, and adds it on first use.
func (c *Committer) threadLocked(loop background.EventLoop) *thread {
	if !c.cfg.EventLoops {
		return worker
	}
	if i := slices.IndexFunc(c.threads, func(t *thread) bool { return t.loop == loop }); i >= 0 {
		return c.threads[i]
	}
	t := &thread{id: schedule.Thread(len(c.threads)), place: place.OnLoop, loop: loop}
	t.work = func() { c.work(t) }
	t.skipped = func() { c.report(t, func() schedule.Effect { return c.schedule.Skipped(t.id) }) }
	c.threads = append(c.threads, t)
	return t
}

// work runs on a loop that was woken, until the schedule has nothing more for it.
func (c *Committer) work(t *thread) {
	for did := c.next(t); did == schedule.Begin || did == schedule.Finish; {
		did = c.next(t)
	}
}

// next lets t do whatever the schedule has for it.
func (c *Committer) next(t *thread) schedule.Action {
	return c.report(t, func() schedule.Effect { return c.schedule.Next(t.id, c.queueLocked()) })
}

// step is the work of the committer's goroutine: it finishes the rounds that wait, and begins one. It reports whether it has done either.
func (c *Committer) step() (worked bool) {
	if err := c.dir.Offline(); err != nil {
		c.Exclude()() // no log leaves an offline directory afterwards
		c.failed.Do(func() { c.failAll(err) })
		return false
	}
	did := c.next(worker)
	for ; did == schedule.Finish; worked = true {
		did = c.next(worker)
	}
	return worked || did == schedule.Begin
}

// RunRound is step on the calling goroutine, which also begins a round that a loop has requested.
func (c *Committer) RunRound() bool {
	c.request(nil)
	return c.step()
}

// assist finishes the rounds that wait for any thread. The caller may wait for the disk.
func (c *Committer) assist() {
	for c.report(worker, func() schedule.Effect { return c.schedule.Assist(c.queueLocked()) }) == schedule.Finish {
	}
}

// begin does the steps of a new round that need not wait for earlier rounds.
func (c *Committer) begin(t *thread, r *round) {
	if err := r.begin(t.place); err != nil {
		c.blocked(t, r)
		return
	}
	onlyFrame := r.needsOnlyFrame()
	c.report(t, func() schedule.Effect { return c.schedule.Packed(t.id, onlyFrame) })
}

// write starts the write of a round's only frame: on the loop if it can, and otherwise on a new goroutine.
func (c *Committer) write(t *thread, r *round) {
	if t != worker && r.submitFrame(t) == nil {
		return
	}
	r.inFlight.Store(1)
	c.goroutine.Go(func() {
		r.write()
		c.completed(worker, r, true)
		c.assist()
	})
}

// finish does the remaining steps of the oldest round, as far as t may.
func (c *Committer) finish(t *thread, r *round) {
	switch ended, err := r.proceed(t); {
	case err != nil:
		c.blocked(t, r)
	case ended:
		c.report(t, func() schedule.Effect {
			c.running, c.spare = slices.Delete(c.running, 0, 1), append(c.spare, r)
			c.schedule.Ended()
			return schedule.Effect{}
		})
	}
}

func (c *Committer) blocked(t *thread, r *round) {
	c.report(t, func() schedule.Effect { return c.schedule.Blocked(t.id, slices.Index(c.running, r)) })
}

// completed is called, on any goroutine, for each operation that t has started for r. ran is false if the kernel has refused it.
func (c *Committer) completed(t *thread, r *round, ran bool) {
	if !ran {
		r.refused.Store(true)
	}
	if r.inFlight.Add(-1) > 0 {
		return
	}
	if planted.Is(planted.RoundsUnordered) && r.written {
		r.acknowledgeTooSoon()
	}
	if !r.refused.Swap(false) {
		c.report(nil, func() schedule.Effect { return c.schedule.Completed(t.id, slices.Index(c.running, r)) })
		return
	}
	c.refusalLogged.Do(func() {
		c.dir.Logger.Info("an event loop could not submit a write or sync: another thread does such commits", "dir", c.dir.Path)
	})
	c.report(nil, func() schedule.Effect { return c.schedule.Refused(slices.Index(c.running, r), c.dir.Clock.Now()) })
}

// Exclude finishes the running rounds, and lets no other begin until resume is called.
func (c *Committer) Exclude() (resume func()) {
	c.excluder.Lock()
	c.mu.Lock()
	for c.schedule.Exclude(); len(c.running) > 0; {
		c.mu.Unlock()
		c.goroutine.Complete()
		c.assist()
		c.mu.Lock()
		for c.schedule.Busy() {
			c.changed.Wait()
		}
	}
	c.mu.Unlock()
	return func() {
		defer c.excluder.Unlock()
		c.report(nil, func() schedule.Effect { return c.schedule.Resume(c.queueLocked()) })
	}
}

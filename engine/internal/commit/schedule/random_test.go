package schedule

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// TestNoWorkIsLeft runs threads that follow their effects, in random order. When none has anything to do, all requests are committed.
func TestNoWorkIsLeft(t *testing.T) {
	for seed := range uint64(3000) {
		w := &world{t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1, 0)}
		for range 1 + w.rand.IntN(12) {
			w.later(w.request)
		}
		if w.chance() {
			w.later(func() { w.Exclude(); w.later(w.assistUntilIdle) })
		}
		for steps := 0; len(w.due) > 0; steps++ {
			if steps > 100_000 {
				t.Fatalf("seed %d: the threads never rest", seed)
			}
			i := w.rand.IntN(len(w.due))
			f := w.due[i]
			w.due, w.now = slices.Delete(w.due, i, i+1), w.now.Add(RefusalBackoff/16)
			f()
		}
		if w.queued.MaxRounds > 0 || len(w.running) > 0 {
			t.Fatalf("seed %d: left are the queue %+v and the rounds %+v", seed, w.queued, w.rounds)
		}
	}
}

// world is an owner of a State. Any number of other steps may come between two steps of a thread.
type world struct {
	State
	t       *testing.T
	seed    uint64
	rand    *rand.Rand
	now     time.Time
	due     []func()
	queued  Queue
	running []*bool // whether a thread or an operation has the round
}

func (w *world) chance() bool   { return w.rand.IntN(3) == 0 }
func (w *world) later(f func()) { w.due = append(w.due, f) }

func (w *world) queue() Queue {
	w.queued.Now = w.now
	return w.queued
}

func (w *world) request() {
	w.queued.MaxRounds, w.queued.NeedsWorker = max(w.queued.MaxRounds, 1+w.rand.IntN(3)), w.queued.NeedsWorker || w.chance()
	w.carryOut(Worker, w.Requested(Thread(w.rand.IntN(3)), w.queue()), nil)
}

func (w *world) work(t Thread) {
	w.carryOut(t, w.Next(t, w.queue()), func() { w.work(t) })
}

func (w *world) assist() { w.carryOut(Worker, w.Assist(w.queue()), w.assist) }

func (w *world) assistUntilIdle() {
	switch {
	case len(w.running) == 0:
		w.carryOut(Worker, w.Resume(w.queue()), nil)
	case w.Busy():
		w.later(w.assistUntilIdle)
	default:
		w.carryOut(Worker, w.Assist(w.queue()), w.assistUntilIdle)
	}
}

// carryOut does an effect on t. After work on a round, it calls again.
func (w *world) carryOut(t Thread, e Effect, again func()) {
	switch e.Do {
	case Wake:
		w.later(func() {
			if e.Thread != Worker && w.chance() {
				w.carryOut(e.Thread, w.Skipped(e.Thread), nil)
			} else {
				w.work(e.Thread)
			}
		})
	case Begin:
		if w.excluded || len(w.running) >= w.queued.MaxRounds || (t != Worker && w.queued.NeedsWorker) {
			w.t.Fatalf("seed %d: thread %d begins a round for %+v", w.seed, t, w.queued)
		}
		r := new(true)
		w.running, w.queued = append(w.running, r), Queue{}
		w.later(func() {
			*r = false
			if w.chance() {
				w.goOn(t, w.Blocked(t, slices.Index(w.running, r)), again)
			} else {
				w.goOn(t, w.Packed(t, !w.chance()), again)
			}
		})
	case Write:
		r := w.running[len(w.running)-1]
		*r = true
		w.startIO(t, r)
		w.later(again)
	case Finish:
		r := w.running[0]
		if *r {
			w.t.Fatalf("seed %d: thread %d gets a round that another has", w.seed, t)
		}
		*r = true
		w.later(func() { w.finish(t, r, again) })
	}
}

// goOn is carryOut for an event in the middle of a thread's work.
func (w *world) goOn(t Thread, e Effect, again func()) {
	if e.Do == Nothing {
		w.later(again)
	}
	w.carryOut(t, e, again)
}

func (w *world) finish(t Thread, r *bool, again func()) {
	switch {
	case t != Worker && w.chance():
		*r = false
		w.goOn(t, w.Blocked(t, 0), again)
		return
	case t != Worker && w.chance():
		w.startIO(t, r)
	default:
		w.Ended()
		w.running = w.running[1:]
	}
	w.later(again)
}

func (w *world) startIO(t Thread, r *bool) {
	w.later(func() {
		*r = false
		switch i := slices.Index(w.running, r); {
		case t == Worker:
			w.goOn(Worker, w.Completed(Worker, i), w.assist)
		case w.chance():
			w.carryOut(t, w.Refused(i, w.now), nil)
		default:
			w.carryOut(t, w.Completed(t, i), nil)
		}
	})
}

package sim

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"runtime/debug"
	"time"
)

// pauses lets other events run between the steps of a long operation, as other goroutines do in a real
// node. The node calls life.yield between two steps. Executors run their functions in coroutines, so one
// can stop there while the simulation continues. Only one coroutine runs at a time.
type pauses struct {
	// before returns how long a node pauses before a step, or 0. It is nil if the history has no pauses.
	before func(node int32, step string) time.Duration
	// rand is separate from the world's, so that a history without a pause does not depend on where nodes yield.
	rand    *rand.Rand
	reached map[string]int // how often each kind of step has yielded
	idle    *coroutine
	all     []*coroutine
}

// allowPauses gives every second history pauses.
func (w *world) allowPauses() {
	if r := rand.New(rand.NewPCG(w.cfg.Seed, 2)); r.IntN(2) == 0 {
		w.pauses = pauses{before: w.pauses.draw, rand: r, reached: map[string]int{}}
	}
}

// draw returns how long an operation pauses before a step, or 0. The chance falls each time that a kind of
// step is reached, so that the rare steps are interrupted about as often as the frequent ones.
func (p *pauses) draw(_ int32, step string) time.Duration {
	const often = 8 // for this many times, the chance is above a half
	if p.reached[step]++; p.rand.IntN(often+p.reached[step]) >= often {
		return 0
	}
	longest := []time.Duration{time.Millisecond, 100 * time.Millisecond, maxStall / 4, maxStall}
	return time.Duration(p.rand.Int64N(int64(longest[p.rand.IntN(len(longest))])))
}

// yield implements cluster.Environment.Yield. A pause is a stall, so there is none while the cluster must be calm.
func (l *life) yield(step string) {
	w, e := l.w, l.current
	if e == nil || e.task == nil || w.healing || w.settled {
		return
	}
	if d := w.pauses.before(l.node, step); d > 0 {
		w.note("node %d pauses for %v before %s", l.node, d, step)
		w.counts.Pauses++
		if until := l.stall(d); until.After(e.blocked) {
			e.blocked = until
		}
		e.task.pause()
	}
}

// call runs the executor's next function, or continues the one that has paused, until it returns or pauses.
func (e *executor) call() {
	p := &e.life.w.pauses
	if e.task == nil {
		f := e.posted[0]
		if e.posted = e.posted[1:]; p.before == nil {
			f()
			return
		}
		if p.idle == nil {
			p.idle = newCoroutine()
			p.all = append(p.all, p.idle)
		}
		e.task, p.idle = p.idle, nil
		e.task.f = f
	}
	if returned, _ := e.task.resume(); returned {
		e.task, p.idle = nil, e.task
	}
}

// stop ends the coroutines, also those of nodes that crashed in a pause.
func (p *pauses) stop() {
	for _, c := range p.all {
		c.stop()
	}
}

// coroutine calls f each time that it is resumed after f has returned.
type coroutine struct {
	f      func()
	resume func() (returned, ok bool)
	stop   func()
	leave  func(returned bool) (resumed bool)
}

// abandoned is the panic value that unwinds a paused function at the end of the simulation.
type abandoned struct{}

func newCoroutine() *coroutine {
	c := new(coroutine)
	c.resume, c.stop = iter.Pull(func(leave func(bool) bool) {
		defer func() {
			if p := recover(); p != nil && p != (abandoned{}) {
				panic(asFinding(p))
			}
		}()
		c.leave = leave
		for c.f(); leave(true); {
			c.f()
		}
	})
	return c
}

func (c *coroutine) pause() {
	if !c.leave(false) {
		panic(abandoned{})
	}
}

// asFinding converts a recovered panic value. It must be called on the stack that has panicked.
func asFinding(p any) finding {
	if f, ok := p.(finding); ok {
		return f
	}
	return finding{fmt.Errorf("panic: %v\n%s", p, debug.Stack())}
}

// Package background starts the engine's background work. The engine's code is the same with both Runners: Goroutines in a
// broker, and Stepped in deterministic tests and simulations.
package background

import (
	"sync"
	"sync/atomic"
	"time"
)

// Runner decides where and when background work runs.
type Runner interface {
	NewGroup() Group
	// NewLoop returns a loop that calls step after each Wake, again and again until it returns false.
	NewLoop(step func() (more bool)) Loop
	// Threads returns how many goroutines may share a job that could use the wanted number.
	Threads(wanted int) int
	// Sleep waits for something outside the process, which follows no injected clock.
	Sleep(d time.Duration)
}

// Group runs functions in the background, under the rules of sync.WaitGroup.
type Group interface {
	Go(f func())
	Wait()
}

// Loop runs one step at a time, from Start until Stop.
type Loop interface {
	// Go runs I/O that a step leaves in flight.
	Go(f func())
	// Wait returns when the functions of Go have returned. No step may run meanwhile.
	Wait()
	// Complete must be called before waiting for that I/O. If no other goroutine will do it, the caller does.
	Complete()
	// EventLoop returns the event loop that may work in this loop's place, given the caller's. Both may be nil. A simulation has its own.
	EventLoop(callers EventLoop) EventLoop
	Start()
	// Wake never blocks, and may be called under any lock.
	Wake()
	// Drive must be called before waiting for the loop's work. If no other goroutine will do that work, the caller does it.
	Drive()
	// Stop waits for the current step. It may be called again, and without Start.
	Stop()
}

// Goroutines is the Runner that gives each function and each loop a goroutine.
type Goroutines struct{}

// NewGroup implements Runner.
func (Goroutines) NewGroup() Group { return new(sync.WaitGroup) }

// NewLoop implements Runner.
func (Goroutines) NewLoop(step func() bool) Loop {
	return &loop{step: step, wake: make(chan struct{}, 1)}
}

// Threads implements Runner.
func (Goroutines) Threads(wanted int) int { return wanted }

// Sleep implements Runner.
func (Goroutines) Sleep(d time.Duration) { time.Sleep(d) }

type loop struct {
	step    func() bool
	wake    chan struct{}
	stopped atomic.Bool
	running sync.WaitGroup
	io      sync.WaitGroup // the functions of Go
}

func (l *loop) Start() {
	l.running.Go(func() {
		for !l.stopped.Load() {
			if !l.step() {
				<-l.wake
			}
		}
	})
}

func (l *loop) Wake() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *loop) Go(f func()) { l.io.Go(f) }

func (l *loop) Wait() { l.io.Wait() }

func (l *loop) Complete() {}

func (l *loop) EventLoop(callers EventLoop) EventLoop { return callers }

func (l *loop) Drive() {}

func (l *loop) Stop() {
	l.stopped.Store(true)
	l.Wake()
	l.running.Wait()
}

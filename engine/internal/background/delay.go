package background

import (
	"sync/atomic"
	"time"

	"kserver/netio/uring"
)

// Delay is a short wait of one goroutine, which any other may cut short.
type Delay interface {
	// Wait waits for at most d. It returns at once if Skip has been called since the last Wait.
	Wait(d time.Duration)
	// Skip ends the current Wait, or else the next one. It never blocks, and may be called under any lock.
	Skip()
}

// NewDelay implements Runner.
func (Goroutines) NewDelay() Delay { return new(threadDelay) }

// NewDelay implements Runner. Its Delay does not wait, because the simulation decides when work runs.
func (*Stepped) NewDelay() Delay { return noDelay{} }

// threadDelay blocks its thread, because Go's timers take at least a millisecond in a process that is otherwise asleep.
type threadDelay struct{ state atomic.Uint32 }

const (
	delayIdle = iota
	delayWaiting
	delaySkipped
)

func (t *threadDelay) Wait(d time.Duration) {
	if d > 0 && t.state.CompareAndSwap(delayIdle, delayWaiting) {
		uring.FutexWait(&t.state, delayWaiting, d)
	}
	t.state.Store(delayIdle)
}

func (t *threadDelay) Skip() {
	if t.state.Swap(delaySkipped) == delayWaiting {
		uring.FutexWake(&t.state)
	}
}

type noDelay struct{}

func (noDelay) Wait(time.Duration) {}
func (noDelay) Skip()              {}

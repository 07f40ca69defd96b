package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

// Awake measures the time during which this process was running. It does not advance while the process
// is frozen (SIGSTOP, a paused virtual machine, swapping), so a timeout that uses it does not blame
// other nodes for messages that this node could not read. Changes of the wall clock do not affect it.
//
// It detects a pause when a periodic timer fires late, so up to one period of each pause counts as
// time awake. Its times may be compared only with each other. All methods are safe for concurrent use.
type Awake struct {
	clock Clock
	start time.Time
	state atomic.Pointer[awakeState]

	mu   sync.Mutex
	stop func() // stops the timer; nil while there is no timer
}

// awakeState is immutable. Its durations are measured on the underlying clock.
type awakeState struct {
	due    time.Duration // since start, when the timer should fire; 0 without a timer
	paused time.Duration // the sum of all pauses before that
}

// NewAwake returns an Awake that follows c, pauses included, until Watch is called.
func NewAwake(c Clock) *Awake {
	a := &Awake{clock: c, start: c.Now()}
	a.state.Store(&awakeState{})
	return a
}

// Now returns the current time minus all pauses so far.
func (a *Awake) Now() time.Time {
	s := a.state.Load()
	elapsed := a.clock.Now().Sub(a.start)
	return a.start.Add(elapsed - s.pausedBy(elapsed))
}

// pausedBy returns the sum of all pauses, including a pause that the late timer has not recorded yet.
func (s *awakeState) pausedBy(elapsed time.Duration) time.Duration {
	if s.due == 0 {
		return s.paused
	}
	return s.paused + max(elapsed-s.due, 0)
}

// Watch starts the timer if it is not running.
func (a *Awake) Watch(period time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.stop == nil {
		a.tick(max(period, time.Millisecond))
	}
}

// tick accounts for the pause that has ended, if any, and sets the next timer. mu is held.
func (a *Awake) tick(period time.Duration) {
	elapsed := a.clock.Now().Sub(a.start)
	next := &awakeState{due: elapsed + period, paused: a.state.Load().pausedBy(elapsed)}
	a.state.Store(next)
	a.stop = a.clock.AfterFunc(period, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.state.Load() == next {
			a.tick(period)
		}
	})
}

// Stop stops the timer. Watch may be called again.
func (a *Awake) Stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.stop != nil {
		a.stop()
		a.stop = nil
		a.state.Store(&awakeState{paused: a.state.Load().pausedBy(a.clock.Now().Sub(a.start))})
	}
}

package serial

import (
	"time"

	"kserver/internal/clock"
)

// After posts f to e when d has passed on c. stop does not prevent a call that has been posted; Timer does.
func After(c clock.Clock, e Executor, d time.Duration, f func()) (stop func()) {
	return c.AfterFunc(d, func() { e.Post(f) })
}

// Timer schedules at most one call on an executor. Its methods must be called on that executor.
type Timer struct {
	Clock    clock.Clock
	Executor Executor

	stop  func() // nil unless a call is pending
	stops uint64 // a posted call is dropped if this has changed since its Reset
}

// Reset schedules f to run after d, in place of the pending call.
func (t *Timer) Reset(d time.Duration, f func()) {
	t.Stop()
	stops := t.stops
	t.stop = After(t.Clock, t.Executor, d, func() {
		if t.stops == stops {
			t.stop = nil
			f()
		}
	})
}

// Stop cancels the pending call, even if it is already in the executor's queue.
func (t *Timer) Stop() {
	if t.Pending() {
		t.stop()
		t.stop, t.stops = nil, t.stops+1
	}
}

// Pending reports whether a call is scheduled and has not begun.
func (t *Timer) Pending() bool { return t.stop != nil }

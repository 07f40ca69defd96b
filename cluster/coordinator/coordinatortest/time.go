// Package coordinatortest provides a manual clock and an in-memory log for coordinator tests. The
// test decides when time passes, when a write becomes durable and when a write is lost.
package coordinatortest

import (
	"sync/atomic"
	"time"

	"kserver/cluster/coordinator"
	"kserver/internal/clock"
)

// Time is a manual clock that is also a coordinator.Timer.
type Time struct {
	*clock.Manual
	pending atomic.Int64
}

// NewTime returns a clock that starts at Unix second 1,000,000.
func NewTime() *Time { return &Time{Manual: clock.NewManual(time.Unix(1_000_000, 0))} }

// After implements coordinator.Timer.
func (t *Time) After(d time.Duration, f func()) coordinator.Handle {
	t.pending.Add(1)
	tm := &timer{time: t}
	t.AfterFunc(d, func() {
		if tm.Stop() {
			f()
		}
	})
	return tm
}

// Pending returns the number of timers from After that have neither run nor been stopped.
func (t *Time) Pending() int { return int(t.pending.Load()) }

type timer struct {
	time  *Time
	ended atomic.Bool // the timer has run or was stopped
}

// Stop implements coordinator.Handle.
func (tm *timer) Stop() bool {
	if tm.ended.Swap(true) {
		return false
	}
	tm.time.pending.Add(-1)
	return true
}

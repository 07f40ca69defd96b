package netio

import (
	"runtime"
	"time"
)

// Go's monitor thread (sysmon) takes the P of a thread that is in a system call, and has not passed through the scheduler for 10 ms. Each
// time, it goes back to polling every 20 µs, which costs about 60 wake-ups. A loop avoids that in one of two ways:
//
//   - A busy loop yields in time.
//   - A loop with pauses between its events waits in a raw system call. To the runtime it is running, and is preempted by a signal like
//     any goroutine. The price is that a goroutine which the loop has woken starts 50 µs later, so a busy loop does not do this.
//
// An idle loop gives up its P, so that the monitor can sleep.
const (
	yieldInterval = 8 * time.Millisecond
	// A time without events from minPause to maxPause is a pause. In a longer one, the signals would cost more than they save.
	minPause = yieldInterval / 2
	maxPause = 50 * time.Millisecond
	// minPauses tells steady traffic from the heartbeats of an idle cluster.
	minPauses = 8
	// busyTurns is how many turns with events make a loop busy, if there is no pause between them.
	busyTurns = 16
)

// rhythm tells a loop with pauses from a busy or an idle one.
type rhythm struct {
	lastEvent time.Duration
	pauses    int // since the loop was last idle
	untilBusy int // turns
}

func (r *rhythm) event(now time.Duration) {
	switch quiet := now - r.lastEvent; {
	case quiet >= maxPause:
		r.pauses = 0
	case quiet >= minPause:
		r.pauses, r.untilBusy = min(r.pauses+1, minPauses), busyTurns
	case r.untilBusy > 0:
		r.untilBusy--
	}
	r.lastEvent = now
}

func (r *rhythm) hasPauses(now time.Duration) bool {
	return r.pauses == minPauses && r.untilBusy > 0 && now-r.lastEvent < maxPause
}

// wait is driver.wait in the way that suits the loop's rhythm.
func (l *Loop) wait(timeout time.Duration) error {
	raw := l.srv.cfg.KeepProcs && l.rhythm.hasPauses(time.Duration(l.nowNs))
	switch {
	case raw && (timeout < 0 || timeout > maxPause):
		timeout = maxPause
	case !raw && l.nowNs-l.yieldedNs >= int64(yieldInterval):
		l.yieldedNs = l.nowNs
		runtime.Gosched()
	}
	events := l.stats.completed.Load()
	err := l.drv.wait(timeout, raw)
	if l.stats.completed.Load() > events {
		l.rhythm.event(time.Duration(l.nowNs))
	}
	return err
}

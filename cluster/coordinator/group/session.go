package group

import (
	"time"

	"kserver/cluster/coordinator"
)

// session is a member's session timer. A heartbeat only moves the deadline, so it costs no timer
// operation. If the timer fires before the deadline, it is set again for the remaining time.
type session struct {
	deadline time.Time
	timerDue time.Time
	timer    coordinator.Handle // nil: none pending
	// excused is set if the deadline was extended for a coordinator pause since the last heartbeat.
	excused bool
}

// longestTimerDelay is how late a timer may normally fire. A longer delay means that the process
// was paused or the shard was blocked, so heartbeats may be waiting unread.
const longestTimerDelay = 500 * time.Millisecond

// extend moves the deadline to timeout from now; expired runs when it passes.
func (s *session) extend(ev *coordinator.Event, timeout time.Duration, expired func(*coordinator.Event)) {
	s.deadline, s.excused = ev.Now().Add(timeout), false
	if s.timer != nil {
		if !s.deadline.Before(s.timerDue) {
			return
		}
		s.timer.Stop()
	}
	s.arm(ev, timeout, expired)
}

func (s *session) arm(ev *coordinator.Event, timeout time.Duration, expired func(*coordinator.Event)) {
	s.timerDue = s.deadline
	var h coordinator.Handle
	h = ev.After(s.deadline.Sub(ev.Now()), func(ev *coordinator.Event) {
		if s.timer != h {
			return // the timer was stopped too late, or was replaced
		}
		s.timer = nil
		if !s.excused && !ev.Now().Before(s.deadline) && ev.Now().Sub(s.timerDue) > longestTimerDelay {
			s.deadline, s.excused = ev.Now().Add(timeout), true
		}
		if ev.Now().Before(s.deadline) {
			s.arm(ev, timeout, expired)
			return
		}
		expired(ev)
	})
	s.timer = h
}

// stop cancels the session timer.
func (s *session) stop() {
	if s.timer != nil {
		s.timer.Stop()
		s.timer = nil
	}
}

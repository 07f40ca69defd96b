package netio

import (
	"math"
	"runtime"
	"testing"
	"time"
)

func TestRhythm(t *testing.T) {
	var r rhythm
	var now time.Duration
	for i, step := range []struct {
		events int
		every  time.Duration
		want   bool
	}{
		{3, time.Second, false}, {3, 5 * time.Millisecond, false}, {9, 5 * time.Millisecond, true}, {5, time.Microsecond, true},
		{20, time.Millisecond, false}, {50, 20 * time.Millisecond, true}, {50, 100 * time.Millisecond, false},
	} {
		for range step.events {
			now += step.every
			r.event(now)
		}
		if r.hasPauses(now) != step.want || r.hasPauses(now+maxPause) {
			t.Errorf("step %d: %+v, want %v", i, r, step.want)
		}
	}
}

// A collection interrupts a raw wait with signals, and the loop goes on serving.
func TestRawWait(t *testing.T) {
	eachBackend(t, func(t *testing.T, b transport) {
		s := serve(t, b, Config{KeepProcs: true}, &testHandler{})
		c, l := s.dial(), s.loops[0]
		for i := range 5 {
			onLoop(t, l, func() { l.rhythm = rhythm{time.Duration(l.nowNs), minPauses, math.MaxInt} })
			runtime.GC()
			c.send(pattern(i, 100))
			c.expect(pattern(i, 100))
		}
	})
}

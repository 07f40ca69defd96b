package serial

import (
	"testing"
	"time"

	"kserver/internal/clock"
)

// held is an executor that only collects functions.
type held []func()

func (h *held) Post(f func()) { *h = append(*h, f) }

// TestTimer: Stop and Reset cancel a call before it is due, and also when it has been posted.
func TestTimer(t *testing.T) {
	for _, elapsed := range []time.Duration{0, time.Second} {
		for _, want := range []string{"first", "second", ""} {
			now, posted, ran := clock.NewManual(time.Time{}), new(held), ""
			timer := Timer{Clock: now, Executor: posted}
			timer.Reset(time.Second, func() { ran += "first" })
			switch now.Advance(elapsed); want {
			case "second":
				timer.Reset(time.Second, func() { ran += "second" })
			case "":
				timer.Stop()
			}
			if now.Advance(time.Second); timer.Pending() != (want != "") {
				t.Errorf("after %v, before the call %q: pending is %v", elapsed, want, timer.Pending())
			}
			for _, f := range *posted {
				f()
			}
			if ran != want || timer.Pending() {
				t.Errorf("after %v: ran %q, pending %v; want %q and nothing pending", elapsed, ran, timer.Pending(), want)
			}
		}
	}
}

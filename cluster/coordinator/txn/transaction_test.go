package txn

import "testing"

func TestTimedOut(t *testing.T) {
	for _, c := range []struct {
		why                  string
		start, now, loadedAt int64
		want                 bool
	}{
		{"its time is not up", 1000, 1060, 0, false},
		{"its time is up", 1000, 1061, 0, true},
		{"its time is up before the coordinator has changed", 1000, 2000, 1990, true},
		{"it began by a clock that is ahead", 9000, 2000, 1990, false},
		{"and its time is up since the coordinator has changed", 9000, 2051, 1990, true},
	} {
		x := &transaction{state: Ongoing, timeoutMs: 60, startMs: c.start}
		if got := x.timedOut(c.now, c.loadedAt); got != c.want {
			t.Errorf("%s: timedOut is %v", c.why, got)
		}
	}
}

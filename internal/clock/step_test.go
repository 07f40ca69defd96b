package clock

import (
	"testing"
	"time"
)

func TestInStep(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ now, wait, want time.Duration }{
		{0, 200 * ms, 200 * ms},
		{3 * ms, 200 * ms, 197 * ms},   // woken late
		{199 * ms, 200 * ms, 200 * ms}, // woken early: not once more at once
		{3 * ms, 500 * ms, 397 * ms},
		{150 * ms, 2000 * ms, 1850 * ms},
		{3 * ms, 20 * ms, 20 * ms},
		{3 * ms, 0, 0},
	} {
		if got := InStep(NewManual(time.Unix(1_000_000, 0).Add(c.now)), c.wait); got != c.want {
			t.Errorf("%v after a full second, a wait of %v takes %v, want %v", c.now, c.wait, got, c.want)
		}
	}
}

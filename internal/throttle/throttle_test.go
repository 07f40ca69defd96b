package throttle

import (
	"math"
	"testing"
	"time"
)

// stepClock advances to the time of each timer and fires the timer at once.
type stepClock struct{ now time.Time }

func (c *stepClock) Now() time.Time { return c.now }

func (c *stepClock) AfterFunc(d time.Duration, f func()) func() {
	c.now = c.now.Add(d)
	f()
	return func() {}
}

// The rate is met for small and large transfers, whether or not the transfers take time themselves.
func TestWait(t *testing.T) {
	for _, size := range []int{10, 1000, 10_000} {
		for _, perByte := range []time.Duration{0, 10 * time.Microsecond} {
			began := time.Unix(1000, 0)
			c := &stepClock{began}
			var th Throttle
			th.SetRate(10_000)
			for range 100_000 / size {
				th.Wait(c, size, nil)
				c.now = c.now.Add(time.Duration(size) * perByte)
			}
			if took := c.now.Sub(began); took < 9500*time.Millisecond || took > 10*time.Second {
				t.Errorf("100 kB at 10 kB/s in transfers of %d bytes and %v per byte took %v", size, perByte, took)
			}
		}
	}
}

func TestPause(t *testing.T) {
	now := time.Unix(1000, 0)
	var th Throttle
	for _, step := range []struct {
		rate  float64
		bytes int
		want  time.Duration
	}{
		{1000, 500, 500 * time.Millisecond},
		{1000, 1500, 2 * time.Second},
		{1000, 1 << 30, maxPause},
		{2000, 0, 0}, // a new rate cancels the pause
		{math.MaxInt64, 1 << 30, 0},
	} {
		th.SetRate(step.rate)
		th.Record(step.bytes, now)
		if got := th.Pause(now); got != step.want {
			t.Errorf("%+v: pause %v", step, got)
		}
	}
}

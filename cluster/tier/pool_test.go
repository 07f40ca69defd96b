package tier

import (
	"testing"

	"kserver/internal/serial"
)

// started is an executor that only collects its functions.
type started []func()

func (s *started) Post(f func()) { *s = append(*s, f) }

func TestPoolResize(t *testing.T) {
	var running started
	p := newPool(2, func() serial.Executor { return &running })
	for range 10 {
		p.post(func() {})
	}
	if p.resize(4); len(running) != 4 {
		t.Fatalf("%d functions run on 4 executors", len(running))
	}
	p.resize(1)
	for i, want := range []int{3, 2, 1, 1, 1, 1, 1, 1, 1, 0} {
		if running[i](); len(running)-i-1 != want {
			t.Fatalf("%d functions run after %d have ended, want %d", len(running)-i-1, i+1, want)
		}
	}
}

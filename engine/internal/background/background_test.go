package background

import (
	"slices"
	"testing"
	"time"

	"kserver/internal/clock"
)

func TestCoalescedTasksDoNotPileUp(t *testing.T) {
	var s Stepped
	j, runs := NewJanitor(&s, clock.NewManual(time.Unix(1, 0))), 0
	j.Start()
	schedule := j.Coalesce(0, func() { runs++ })
	for want := 1; want <= 2; want++ {
		for range 10 {
			schedule()
		}
		if s.Step(); runs != want {
			t.Errorf("%d runs, want %d", runs, want)
		}
	}
}

// I/O in flight completes when the simulation says so or when it is awaited, and only once.
func TestInFlight(t *testing.T) {
	var complete []func()
	s := Stepped{InFlight: func(f func()) { complete = append(complete, f) }}
	loop := s.NewLoop(func() bool { return false })
	var order []int
	for i := range 3 {
		loop.Go(func() { order = append(order, i) })
	}
	s.Step()
	complete[1]()
	loop.Complete()
	complete[0]()
	if !slices.Equal(order, []int{1, 0, 2}) {
		t.Errorf("completed in the order %v", order)
	}
}

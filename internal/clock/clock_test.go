package clock

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestManual: functions run in order of time, then of setting, and see their own time.
func TestManual(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	m := NewManual(start)
	var ran []string
	note := func(name string, at time.Duration) func() {
		return func() {
			ran = append(ran, name)
			if now := m.Now(); !now.Equal(start.Add(at)) {
				t.Errorf("%s ran at %v, want %v", name, now.Sub(start), at)
			}
		}
	}
	var stopNever func()
	m.AfterFunc(2*time.Second, note("c", 2*time.Second))
	m.AfterFunc(time.Second, note("a", time.Second))
	m.AfterFunc(time.Second, func() {
		note("b", time.Second)()
		m.AfterFunc(-time.Second, note("b now", time.Second))
		m.AfterFunc(time.Second, note("d", 2*time.Second))
		stopNever = m.AfterFunc(math.MaxInt64, func() { t.Error("a function of the end of time ran") })
	})
	stop := m.AfterFunc(time.Second, func() { t.Error("a stopped function ran") })
	late := m.AfterFunc(time.Hour, note("late", time.Hour))
	stop()
	stop()
	if at, ok := m.Due(); !ok || !at.Equal(start.Add(time.Second)) {
		t.Errorf("next due %v %t", at, ok)
	}
	m.Advance(0)
	if len(ran) > 0 {
		t.Errorf("ran too early: %q", ran)
	}
	m.Advance(3 * time.Second)
	if want := []string{"a", "b", "b now", "c", "d"}; !slices.Equal(ran, want) {
		t.Errorf("ran %q, want %q", ran, want)
	}
	if now := m.Now(); !now.Equal(start.Add(3 * time.Second)) {
		t.Errorf("stands at %v", now.Sub(start))
	}
	late()
	stopNever()
	if _, ok := m.Due(); ok {
		t.Error("a stopped function is still due")
	}
}

func TestSystem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := System.Now()
		ran := make(chan time.Duration, 2)
		System.AfterFunc(time.Second, func() { ran <- System.Now().Sub(began) })
		System.AfterFunc(time.Second, func() { ran <- 0 })()
		if got := <-ran; got != time.Second {
			t.Errorf("ran after %v", got)
		}
		synctest.Wait()
		if len(ran) > 0 {
			t.Error("a stopped function ran")
		}
	})
}

func TestBackoff(t *testing.T) {
	b := Backoff{Min: 3, Max: 20}
	for range 2 {
		for _, want := range []time.Duration{3, 6, 12, 20, 20} {
			if peeked, got := b.Peek(), b.Next(); peeked != want || got != want || b.AtMax() != (want == b.Max) {
				t.Errorf("Peek %v, Next %v, AtMax %v; want a delay of %v", peeked, got, b.AtMax(), want)
			}
		}
		b.Reset()
	}
}

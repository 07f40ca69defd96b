package main

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestParseFaults(t *testing.T) {
	faults, err := parseFaults([]string{"kill", "stop@controller"}, false)
	if err != nil || len(faults) != 2 || faults[0].atController || !faults[1].atController || faults[1].act != actStop {
		t.Errorf("%+v, %v", faults, err)
	}
	if _, err := parseFaults([]string{"cut"}, false); err == nil || !strings.Contains(err.Error(), "--isolated") {
		t.Errorf("cut on a shared network: %v", err)
	}
	if _, err := parseFaults(isolatedFaults, true); err != nil {
		t.Error(err)
	}
	if _, err := parseFaults([]string{"flood"}, true); err == nil {
		t.Error("an unknown fault was accepted")
	}
}

// TestWaits checks that a partition counts as resumed only with a record sent after the fault, not with
// an in-flight record.
func TestWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := new(load)
		w := l.watch(2)
		ack := func(partition int32, sent time.Time) {
			l.mu.Lock()
			defer l.mu.Unlock()
			w.acked(partition, sent, time.Now())
		}
		early := time.Now()
		time.Sleep(100 * time.Millisecond)
		go func() {
			time.Sleep(time.Millisecond)
			sent := time.Now()
			time.Sleep(time.Millisecond)
			ack(0, early)
			ack(1, early)
			time.Sleep(400 * time.Millisecond)
			ack(0, sent)
			ack(1, time.Now())
		}()
		err := l.resumed(t.Context(), w, time.Second)
		if want := []time.Duration{400 * time.Millisecond, 400 * time.Millisecond}; err != nil || !slices.Equal(w.gaps, want) || w.longest != 401*time.Millisecond {
			t.Errorf("gaps %v, not %v; longest wait %v; %v", w.gaps, want, w.longest, err)
		}
		if err := l.resumed(t.Context(), l.watch(2), time.Second); err == nil {
			t.Error("writes that never resume are not noticed")
		}
	})
}

func TestTooSlow(t *testing.T) {
	r := &result{}
	for _, ms := range []time.Duration{100, 400, 900} {
		r.Faults = append(r.Faults, faultRun{Fault: "kill", Gap: ms * time.Millisecond})
	}
	for _, tt := range []struct {
		median, longest time.Duration
		want            int
	}{{0, 0, 0}, {500, 1000, 0}, {300, 1000, 1}, {300, 800, 2}} {
		if errs := r.tooSlow(tt.median*time.Millisecond, tt.longest*time.Millisecond); len(errs) != tt.want {
			t.Errorf("limits %d and %d: %v", tt.median, tt.longest, errors.Join(errs...))
		}
	}
}

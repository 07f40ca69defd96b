package observer

import (
	"testing"
	"time"
)

// TestSilentLeader: when the active controller hangs, a broker finds the new one before its session
// expires there, and long before its fetch times out.
func TestSilentLeader(t *testing.T) {
	for seed := range uint64(10) {
		w := newWorld(t, seed)
		w.start()
		w.commit(3)
		w.clock.Advance(time.Second + time.Duration(seed)*50*time.Millisecond)
		w.network.Isolate(1)
		w.clock.Advance(600 * time.Millisecond)
		w.logs[2].batches = w.logs[1].batches
		w.leader, w.epoch = 2, 2
		w.clock.Advance(300 * time.Millisecond)
		if s := w.observer.Status(); !s.Known || s.Leader.ID != 2 || w.failed != nil {
			t.Errorf("seed %d: %+v, error %v", seed, s, w.failed)
		}
	}
}

package sim

import (
	"testing"
	"time"
)

// TestFlippedBytes runs histories whose only fault is the flipped byte, with the faults that it adds
// during the repair. -sim.seeds and -sim.seed select them.
func TestFlippedBytes(t *testing.T) {
	t.Parallel()
	flips := 0
	for seed := *first; seed < *first+max(1, seedCount()/3); seed++ {
		r := simulate(Config{Seed: seed}, func(w *world) {
			s := w.drawShape()
			for s.Replicas <= s.MinISR {
				s = w.drawShape()
			}
			w.begin(s)
			w.pace = 400 * time.Millisecond
			w.startClients()
			for range 6 {
				w.run(2*time.Second, nil)
				if w.flipByte(pick(w, w.withRole(brokerRole)...)) {
					flips++
				}
				w.settled = false
			}
			w.end()
		})
		if r.Err != nil {
			t.Error(r.Err)
		}
	}
	if t.Logf("%d bytes flipped", flips); flips == 0 {
		t.Error("no byte was flipped")
	}
}

package quorum_test

import (
	"fmt"
	"testing"
	"time"
)

// TestCurrentHasAllThatWasCommitted: a restarted voter is reported as current only when it has
// everything that was committed while it was down. It is also reported as current when it has missed
// nothing.
func TestCurrentHasAllThatWasCommitted(t *testing.T) {
	for seed := range uint64(60) {
		w := formed(t, seed, 3)
		leader := w.leader()
		n := w.nodes[(leader.id+1)%3]
		w.run(time.Second, func() bool { return false })
		n.kill()
		for i := range seed % 3 {
			leader.propose(record(fmt.Sprint(i)), func(int64, error) {})
			w.run(time.Second, func() bool { return false })
		}
		committed := leader.image.Version
		n.current = false
		n.start()
		if !w.run(5*time.Second, func() bool { return n.current }) {
			t.Fatalf("seed %d: never current", seed)
		}
		if n.image.Version < committed {
			t.Fatalf("seed %d: current at offset %d, and %d was committed before the start", seed, n.image.Version, committed)
		}
	}
}

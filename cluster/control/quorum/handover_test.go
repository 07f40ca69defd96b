package quorum_test

import (
	"testing"
	"time"
)

// A voter whose node is stopping helps to elect another, but is not elected, not even by a leadership transfer.
func TestRetiredVoterIsNotElected(t *testing.T) {
	for seed := range uint64(20) {
		w := formed(t, seed, 3)
		old := w.leader()
		retired := w.nodes[(old.id+1+int32(seed%2))%3]
		retired.q.Retire(func() {})
		if seed%4 < 2 {
			old.kill()
		} else {
			old.q.Resign(old.leading)
		}
		if w.run(20*time.Second, func() bool { return retired.leading != 0 }) {
			t.Errorf("seed %d: the retired voter leads", seed)
		} else if !w.hasLeader() {
			t.Errorf("seed %d: no leader", seed)
		}
	}
}

// A stopping leader steps down even if the voter that it has chosen is stopping too.
func TestRetiredLeaderStepsDown(t *testing.T) {
	for seed := range uint64(20) {
		w := formed(t, seed, 5)
		old, done := w.leader(), false
		for _, n := range w.nodes[:2] {
			if n != old {
				n.q.Retire(func() {})
			}
		}
		old.q.Retire(func() { done = true })
		if !w.run(20*time.Second, func() bool { return done }) || old.leading != 0 {
			t.Errorf("seed %d: done %t, leading in epoch %d", seed, done, old.leading)
		} else if !w.run(20*time.Second, w.hasLeader) {
			t.Errorf("seed %d: no leader", seed)
		}
	}
}

package quorum_test

import (
	"testing"
	"time"
)

// TestDistantVotersElect: an election ends although a round trip takes longer than the time that
// the first attempt is given.
func TestDistantVotersElect(t *testing.T) {
	for seed := range uint64(30) {
		w := formed(t, seed, 3+2*int(seed%2))
		w.delay = 200 * time.Millisecond
		w.leader().kill()
		if !w.run(10*time.Second, func() bool { return w.leader() != nil }) {
			t.Errorf("seed %d: no leader after 10 s", seed)
		}
	}
}

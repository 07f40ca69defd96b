package sim

import (
	"testing"
	"time"
)

// busyPoints takes recovery points among clients that never pause, with one broker farther away than the others.
func busyPoints(w *world) {
	s := plainShape(3)
	s.Tiered, s.Replicas, s.MinISR, w.pace = true, 1, 1, 20*time.Millisecond
	w.begin(s)
	w.net.SetDistance(1, 3, 30*time.Millisecond)
	w.net.SetDistance(2, 3, 30*time.Millisecond)
	w.startTiering()
	for i := range int32(partitions) {
		w.produce(partition{topicName, i}, true)
		w.transact(txnTopic, i == 0)
	}
	for range 8 {
		w.expectRecoveryPoint()
	}
}

func TestPointsAmongBusyClients(t *testing.T) {
	t.Parallel()
	for seed := range variants(3) {
		if r := simulate(Config{Seed: seed}, busyPoints); r.Err != nil {
			t.Error(r.Err)
		}
	}
}

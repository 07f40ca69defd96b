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

func TestPointsWhilePartitionsMove(t *testing.T) {
	t.Parallel()
	for seed := range variants(3) {
		r := simulate(Config{Seed: seed}, func(w *world) {
			s := plainShape(3)
			s.Tiered, s.Replicas, s.MinISR = true, 1, 1
			w.begin(s)
			w.startTiering()
			for i := range int32(partitions) {
				w.produce(partition{topicName, i}, true)
				w.transact(txnTopic, i == 0)
			}
			w.expectRecoveryPoint()
			points := map[time.Time]bool{}
			for move := range int32(40) {
				w.reassignTo(partition{topicName, 0}, []int32{1 + move%3})
				w.run(250*time.Millisecond, func() bool { return false })
				points[w.checks.point.Taken] = true
			}
			if due := int(10 * time.Second / w.checks.point.Interval); len(points) < due-1 {
				w.failf("%d of %d recovery points were published", len(points), due)
			}
		})
		if r.Err != nil {
			t.Error(r.Err)
		}
	}
}

package sim

import (
	"slices"
	"testing"
	"time"

	"kserver/cluster/metadata"
)

// TestControlledStop: when a leader shuts down, clients write to the new leaders at once, even if a
// new leader is the last to learn of its election. No client or follower backs off because its request
// came too early.
func TestControlledStop(t *testing.T) {
	t.Parallel()
	const late, most = 6 * time.Millisecond, 18 * time.Millisecond
	for seed := range variants(8) {
		w := newWorld(Config{Seed: seed})
		w.pace = 2 * time.Millisecond
		w.begin(plainShape(3))
		w.net.SetDelay(50*time.Microsecond, 200*time.Microsecond)
		for i := range int32(partitions) {
			w.produce(partition{topicName, i}, true)
			w.produce(partition{topicName, i}, true)
		}
		written := func() bool { return w.checks.logNamed(partition{topicName, 0}) != nil }
		if !w.await(30*time.Second, func() bool { return written() && w.whole() }) {
			t.Fatalf("seed %d: not all replicas are in sync", seed)
		}
		w.run(100*time.Millisecond+w.upTo(time.Second), nil)
		topic, _ := w.machines[0].Requests().Image().Topic(topicName)
		leader := w.machines[topic.Partitions[0].Leader-1]
		for _, p := range topic.Partitions {
			if next := successor(p, leader.id); next != leader.id {
				w.net.Slow("raft", next, late)
			}
		}
		leader.leave()
		for i, gap := range w.gaps(300 * time.Millisecond) {
			if gap > most {
				t.Errorf("seed %d: partition %d, led by %d, took no writes for %v when %d stopped", seed, i, topic.Partitions[i].Leader, gap, leader.id)
			}
		}
	}
}

// successor returns the broker that will lead a partition after the broker gone has left.
func successor(p *metadata.Partition, gone int32) int32 {
	if p.Leader != gone {
		return p.Leader
	}
	return p.Replicas[slices.IndexFunc(p.Replicas, func(id int32) bool { return id != gone && slices.Contains(p.ISR, id) })]
}

// gaps advances the clock, and returns each partition's longest time without an acknowledgement.
func (w *world) gaps(d time.Duration) (gaps [partitions]time.Duration) {
	var acked [partitions]int
	var last [partitions]time.Time
	w.run(d, func() bool {
		for i := range gaps {
			n := len(w.history.of(partition{topicName, int32(i)}).acked)
			if last[i].IsZero() || n != acked[i] {
				acked[i], last[i] = n, w.Now()
			}
			gaps[i] = max(gaps[i], w.Now().Sub(last[i]))
		}
		return false
	})
	return gaps
}

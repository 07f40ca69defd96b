package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"kserver/cluster/metadata"
)

// busyCluster returns a healthy cluster that producers write to with acks=all. overrides has keys and values.
func busyCluster(s shape, overrides ...string) *world {
	w := newWorld(Config{Seed: 1})
	for pair := range slices.Chunk(overrides, 2) {
		w.overrides.set(pair[1], pair[0])
	}
	w.pace = 50 * time.Millisecond
	w.begin(s)
	for i := range int32(partitions) {
		w.produce(partition{topicName, i}, true)
		w.consume(partition{topicName, i})
	}
	w.await(30*time.Second, func() bool { return w.checks.logNamed(partition{topicName, 0}) != nil && w.whole() })
	w.run(3*time.Second, nil) // until the balancer has noted its brokers
	return w
}

// TestHungDisk hangs the disk of each broker in turn: leaders, followers and the active controller.
func TestHungDisk(t *testing.T) {
	t.Parallel()
	const hang = 30 * time.Second
	for _, roles := range [][]role{layout(0, 3, 0), layout(1, 0, 3)} {
		for _, single := range []bool{false, true} {
			for i := range variants(3) {
				t.Run(fmt.Sprint(len(roles), " nodes, broker ", i, ", single replicas ", single), func(t *testing.T) {
					s := plainShape(3)
					s.Roles, s.Timeouts = roles, []timeouts{defaultTimeouts}
					w := busyCluster(s)
					if single {
						w.createTopic(newTopic("single", 3, 1))
						w.run(time.Second, nil)
					}
					m := w.withRole(brokerRole)[i]
					w.checks.onlyFault, w.wary = m, true
					m.hangDisk(hang)
					w.watchHungDisk(m)
					w.run(5*time.Second, nil) // for requests that wait on the old leader
					for i, gap := range w.gaps(5 * time.Second) {
						if gap > time.Second {
							t.Errorf("partition %d takes no writes for %v", i, gap)
						}
					}
					if b, _ := w.checks.newest.Broker(m.id); b.Fenced == single || w.controller() == m || w.sharesISR(m.id) {
						t.Errorf("fenced %t, active controller %t, in an ISR with others %t", b.Fenced, w.controller() == m, w.sharesISR(m.id))
					}
					for name, p := range partitionsOf(w.checks.newest) {
						if p.Leader == metadata.NoLeader {
							t.Errorf("%s has no leader", name)
						}
					}
					w.expect("the broker does not come back", w.degraded)
					w.checks.onlyFault = nil
					w.end()
				})
			}
		}
	}
}

// TestSlowDiskKeepsLeading: a disk that stalls repeatedly, each time for less than the timeout, does
// not count as stalled. Only the comparison with its peers may cause a leader change.
func TestSlowDiskKeepsLeading(t *testing.T) {
	t.Parallel()
	s := plainShape(3)
	s.Roles, s.Timeouts = layout(1, 0, 3), []timeouts{defaultTimeouts}
	w := busyCluster(s, "replica.slow.exclusion.enable", "false")
	before := w.checks.newest
	topic, _ := before.Topic(topicName)
	for range 20 {
		w.machine(topic.Partitions[0].Leader).hangDisk(stallTimeout * 3 / 4)
		w.run(stallTimeout*3/4+20*time.Millisecond, nil)
	}
	if changes := differences(before, w.checks.newest); len(changes) > 0 {
		t.Errorf("the metadata has changed: %+v", changes[0])
	}
}

// TestAllDisksHangRepeatedly: the growing backoff before a disk is trusted again must not stop a
// cluster that has no other disks.
func TestAllDisksHangRepeatedly(t *testing.T) {
	t.Parallel()
	const hang = 3 * stallTimeout
	for _, roles := range [][]role{layout(0, 3, 0), layout(1, 0, 3)} {
		s := plainShape(3)
		s.Roles, s.Timeouts, s.MinISR = roles, []timeouts{defaultTimeouts}, 2
		w := busyCluster(s)
		for round := range variants(6) {
			for _, m := range w.withRole(brokerRole) {
				m.hangDisk(hang)
			}
			w.run(hang+3*stallTimeout, nil)
			elections := w.counts.Elections
			for i, gap := range w.gaps(2 * time.Second) {
				if gap > time.Second {
					t.Errorf("%d nodes, hang %d: partition %d takes no writes for %v", len(roles), round, i, gap)
				}
			}
			if n := w.counts.Elections - elections; n > 0 {
				t.Errorf("%d nodes, hang %d: %d elections although all disks work", len(roles), round, n)
			}
			w.expect("the brokers do not come back", w.degraded)
		}
		w.end()
	}
}

// TestHungDiskOfADedicatedController: the other voters replace it long before it finds out that its disk hangs. The brokers
// must follow in time.
func TestHungDiskOfADedicatedController(t *testing.T) {
	t.Parallel()
	s := plainShape(3)
	s.Roles, s.Timeouts = layout(3, 0, 3), []timeouts{defaultTimeouts}
	w := busyCluster(s)
	m := w.controller()
	w.checks.onlyFault = m
	m.hangDisk(30 * time.Second)
	w.operator.order(createTopics(newTopic("blocks", 1, 1))) // the quorum now waits for the disk
	w.run(10*time.Second, nil)
	if c := w.controller(); c == nil || c == m {
		t.Error("no other controller has taken over")
	}
}

package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kserver/cluster/metadata"
)

// TestBalancerGrowsAndHeals: with dedicated controllers and ACLs, and under load, three brokers grow to five,
// and the cluster then replaces one.
func TestBalancerGrowsAndHeals(t *testing.T) {
	t.Parallel()
	r := simulate(Config{}, func(w *world) {
		s := plainShape(3)
		s.Roles, s.Balances, s.Authorizer = layout(1, 0, 3), true, true
		w.begin(s)
		w.createTopic(newTopic(topicName, 20, 3))
		w.produce(partition{topicName, 0}, true)
		w.consume(partition{topicName, 0})
		expectEach := func(replicas, leaders int) {
			w.expectBalance()
			w.run(8*time.Second, nil)
			has, leads := map[int32]int{}, map[int32]int{}
			for _, p := range partitionsOf(w.checks.newest) {
				for _, id := range p.Replicas {
					has[id]++
				}
				leads[p.Leader]++
			}
			for _, m := range w.withRole(brokerRole) {
				if has[m.id] != replicas || leads[m.id] != leaders {
					w.failf("replicas %v, leaders %v, want %d and %d", has, leads, replicas, leaders)
				}
			}
		}
		w.startNodes([]role{brokerRole, brokerRole})
		expectEach(12, 4)
		lost := w.machine(2)
		lost.retired = true
		lost.die(true)
		w.expect("the broker is not replaced", func() string {
			if w.holdsReplicas(lost) {
				return w.assignments()
			}
			return ""
		})
		expectEach(15, 5)
		w.healing = true
		w.expect("clients do not finish", w.waitingClients)
	})
	if r.Err != nil || r.Acked == 0 || r.Losses > 0 {
		t.Errorf("%+v", r)
	}
}

// TestMoveKeepsPartitionWritable: a partition with fewer replicas than min.insync.replicas accepts acks=all
// while its new replica is not in sync, and does not count as under-replicated. The status shows
// the sizes that the brokers have reported.
func TestMoveKeepsPartitionWritable(t *testing.T) {
	t.Parallel()
	r := simulate(Config{}, func(w *world) {
		s, name := plainShape(2), partition{topicName, 0}
		s.Roles = layout(1, 0, 2)
		w.begin(s)
		w.createTopic(newTopic(topicName, 1, 1))
		from := w.checks.logNamed(name).state.Leader
		to := 5 - from
		w.net.Cut(to, from)
		req := newReassignment()
		reassign(req, name, []int32{to})
		w.call(from, clientPort, req)
		w.run(time.Second, nil)
		w.produce(name, true)
		w.run(7*time.Second, nil)
		counts := w.machine(from).Requests().Replicas.Counts()
		if p := w.checks.logNamed(name).state; !p.Reassigning() || w.counts.Acked == 0 || counts.UnderReplicated+counts.UnderMinISR > 0 {
			t.Errorf("%d records are acknowledged in the state %+v: %+v", w.counts.Acked, *p, counts)
		}
		if moves := w.status().Moves; moves.Total != 1 || moves.Items[0].TotalBytes == 0 || moves.Items[0].CopiedBytes > 0 {
			t.Errorf("the status has the moves %+v", moves)
		}
		w.heal()
		w.healing = true
		w.expect("the move does not complete", w.unequalReplicas)
	})
	if r.Err != nil {
		t.Error(r.Err)
	}
}

// TestLeaderMovesKeepAcksOne: with lagging followers, leaders move into their preferred rack, and then spread over two racks.
func TestLeaderMovesKeepAcksOne(t *testing.T) {
	t.Parallel()
	r := simulate(Config{}, func(w *world) {
		s := plainShape(3)
		s.Roles, s.Balances, s.Racks = layout(1, 0, 3), true, 3
		w.begin(s)
		w.createTopic(newTopic(topicName, 6, 3))
		w.produce(partition{topicName, partitions}, true)
		w.keepsAcksOne(func() {
			w.delayFetches(50 * time.Millisecond)
			for _, want := range []struct{ racks, leaders string }{{"rack0", "map[3:6]"}, {"rack1,rack2", "map[2:3 4:3]"}} {
				w.operator.order(alterTopic(topicName, metadata.LeaderRacksKey, want.racks))
				w.expect("the leaders do not move", func() string {
					leaders := map[int32]int{}
					for _, p := range partitionsOf(w.checks.newest) {
						leaders[p.Leader]++
					}
					return strings.TrimPrefix(fmt.Sprint(leaders), want.leaders)
				})
			}
			w.heal()
		})
		w.healing = true
		w.expect("clients do not finish", w.waitingClients)
	})
	if r.Err != nil || r.Acked == 0 || r.Losses > 0 {
		t.Errorf("%+v", r)
	}
}

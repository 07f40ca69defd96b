package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

const (
	// verdictTime is how long a cluster may take to act on a slow node.
	verdictTime = 10 * time.Second
	probation   = 3 * stallTimeout
)

var slowdowns = map[string]func(m *machine, d time.Duration){
	slowDisk: func(m *machine, d time.Duration) { m.slowDownDisk(50*time.Millisecond, d) },
	slowLink: func(m *machine, d time.Duration) { m.slowDownLink(50*time.Millisecond, d) },
}

// leadsWithOthers reports whether a broker leads a partition whose ISR has another member.
func (w *world) leadsWithOthers(id int32) bool {
	for _, p := range partitionsOf(w.checks.newest) {
		if p.Leader == id && len(p.ISR) > 1 {
			return true
		}
	}
	return false
}

// acksIn returns how many records the producers of busyCluster get acknowledged in d.
func (w *world) acksIn(d time.Duration) int {
	before := w.counts.Acked
	w.run(d, nil)
	return w.counts.Acked - before
}

// TestSlowNode slows each broker in turn: leaders, followers and the active controller.
func TestSlowNode(t *testing.T) {
	t.Parallel()
	for name, slowDown := range slowdowns {
		for i := range variants(3) {
			t.Run(fmt.Sprint(name, " of broker ", i), func(t *testing.T) {
				s := plainShape(3)
				s.Timeouts = []timeouts{defaultTimeouts}
				w := busyCluster(s)
				m, healthy := w.machines[i], w.acksIn(5*time.Second)
				slowDown(m, 30*time.Second)
				w.run(verdictTime, nil)
				if w.sharesISR(m.id) || !m.Requests().Replicas.IsSlow() {
					t.Fatalf("in an ISR with others %t, knows that it is slow %t", w.sharesISR(m.id), m.Requests().Replicas.IsSlow())
				}
				if acks := w.acksIn(5 * time.Second); acks < healthy*8/10 {
					t.Errorf("%d records are acknowledged, and %d without a slow node", acks, healthy)
				}
				out := w.checks.newest
				w.run(m.stalled.Sub(w.Now())+probation-2*time.Second, nil)
				if changes := differences(out, w.checks.newest); len(changes) > 0 {
					t.Errorf("the metadata changes before the probation has ended: %+v", changes[0])
				}
				if !w.await(6*time.Second, w.whole) {
					t.Errorf("after the probation: %s", w.degraded())
				}
				slowDown(m, 15*time.Second)
				w.watchSlowNode(m)
				w.end()
			})
		}
	}
}

// TestSlowNodeStaysWhereItIsNeeded: it only gives up leadership.
func TestSlowNodeStaysWhereItIsNeeded(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ replicas, minISR int }{{3, 3}, {2, 1}} {
		s := plainShape(3)
		s.Replicas, s.MinISR = c.replicas, c.minISR
		w := busyCluster(s)
		topic, _ := w.checks.newest.Topic(topicName)
		m := w.machine(topic.Partitions[0].Leader)
		slowdowns[slowDisk](m, verdictTime)
		w.watchSlowNode(m)
		if w.leadsWithOthers(m.id) || w.degraded() != "" {
			t.Errorf("%+v: leads %t; %s", c, w.leadsWithOthers(m.id), w.degraded())
		}
	}
}

// TestSlowNodeStandsIn: when another broker fails, the slow one returns at once, and leaves when the other is back.
// The failed broker is the active controller, whose successor must know of the slow one.
func TestSlowNodeStandsIn(t *testing.T) {
	t.Parallel()
	s := plainShape(3)
	s.Timeouts = []timeouts{defaultTimeouts}
	w := busyCluster(s)
	failed := w.controller()
	m := w.machine(failed.id%3 + 1)
	slowdowns[slowDisk](m, time.Minute)
	w.run(verdictTime, nil)
	failed.die(false)
	for range 40 {
		if w.run(pollPause, nil); !m.Requests().Replicas.IsSlow() {
			t.Fatal("the new controller has forgotten the slow broker")
		}
	}
	if gaps := w.gaps(2 * time.Second); slices.Max(gaps[:]) > time.Second {
		t.Errorf("the partitions take no writes for %v", gaps)
	}
	failed.start()
	if !w.await(verdictTime, func() bool { return !w.sharesISR(m.id) }) {
		t.Error("the slow broker stays in an ISR that no longer needs it")
	}
}

func TestNothingHappensUnlessAMinorityIsSlow(t *testing.T) {
	t.Parallel()
	for name, slowDown := range slowdowns {
		for _, n := range []int{2, 3} {
			w := busyCluster(plainShape(3))
			before := w.checks.newest
			for _, m := range w.machines[:n] {
				slowDown(m, 2*verdictTime)
			}
			w.watchSlowNode(w.machines[:n]...)
			if changes := differences(before, w.checks.newest); len(changes) > 0 {
				t.Errorf("%s on %d of 3 nodes: the metadata has changed: %+v", name, n, changes[0])
			}
		}
	}
}

func TestSlowExclusionCanBeSwitchedOff(t *testing.T) {
	t.Parallel()
	w := busyCluster(plainShape(3), "replica.slow.exclusion.enable", "false")
	before := w.checks.newest
	slowdowns[slowDisk](w.machines[0], time.Minute)
	w.run(2*verdictTime, nil)
	if changes := differences(before, w.checks.newest); len(changes) > 0 {
		t.Errorf("the metadata has changed: %+v", changes[0])
	}
}

// TestSaturatedDisksKeepTheController: all syncs take long, and those of the active controller longest. No voter would do better.
func TestSaturatedDisksKeepTheController(t *testing.T) {
	t.Parallel()
	s := plainShape(3)
	s.Timeouts = []timeouts{defaultTimeouts}
	w := busyCluster(s, "log.dir.stall.timeout.ms", "10000")
	for _, m := range w.machines {
		m.slowDownDisk(500*time.Millisecond, 30*time.Second)
	}
	w.controller().slowDownDisk(1500*time.Millisecond, 30*time.Second)
	for i := range 5 {
		w.AfterFunc(time.Duration(i+1)*5*time.Second, func() { w.operator.order(createTopics(newTopic(fmt.Sprint("new", i), 1, 1))) })
	}
	w.watchSlowNode(w.machines...)
	if _, ok := w.checks.newest.Topic("new0"); !ok {
		t.Error("the metadata has not changed")
	}
}

// followerOfAll returns a broker that leads no partition.
func (w *world) followerOfAll() *machine {
	brokers := w.withRole(brokerRole)
	return brokers[slices.IndexFunc(brokers, func(m *machine) bool { return !w.leadsWithOthers(m.id) })]
}

// TestSlowNodeReturnsUnderLightLoad: all followers fetch while they sync. The wait for the next record is no delay of a link.
func TestSlowNodeReturnsUnderLightLoad(t *testing.T) {
	t.Parallel()
	for name, slowDown := range slowdowns {
		w := busyCluster(plainShape(3))
		w.pace = 300 * time.Millisecond
		m := w.followerOfAll()
		normal := func() {
			for _, m := range w.machines {
				m.slowDownDisk(5*time.Millisecond, time.Hour)
			}
		}
		normal()
		slowDown(m, verdictTime)
		if w.run(verdictTime, nil); w.sharesISR(m.id) {
			t.Fatalf("%s: it is not noticed", name)
		}
		if normal(); !w.await(2*probation, func() bool { return w.sharesISR(m.id) }) {
			t.Errorf("%s: %q", name, w.status().Health.Problems)
		}
	}
}

// TestSlowNodeKeepsItsRackInTheISR: the loss of the other rack must not take the partitions offline.
func TestSlowNodeKeepsItsRackInTheISR(t *testing.T) {
	t.Parallel()
	for id, stays := range map[int32]bool{2: false, 3: true} { // brokers 2 and 4 share a rack
		s := plainShape(3)
		s.Roles, s.Racks, s.MinISR = layout(1, 0, 3), 2, 1
		w := busyCluster(s)
		slowdowns[slowDisk](w.machine(id), time.Minute)
		if w.run(verdictTime, nil); w.sharesISR(id) != stays || w.leadsWithOthers(id) {
			t.Errorf("broker %d: in an ISR %t, leads %t", id, w.sharesISR(id), w.leadsWithOthers(id))
		}
	}
}

// TestSlowNodeJoinsForARepair: a repair needs all other replicas in sync. Afterwards the slow one leaves again.
func TestSlowNodeJoinsForARepair(t *testing.T) {
	t.Parallel()
	w := busyCluster(plainShape(3))
	m := w.followerOfAll()
	slowdowns[slowDisk](m, time.Hour)
	w.run(verdictTime, nil)
	topic, _ := w.checks.newest.Topic(topicName)
	w.flipped = true
	w.machine(topic.Partitions[0].Leader).flipRecord(partition{topicName, 0}, -1)
	damaged := func() bool { return len(w.checks.newest.DamagedReplicas()) > 0 }
	if !w.await(time.Minute, damaged) || !w.await(time.Minute, func() bool { return !damaged() && !w.sharesISR(m.id) }) {
		t.Errorf("damaged %t, the slow broker is in an ISR %t", damaged(), w.sharesISR(m.id))
	}
}

// TestSlowNodeLetsAReassignmentFinish: the replicas that leave must not count toward min.insync.replicas.
func TestSlowNodeLetsAReassignmentFinish(t *testing.T) {
	t.Parallel()
	s := plainShape(5)
	s.MinISR = 3
	w := busyCluster(s)
	replicas := func() []int32 { topic, _ := w.checks.newest.Topic(topicName); return topic.Partitions[0].Replicas }
	slow := replicas()[2]
	slowdowns[slowDisk](w.machine(slow), time.Hour)
	w.run(verdictTime, nil)
	target := append(slices.DeleteFunc([]int32{1, 2, 3, 4, 5}, func(id int32) bool { return slices.Contains(replicas(), id) }), slow)
	w.reassignTo(partition{topicName, 0}, target)
	if !w.await(time.Minute, func() bool { return slices.Equal(replicas(), target) }) {
		t.Errorf("the replicas are %v, not %v", replicas(), target)
	}
}

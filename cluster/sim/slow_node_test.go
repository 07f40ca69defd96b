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
		for i := range sweep(3) {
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

package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine/vfs"
	"kserver/internal/idset"
	"kserver/protocol"
)

// The incidents of rule 3 in cluster/LEADERSHIP.md. The checks of every history make sure that no leader lacks committed records.

// runOutage is runStory for a topic with the given number of replicas and min.insync.replicas.
func runOutage(t *testing.T, roles []role, replicas, minISR int, unsynced bool, story func(w *world, leader, follower *machine)) {
	t.Helper()
	for seed := range variants(4) {
		r := simulate(Config{Seed: seed}, func(w *world) {
			s := plainShape(3)
			s.Roles, s.Replicas, s.MinISR, s.Timeouts = roles, replicas, minISR, []timeouts{defaultTimeouts}
			if unsynced {
				s.Unsynced = 1
			}
			w.begin(s)
			w.createTopic(newTopic(topicName, partitions, replicas))
			w.produce(watched, true)
			w.run(time.Second+w.upTo(time.Second), nil)
			p := w.watchedState()
			story(w, w.machine(p.Leader), w.machine(idset.Without(p.Replicas, p.Leader)[0]))
		})
		if r.Err != nil {
			t.Errorf("%v, min ISR %d, unsynced %t: %v", roles, minISR, unsynced, r.Err)
		}
	}
}

var twoBrokers = layout(1, 0, 2)

func (w *world) expectLeader(id int32) {
	if p := w.watchedState(); p.Leader != id {
		w.failf("the leader is not %d: %+v", id, p)
	}
}

func (w *world) expectWrites() {
	if w.acksIn(2*metadata.KafkaSession) == 0 {
		w.failf("the partition takes no writes: %+v", w.watchedState())
	}
}

func TestSoleLeaderReturnsFromCrashes(t *testing.T) {
	t.Parallel()
	for _, unsynced := range []bool{false, true} {
		runOutage(t, twoBrokers, 2, 1, unsynced, func(w *world, a, b *machine) {
			w.produce(partition{topicName, 1}, true) // a log without records need not survive a power failure
			w.stopInTurn(b)
			for _, crashing := range [][]*machine{{a}, {w.controller(), a}} {
				for _, m := range crashing {
					m.die(!unsynced)
				}
				w.startInTurn(crashing...)
				w.expectWrites()
			}
			if n := w.controller().Requests().Controller.Metrics().UncleanElections.Load(); unsynced != (n > 0) {
				w.failf("%d elections count as unclean", n)
			}
		})
	}
}

// The first broker to return leaves an ISR that could commit without it, so it is no candidate. With write caching, empty logs
// prove nothing.
func TestEmptyPartitionReturnsInTurn(t *testing.T) {
	t.Parallel()
	for cachedBy, settings := range map[string][]string{"nobody": nil, "the topic": {"write.caching", "true"}, "the brokers": nil} {
		runOutage(t, layout(1, 0, 3), 3, 2, cachedBy == "the brokers", func(w *world, a, b *machine) {
			w.createTopic(newTopic("empty", 1, 3, settings...))
			w.run(100*time.Millisecond, nil)
			controller, brokers := w.controller(), []*machine{a, b, w.thirdBroker(a, b)}
			for _, m := range append(brokers, controller) {
				m.die(true)
			}
			controller.start()
			w.startInTurn(brokers...)
			w.run(2*metadata.KafkaSession, nil)
			if p := w.checks.logNamed(partition{"empty", 0}).state; p.Leader == metadata.NoLeader {
				w.failf("the partition has no leader: %+v", p)
			}
			if n := w.controller().Requests().Controller.Metrics().UncleanElections.Load(); (n == 0) != (cachedBy == "nobody") {
				w.failf("cached by %s: %d elections count as unclean", cachedBy, n)
			}
		})
	}
}

func TestRecordsWithAcksOneOutliveACrashOfTheSoleLeader(t *testing.T) {
	t.Parallel()
	for _, noteLost := range []bool{false, true} {
		runOutage(t, twoBrokers, 2, 2, false, func(w *world, a, b *machine) {
			w.keepsAcksOne(func() {
				w.stopInTurn(b)
				a.die(true)
				if noteLost { // only the comparison helps
					w.must(a.disk.Remove("/data/kserver-sole-leaders"))
					w.startInTurn(a)
					w.expectLeader(metadata.NoLeader)
				} else {
					w.startInTurn(a)
					w.expectLeader(a.id)
				}
				w.startInTurn(b)
			})
		})
	}
}

func TestOldCopyOfASoleLeaderWaits(t *testing.T) {
	t.Parallel()
	for name, copyDisk := range map[string]func(w *world, a, b *machine) *vfs.Mem{
		"from before its note": func(_ *world, a, _ *machine) *vfs.Mem { return a.disk.Kill() },
		"with an earlier note": func(w *world, a, b *machine) *vfs.Mem {
			w.stopInTurn(b)
			defer w.startInTurn(b)
			return a.disk.Kill()
		},
		"older than its note": func(w *world, a, _ *machine) *vfs.Mem {
			old := a.disk.Kill()
			a.afterStop = func() {
				note, err := vfs.ReadFile(a.disk, "/data/kserver-sole-leaders", 1<<20)
				w.must(errors.Join(err, vfs.WriteFile(old, "/data/kserver-sole-leaders", note)))
			}
			return old
		},
	} {
		t.Run(name, func(t *testing.T) {
			runOutage(t, twoBrokers, 2, 2, false, func(w *world, a, b *machine) {
				old := copyDisk(w, a, b)
				w.expectWrites()
				w.stopInTurn(b)
				a.die(false)
				w.run(3*time.Second, nil)
				a.disk, a.shown = old, -1
				w.startInTurn(a)
				w.expectLeader(metadata.NoLeader)
				want := fmt.Sprintf("cannot prove that they have all records of those that are down): start broker %d,", b.id)
				problems := w.statusIn(w.call(a.id, clientPort, &protocol.DescribeStatusRequest{})).Health.Problems
				if !strings.Contains(fmt.Sprint(problems), want) {
					w.failf("health says %q", problems)
				}
				w.startInTurn(b)
				w.expectWrites()
			})
		})
	}
}

func TestAnyTwoBrokersEndABlackout(t *testing.T) {
	t.Parallel()
	for _, roles := range [][]role{threeCombined, dedicated} {
		for absent := range 3 {
			runOutage(t, roles, 3, 1, false, func(w *world, _, _ *machine) {
				if warnings := w.status().Health.Warnings; !strings.Contains(fmt.Sprint(warnings), "min.insync.replicas=1") {
					w.failf("health warns of %q", warnings)
				}
				brokers := w.withRole(brokerRole)
				for _, m := range brokers {
					m.die(true)
				}
				w.run(time.Second, nil)
				w.startInTurn(slices.Delete(brokers, absent, absent+1)...)
				w.expectWrites()
			})
		}
	}
}

func TestCrashedLeaderStartsJustAfterItsFollower(t *testing.T) {
	t.Parallel()
	runOutage(t, twoBrokers, 2, 2, false, func(w *world, a, b *machine) {
		w.keepsAcksOne(func() {
			w.stopInTurn(b)
			a.die(true)
			w.run(2*metadata.KafkaSession, nil)
			b.start()
			w.run(time.Second, nil)
			w.startInTurn(a)
		})
	})
}

func TestNoteIsWrittenAgain(t *testing.T) {
	t.Parallel()
	runOutage(t, twoBrokers, 2, 1, false, func(w *world, a, b *machine) {
		a.fault.AddRule(vfs.Rule{Op: vfs.OpWrite, Glob: "kserver-sole-leaders*", Err: syscall.ENOSPC})
		w.stopInTurn(b)
		if _, err := a.disk.Stat("/data/kserver-sole-leaders"); err == nil {
			w.failf("the write has not failed")
		}
		a.fault.ClearRules()
		w.expectWrites()
		a.die(true)
		w.startInTurn(a)
		w.expectWrites()
	})
}

// TestShutdownWaitsForASilentFollower: it may return, and would then be elected without the last records.
func TestShutdownWaitsForASilentFollower(t *testing.T) {
	t.Parallel()
	runOutage(t, twoBrokers, 2, 1, false, func(w *world, a, b *machine) {
		w.keepsAcksOne(func() {
			w.run(time.Second, nil)
			b.freeze(16 * time.Second)
			w.run(time.Second, nil)
			w.controller().freeze(15 * time.Second)
			w.stopInTurn(a)
			w.run(30*time.Second, nil)
			w.startInTurn(a)
		})
	})
}

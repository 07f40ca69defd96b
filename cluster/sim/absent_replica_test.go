package sim

import (
	"errors"
	"slices"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine/vfs"
)

// These incidents are about the replicas that a comparison of the logs need not wait for.

func (w *world) thirdBroker(a, b *machine) *machine {
	return slices.DeleteFunc(w.brokersExcept(a), func(m *machine) bool { return m == b })[0]
}

func TestComparisonSkipsAReplicaThatIsBehind(t *testing.T) {
	t.Parallel()
	for _, roles := range [][]role{threeCombined, dedicated} {
		for _, betweenKills := range []time.Duration{0, 2 * metadata.KafkaSession} {
			runOutage(t, roles, 3, 2, true, func(w *world, a, b *machine) {
				w.stopInTurn(w.thirdBroker(a, b))
				for range 2 {
					b.die(false)
					w.run(betweenKills, nil)
					a.die(false)
					w.startInTurn(b, a)
					w.expectWrites()
				}
			})
		}
	}
}

func TestComparisonWaitsForAReplicaThatMayHaveMore(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]func(w *world, c *machine, copyDisks func()){
		"copies from before it stopped": func(w *world, c *machine, copyDisks func()) {
			copyDisks()
			w.expectWrites()
			w.stopInTurn(c)
		},
		"copies from an earlier stop": func(w *world, c *machine, copyDisks func()) {
			w.stopInTurn(c)
			copyDisks()
			w.startInTurn(c)
			w.stopInTurn(c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runOutage(t, dedicated, 3, 2, true, func(w *world, a, b *machine) {
				c := w.thirdBroker(a, b)
				var oldA, oldB *vfs.Mem
				story(w, c, func() { oldA, oldB = a.disk.Kill(), b.disk.Kill() })
				a.die(false)
				b.die(false)
				a.disk, a.shown, b.disk, b.shown = oldA, -1, oldB, -1
				w.startInTurn(b, a)
				w.run(2*metadata.KafkaSession, nil)
				w.expectLeader(metadata.NoLeader)
				w.startInTurn(c)
				w.expectLeader(c.id)
			})
		})
	}
}

// TestNoteNeedsItsRecords: the note is on disk, but the log has lost records that the stopped replica has.
func TestNoteNeedsItsRecords(t *testing.T) {
	t.Parallel()
	runOutage(t, dedicated, 3, 2, true, func(w *world, a, b *machine) {
		oldA, oldB := a.disk.Kill(), b.disk.Kill()
		w.expectWrites()
		w.stopInTurn(w.thirdBroker(a, b))
		a.die(false)
		b.die(false)
		note, err := vfs.ReadFile(a.disk, "/data/kserver-sole-leaders", 1<<20)
		w.must(errors.Join(err, vfs.WriteFile(oldA, "/data/kserver-sole-leaders", note)))
		a.disk, a.shown, b.disk, b.shown = oldA, -1, oldB, -1
		w.startInTurn(b, a)
		w.run(2*metadata.KafkaSession, nil)
		w.expectLeader(metadata.NoLeader)
	})
}

func TestSoleLeaderDiesAsItIsElected(t *testing.T) {
	t.Parallel()
	for _, unsynced := range []bool{false, true} {
		runOutage(t, twoBrokers, 2, 1, unsynced, func(w *world, a, b *machine) {
			w.stopInTurn(b)
			a.die(!unsynced)
			for range 2 {
				w.runUntil("it is fenced", func() bool { return w.watchedState().Leader == metadata.NoLeader })
				a.start()
				w.runUntil("it is elected", func() bool { return w.watchedState().Leader == a.id })
				a.die(!unsynced)
			}
			w.startInTurn(a)
			w.expectWrites()
			topic, _ := w.checks.newest.Topic(topicName)
			if p := topic.Partitions[1]; p.Leader != a.id {
				w.failf("the partition without records has no leader: %+v", p)
			}
		})
	}
}

// TestComparisonWaitsForAFencedFollower: it reaches no controller, and so counts as down, but it still fetches.
func TestComparisonWaitsForAFencedFollower(t *testing.T) {
	t.Parallel()
	for _, newLeader := range []bool{false, true} {
		runOutage(t, dedicated, 3, 2, true, func(w *world, a, b *machine) {
			c := w.thirdBroker(a, b)
			if newLeader { // the note of the first leader knows of no fetch
				w.net.Isolate(c.id)
				w.run(2*metadata.KafkaSession, nil)
				w.stopInTurn(a)
				w.startInTurn(a)
				w.runUntil("the preferred replica leads", func() bool { return w.watchedState().Leader == a.id })
				w.heal()
				current := func(r *checkedReplica) bool {
					return r.name == watched && r.state.LeaderEpoch == w.watchedState().LeaderEpoch
				}
				w.runUntil("the follower knows its leader", func() bool { return slices.ContainsFunc(c.checked.replicas, current) })
			}
			for _, m := range w.withRole(controllerRole) {
				w.net.Cut(c.id, m.id)
				w.net.Cut(m.id, c.id)
			}
			w.run(2*metadata.KafkaSession, nil)
			w.must(a.disk.SyncAll(dataDir))
			w.expectWrites()
			a.die(true)
			b.die(true)
			w.startInTurn(b, a)
			w.run(2*metadata.KafkaSession, nil)
			w.expectLeader(metadata.NoLeader)
			w.heal()
			w.run(2*metadata.KafkaSession, nil)
			w.expectWrites()
		})
	}
}

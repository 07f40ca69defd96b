package sim

import (
	"slices"
	"testing"
	"time"

	"kserver/engine/vfs"
)

// TestLostQuorum: two of three disks are destroyed under load, and the operator follows
// docs/cluster/recover.md while the survivor loses power during the recovery. The survivor was in sync,
// so no acknowledged record, commit or transaction may be lost, and all clients must go on.
func TestLostQuorum(t *testing.T) {
	t.Parallel()
	for seed := range variants(12) {
		r := simulate(Config{Seed: seed}, func(w *world) {
			w.begin(plainShape(3))
			w.dynamicQuorum = seed%2 == 1
			for i := range int32(partitions) {
				w.produce(partition{topicName, i}, true)
				w.consume(partition{topicName, i})
				w.transact(txnTopic, false)
				w.readCommitted(partition{txnTopic, i})
				w.join()
			}
			w.commit()
			w.run(3*time.Second+w.upTo(time.Second), nil)
			survivor := w.machine(int32(seed%3) + 1)
			w.expect("the survivor is not in sync", w.degraded)
			w.await(time.Second, func() bool { return survivor.shown == w.checks.newest.Version })
			lost := slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return m == survivor })
			for _, m := range lost {
				m.die(true)
				m.disk, m.shown, m.owes = vfs.NewMem(), -1, w.checks.newest.Version
				if seed%4 < 2 { // the machine is back before the recovery
					m.start()
				}
			}
			w.run(w.upTo(2*time.Second), nil)
			survivor.die(true)
			for _, writes := range []int{w.rand.IntN(5), -1} {
				if plan := survivor.recoverQuorum(writes); len(plan.AtRisk) > 0 {
					w.failf("the recovery puts partitions at risk: %+v", plan)
				}
			}
			survivor.start()
			for _, m := range lost {
				if !m.up() {
					m.start()
				}
				w.operate("add a voter", func() bool { return w.addVoter(m) })
				w.expect("the quorum does not grow", w.unfinished)
			}
			acked := w.counts.Acked
			if w.run(3*time.Second, nil); !w.await(30*time.Second, func() bool { return w.counts.Acked > acked }) {
				w.failf("producers do not go on")
			}
			w.end()
		})
		if r.Err != nil || r.Losses > 0 || r.Transactions == 0 || r.Commits == 0 {
			t.Errorf("%v, %+v", r.Err, r.Counts)
		}
	}
}

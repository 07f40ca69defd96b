//go:build e2e

package sim

import (
	"slices"
	"testing"
	"time"

	"kserver/cluster/tier/bucket"
	"kserver/engine/objstore/objstoretest"
)

// A restart is neither a clone, nor a loss of cached records, nor a difference between the brokers. In a new cluster, the bucket
// does not know all brokers yet.
func TestCleanRestartRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	cached := partition{"cached", 0}
	for _, roles := range [][]role{oneNode, threeCombined, layout(1, 0, 3)} {
		for seed, age := range []time.Duration{0, 300 * time.Millisecond, 15 * time.Second} {
			for _, atOnce := range []int{1, len(roles)} {
				runOrdinary(t, uint64(seed), roles, func(w *world) {
					w.createTopic(newTopic(cached.topic, 2, -1, "write.caching", "true"))
					w.run(age, nil)
					w.expectWrite(cached)
					for nodes := range slices.Chunk(w.machines, atOnce) {
						w.stopCleanly(nodes...)
						w.startAll(nodes...)
					}
					puts := w.store.Calls(objstoretest.Put)
					w.expectCalm(bucket.Silence + 2*bucket.HeartbeatInterval)
					w.expectWrite(cached)
					if w.store.Calls(objstoretest.Put) == puts {
						w.failf("no broker has written to the store")
					}
				})
			}
		}
	}
}

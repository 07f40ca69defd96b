package sim

import (
	"testing"
	"time"
)

// TestSoleBrokerAfterLoss: a single node that may have lost records leads in a new epoch, so that
// consumers can detect the truncation (KIP-320). One that syncs every record keeps its epoch.
func TestSoleBrokerAfterLoss(t *testing.T) {
	for _, unsynced := range []float64{0, 1} {
		r := simulate(Config{}, func(w *world) {
			s, name := plainShape(1), partition{topicName, 0}
			s.Replicas, s.MinISR, s.Unsynced = 1, 1, unsynced
			w.begin(s)
			w.produce(name, true)
			w.run(time.Second, nil)
			w.machine(1).crash(true)
			w.expect("the node does not start", w.unrecovered)
			if epoch := w.checks.logNamed(name).state.LeaderEpoch; (epoch > 0) != (unsynced > 0) {
				t.Errorf("unsynced %v: leader epoch %d", unsynced, epoch)
			}
		})
		if r.Err != nil {
			t.Error(r.Err)
		}
	}
}

package sim

import (
	"testing"
	"time"

	"kserver/cluster/metadata"
)

// TestStartWithoutQuorumKeepsTheCleanShutdown: however that run ends, two of the three nodes then serve.
func TestStartWithoutQuorumKeepsTheCleanShutdown(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(m *machine){
		"stop":       func(m *machine) { m.w.stopInTurn(m) },
		"kill":       func(m *machine) { m.die(false) },
		"power loss": func(m *machine) { m.die(true) },
	} {
		t.Run(name, func(t *testing.T) {
			runStory(t, threeCombined, func(w *world, _ *machine) {
				w.stopInTurn(w.machines...)
				for range 2 {
					w.startInTurn(w.machine(2))
					end(w.machine(2))
				}
				w.startInTurn(w.machine(1), w.machine(2))
				if w.run(metadata.KafkaSession, nil); w.acksIn(5*time.Second) == 0 {
					w.failf("the partition takes no writes: %+v", w.watchedState())
				}
			})
		})
	}
}

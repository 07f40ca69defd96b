package sim

import (
	"cmp"
	"testing"

	"kserver/internal/testkit/sweep"
)

func linkedHistory(seed uint64) Config { return Config{Seed: seed, Faults: *wrong, Linked: true} }

// TestLinks simulates histories of two clusters and a link. Eight seeds have a crash at each step of a promotion and of a failover.
func TestLinks(t *testing.T) {
	count := cmp.Or(*seeds, sweep.Pick[uint64](8, linkPlans))
	sum := histories(t, count, linkedHistory)
	if count < 4*linkPlans {
		return
	}
	wanted := []string{"failback", "forwarding", "second copy", "promotion without a node"}
	for _, state := range mirrorStates {
		wanted = append(wanted, "crash while "+string(state))
	}
	for _, f := range linkFaults {
		wanted = append(wanted, f.name)
	}
	for _, name := range wanted {
		if sum.Faults[name] == 0 {
			t.Errorf("no history has the event %q", name)
		}
	}
}

// TestSameLinkedSeed is TestSameSeed for the histories with a link.
func TestSameLinkedSeed(t *testing.T) {
	t.Parallel()
	for seed := range variants(4) {
		if first, again := Run(linkedHistory(seed)), Run(linkedHistory(seed)); first.Trace != again.Trace {
			t.Errorf("seed %d: two runs differ: %+v, %+v", seed, first, again)
		}
	}
}

package sim

import (
	"cmp"
	"fmt"
	"os"
	"testing"

	"kserver/internal/testkit/sweep"
)

// TestLinks simulates histories of two clusters and a link. With -sim.seeds 1 it prints the log.
func TestLinks(t *testing.T) {
	count := cmp.Or(*seeds, sweep.Pick[uint64](4, linkPlans))
	for seed := *first; seed < *first+count; seed++ {
		cfg := Config{Seed: seed, Faults: *wrong, Linked: true}
		if count == 1 {
			cfg.Log = os.Stderr
		}
		r := Run(cfg)
		fmt.Println(seed, r.Time, r.Events)
		if r.Err != nil {
			t.Error(r.Err)
		}
	}
}

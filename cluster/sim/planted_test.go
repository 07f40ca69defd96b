package sim

import (
	"cmp"
	"flag"
	"testing"

	"kserver/internal/invariants"
	"kserver/internal/planted"
)

var (
	bug     = flag.Int("sim.bug", 0, "plant this bug only")
	catchBy = flag.Uint64("sim.catch", 1000, "the seeds that have to find each planted bug")
)

// likelySeeds is where the search begins for the bugs that few histories show. If the histories change, it just takes longer.
var likelySeeds = map[planted.Bug]uint64{planted.LatestTooEarly: 78, planted.LateFollower: 318, planted.RoundsUnordered: 167}

// TestPlanted: the simulation detects each deliberately planted bug.
func TestPlanted(t *testing.T) {
	if !invariants.Enabled {
		t.Skip("needs -tags invariants")
	}
	defer planted.Plant(planted.None)
	for b := planted.None + 1; b < planted.FirstStorage; b++ {
		if *bug > 0 && b != planted.Bug(*bug) {
			continue
		}
		planted.Plant(b)
		run := Run
		if b == planted.LeaseIgnored { // few random faults outlast the session of a leader that takes acks=1
			run = func(cfg Config) Report { return simulateStory(cfg, dedicated, pauseLeader) }
		} else if b >= planted.PointNotHeld {
			run = func(cfg Config) Report { return simulate(cfg, busyPoints) }
		}
		var found error
		from := cmp.Or(*first, likelySeeds[b])
		seed, tiered := from, b >= planted.DeletedBeforeUpload
		for ; found == nil && seed < from+*catchBy; seed++ {
			found = run(Config{Seed: seed, Faults: *wrong, Tiered: tiered}).Err
		}
		if found == nil {
			t.Errorf("bug %d is not found by %d seeds", b, *catchBy)
			continue
		}
		planted.Plant(planted.None)
		if err := run(Config{Seed: seed - 1, Faults: *wrong, Tiered: tiered}).Err; err != nil {
			t.Errorf("without a planted bug: %v", err)
		}
		t.Logf("bug %d, after %d seeds: %v", b, seed-from, found)
	}
}

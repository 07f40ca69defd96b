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

// storedSeeds holds a seed whose history shows each bug. Seed 0 shows the bugs that are not listed.
var storedSeeds = map[planted.Bug]uint64{
	planted.LeaderCommitsAlone:  3,
	planted.AckedByOne:          15,
	planted.LeaverNotAwaited:    17,
	planted.DivergenceIgnored:   9,
	planted.CutToWatermark:      3,
	planted.FetchesUnsynced:     4,
	planted.JoinerNotAwaited:    22,
	planted.AnyoneJoins:         7,
	planted.AnyoneLeads:         3,
	planted.FencedLeads:         1,
	planted.LeaderEpochKept:     1,
	planted.MetadataUnsynced:    4,
	planted.EmptyDiskVotes:      18,
	planted.MoveDropsFirst:      14,
	planted.MarkersNotAwaited:   68,
	planted.DecisionForgotten:   25,
	planted.OffsetsAtOnce:       10,
	planted.TaskTwice:           15,
	planted.AbortsNotUploaded:   3,
	planted.ChunkTrusted:        6,
	planted.PointSplitsCommit:   10,
	planted.ReadsAhead:          3,
	planted.FencedCommits:       1,
	planted.GivenTwice:          4,
	planted.DeletedBeforeUpload: 1,

	planted.MirrorOverwritesGroups: 2,
	planted.MirrorOffsetsEarly:     13,
	planted.MirrorMissesTombstones: 57,
	planted.MirrorTrustsSource:     6,
	planted.MirrorAcksPastCut:      393,
	planted.MirrorForgetsForwarded: 35,
}

// TestPlanted: the simulation detects each deliberately planted bug. If a change of the histories makes
// the stored seed miss, it searches, and logs the seed to store.
func TestPlanted(t *testing.T) {
	if !invariants.Enabled {
		t.Skip("needs -tags invariants")
	}
	passes := map[plantedHistory]bool{} // without a bug
	for b := planted.None + 1; b < planted.FirstStorage; b++ {
		if *bug > 0 && b != planted.Bug(*bug) {
			continue
		}
		from := cmp.Or(*first, storedSeeds[b])
		h := historyFor(b, from)
		found := h.run(b)
		for found == nil && h.seed+1 < from+*catchBy {
			h.seed++
			found = h.run(b)
		}
		if found == nil {
			t.Errorf("bug %d is not found by %d seeds", b, *catchBy)
			continue
		}
		t.Logf("bug %d: %v", b, found)
		if h.seed != from {
			t.Logf("NOTE: seed %d misses bug %d; put seed %d in storedSeeds", from, b, h.seed)
		}
		if !passes[h] {
			err := h.run(planted.None)
			if passes[h] = err == nil; err != nil {
				t.Errorf("without a planted bug: %v", err)
			}
		}
	}
}

// plantedHistory selects the history in which to look for a bug.
type plantedHistory struct {
	seed           uint64
	tiered, linked bool
	// storyOf is the bug whose story replaces the random faults, or planted.None.
	storyOf planted.Bug
}

func historyFor(b planted.Bug, seed uint64) plantedHistory {
	switch {
	case stories[b] != nil:
		return plantedHistory{seed: seed, storyOf: b}
	case b >= planted.MirrorRewindsClients:
		return plantedHistory{seed: seed, linked: true}
	}
	return plantedHistory{seed: seed, tiered: b >= planted.DeletedBeforeUpload}
}

// run simulates the history with a bug, and returns what the checks have found.
func (h plantedHistory) run(b planted.Bug) error {
	planted.Plant(b)
	defer planted.Plant(planted.None)
	cfg := Config{Seed: h.seed, Faults: *wrong, Tiered: h.tiered, Linked: h.linked}
	if story := stories[h.storyOf]; story != nil {
		return simulate(cfg, story).Err
	}
	return Run(cfg).Err
}

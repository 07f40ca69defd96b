package replica

import (
	"testing"

	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// TestCompletenessDecisions: the leader has epoch 5 and the high watermark 10.
func TestCompletenessDecisions(t *testing.T) {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
	b.Append(1, []byte("key"), nil)
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	batch.SetBaseOffset(4)
	short := engine.Completeness{State: engine.MaybeShort}
	copying := func(epoch int32, led bool) engine.Completeness {
		return engine.Completeness{State: engine.Copying, Epoch: epoch, LedSince: led}
	}
	for name, c := range map[string]struct {
		holdings
		follower followerStep
		leader   leaderStep
	}{
		"lagging":                     {holdings{end: 3}, justAppend, serve},
		"all records expired":         {holdings{start: 3, end: 3}, beginCopy, serve},
		"never written":               {holdings{engine.Completeness{State: engine.NeverWritten}, 3, 3}, beginCopy, restore},
		"copying":                     {holdings{copying(5, false), 0, 3}, justAppend, restore},
		"copying from another leader": {holdings{copying(4, false), 0, 3}, startAgain, restore},
		"copied from another leader":  {holdings{copying(4, false), 0, 10}, endCopy, restore},
		"has led since its copy":      {holdings{copying(3, true), 0, 3}, endCopy, serve},
		"short":                       {holdings{short, 0, 4}, justAppend, serve},
		"short of a compacted record": {holdings{short, 0, 3}, startAgain, serve},
		"no longer short":             {holdings{short, 0, 10}, endCopy, serve},
	} {
		if got := c.asFollower(5, 10, false, false, batch); got != c.follower {
			t.Errorf("%s: step %d as a follower, want %d", name, got, c.follower)
		}
		if got := c.asLeader(c.end, false, false); got != c.leader {
			t.Errorf("%s: step %d as the leader, want %d", name, got, c.leader)
		}
		if c.asLeader(c.end+1, true, false) != restore || c.asLeader(c.end, true, true) != restore {
			t.Errorf("%s: serves without the end or the markers of a restored partition", name)
		}
	}
}

// An in-sync follower of an idle partition may think its log older than its assignment, when a failover ends the mirror with a reset.
func TestProducerResetIsNoGap(t *testing.T) {
	const end = 10
	for base, want := range map[int64]followerStep{end: endCopy, end + 1: startAgain} {
		if got := (holdings{end: end}).asFollower(5, end, true, false, recordbatch.NewProducerReset(base)); got != want {
			t.Errorf("a reset at offset %d: step %d, want %d", base, got, want)
		}
	}
}

package partlog_test

import (
	"errors"
	"testing"

	. "kserver/engine"
	"kserver/protocol/recordbatch"
)

// TestOnlyTheCurrentEpochAppends checks that an append prepared under an older leader epoch is rejected.
func TestOnlyTheCurrentEpochAppends(t *testing.T) {
	_, _, m, l := faultLog(t)
	lead := func(epoch int32) error {
		_, err := l.AppendAsLeader(batchSpec{}.Build(t), AppendOptions{LeaderEpoch: epoch})
		return err
	}
	follow := func(epoch, batchEpoch int32) error {
		b := recordbatch.Batch(batchSpec{}.Build(t))
		b.SetBaseOffset(l.LogEndOffset())
		b.SetPartitionLeaderEpoch(batchEpoch)
		_, err := l.AppendAsFollower(b, epoch)
		return err
	}
	check := func(what string, err error, ok bool) {
		t.Helper()
		if ok && err != nil || !ok && !errors.Is(err, ErrFencedEpoch) {
			t.Errorf("%s: %v", what, err)
		}
	}
	check("without replicas", lead(5), true)
	check("behind newer records", lead(3), false)
	l.Lead(6)
	check("by the leader before", lead(5), false)
	check("by the leader", lead(6), true)
	check("by a fetcher that should have ended", follow(6, 6), false)
	l.Follow(8)
	check("by the leader that was", lead(6), false)
	check("by a fetcher of another leader", follow(7, 7), false)
	check("of a batch that the leader cannot know", follow(8, 9), false)
	check("by the fetcher", follow(8, 7), true)
	l.UpdateHighWatermark(2)
	for who, w := range map[string]Writer{"an earlier follower": l.AsFollower(7), "a leader": l.AsLeader(8), "no role": l.Unreplicated()} {
		check("truncation by "+who, w.TruncateTo(1), false)
		check("full truncation by "+who, w.TruncateFullyAndStartAt(9), false)
		check("restart by "+who, w.RestartAt(9, 0, nil, nil), false)
		check("log start by "+who, w.FollowLogStart(1), false)
		check("mark by "+who, w.BeginFirstCopy(), false)
		check("end of the mark by "+who, w.EndFirstCopy(), false)
	}
	if end, epoch := l.LogEndOffset(), l.LatestEpoch(); end != 3 || epoch != 7 {
		t.Errorf("the log ends at %d in epoch %d", end, epoch)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
}

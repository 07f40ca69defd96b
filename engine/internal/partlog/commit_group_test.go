package partlog_test

import (
	"testing"

	. "kserver/engine"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
)

// TestCommitGroup checks that the appends of a group start no round before Commit, that they are
// not durable until then, and that one round covers them all.
func TestCommitGroup(t *testing.T) {
	m := openManager(t, Config{FS: vfs.NewMem(), Stepped: true})
	var g CommitGroup
	var logs []*Log
	follow := func(batch []byte) {
		l := create(t, m, TopicPartition{Topic: "t", Partition: int32(len(logs))}, DefaultLogConfig())
		l.Follow(1)
		m.Step()
		if _, err := l.AsFollower(1).Replicate(place.OnWorker, batch, &g); err != nil {
			t.Fatal(err)
		}
		logs = append(logs, l)
	}
	check := func(when string, rounds uint64, durable int) {
		t.Helper()
		m.Step()
		if got := m.Dirs()[0].Commits.Rounds; got != rounds {
			t.Errorf("%s: %d rounds, want %d", when, got, rounds)
		}
		for i, l := range logs {
			if (l.DurableEndOffset() == l.LogEndOffset()) != (i < durable) {
				t.Errorf("%s: log %d is durable up to %d of %d", when, i, l.DurableEndOffset(), l.LogEndOffset())
			}
		}
	}
	for range 3 {
		follow(batchSpec{}.Build(t))
	}
	check("before Commit", 0, 0)
	g.Commit(nil)
	check("after Commit", 1, 3)
	g.Commit(nil)
	check("after an empty Commit", 1, 3)
}

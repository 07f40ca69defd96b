package partlog_test

import (
	"math"
	"testing"

	. "kserver/engine"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// TestFirstCopyMark: the mark and its removal survive a crash, and a damaged mark names no epoch.
func TestFirstCopyMark(t *testing.T) {
	mem := vfs.NewMem()
	l := create(t, openManager(t, Config{FS: mem, Stepped: true}), testTP, testLogConfig())
	check := func(err error, want Completeness) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		for seed := range uint64(8) {
			restarted := create(t, openManager(t, Config{FS: mem.Crash(seed), Stepped: true}), testTP, testLogConfig())
			if got := restarted.Completeness(); got != want {
				t.Fatalf("seed %d: %+v, want %+v", seed, got, want)
			}
		}
	}
	check(nil, Completeness{State: NeverWritten})
	check(l.AsFollower(7).BeginFirstCopy(), Completeness{State: Copying, Epoch: 7})
	check(l.AsFollower(8).BeginFirstCopy(), Completeness{State: Copying, Epoch: 8})
	_, err := l.AppendAsLeader(batchSpec{}.Build(t), AppendOptions{LeaderEpoch: 9})
	waitDurable(t, l, 1)
	check(err, Completeness{State: Copying, Epoch: 8, LedSince: true})
	check(vfs.ReplaceFileDurably(mem, pathOf(l), pathOf(l)+"/"+ondisk.FirstCopyFile, []byte("x")), Completeness{State: MaybeShort})
	check(l.Unreplicated().EndFirstCopy(), Completeness{State: Complete})
	check(l.Unreplicated().MarkMaybeShort(), Completeness{State: MaybeShort})
}

// TestFirstCopyIsSyncedBeforeItEnds: with a relaxed flush.messages, a power loss could otherwise keep a record, and lose
// both its tombstone and the mark.
func TestFirstCopyIsSyncedBeforeItEnds(t *testing.T) {
	mem, cfg := vfs.NewMem(), testLogConfig()
	cfg.FlushMessages, cfg.SegmentBytes = math.MaxInt64, 4<<10
	l := create(t, openManager(t, Config{FS: mem, Stepped: true}), testTP, cfg)
	if err := l.AsFollower(0).BeginFirstCopy(); err != nil {
		t.Fatal(err)
	}
	for offset := range int64(5) {
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
		b.Append(1, []byte("key"), make([]byte, 3<<10))
		batch, err := b.Build()
		if err == nil {
			batch.SetBaseOffset(offset)
			batch.SetPartitionLeaderEpoch(0)
			_, err = l.AppendAsFollower(batch, 0)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Unreplicated().EndFirstCopy(); err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(8) {
		restarted := create(t, openManager(t, Config{FS: mem.Crash(seed), Stepped: true}), testTP, cfg)
		if end := restarted.LogEndOffset(); end != l.LogEndOffset() {
			t.Errorf("seed %d: %d of %d offsets are left", seed, end, l.LogEndOffset())
		}
	}
}

package engine

import (
	"math"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// TestFirstCopyMark: the mark and its removal survive a crash, and a damaged mark names no epoch.
func TestFirstCopyMark(t *testing.T) {
	mem := vfs.NewMem()
	l := create(t, openManager(t, Config{FS: mem, Stepped: true}), testTP, testLogConfig())
	check := func(err error, wantEpoch int32, wantMarked bool) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		for seed := range uint64(8) {
			restarted := create(t, openManager(t, Config{FS: mem.Crash(seed), Stepped: true}), testTP, testLogConfig())
			if epoch, marked := restarted.FirstCopy(); epoch != wantEpoch || marked != wantMarked {
				t.Fatalf("seed %d: epoch %d, marked %t; want %d, %t", seed, epoch, marked, wantEpoch, wantMarked)
			}
		}
	}
	check(l.AsFollower(7).BeginFirstCopy(), 7, true)
	check(l.AsFollower(8).BeginFirstCopy(), 8, true)
	check(vfs.ReplaceFileDurably(mem, l.path, l.path+"/"+ondisk.FirstCopyFile, []byte("x")), -1, true)
	check(l.Unreplicated().EndFirstCopy(), -1, false)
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

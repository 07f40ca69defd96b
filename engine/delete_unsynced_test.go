package engine

import (
	"fmt"
	"testing"

	"kserver/engine/vfs"
)

// A deleted log that was never synced must not return without its topic id: the next topic of that name would adopt its records.
func TestDeletedLogDoesNotReturnWithoutItsID(t *testing.T) {
	mem, cfg := vfs.NewMem(), testLogConfig()
	cfg.FlushMessages = 1000
	m := openManager(t, Config{FS: mem, Stepped: true})
	appendBatch(t, create(t, m, testTP, cfg), batchSpec{})
	if err := m.Delete(testTP); err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(64) {
		if _, err := mem.Crash(seed).Stat("/data/" + testTP.String()); err == nil {
			t.Fatalf("seed %d: the directory is back", seed)
		}
	}
}

// The same holds while the first commit round of the log is in progress.
func TestLogDeletedDuringFirstCommitDoesNotReturn(t *testing.T) {
	mem := vfs.NewMem()
	fsys := &watchedFS{FS: mem}
	m := openManager(t, Config{FS: fsys, Stepped: true})
	l := create(t, m, testTP, testLogConfig())
	appendBatch(t, l, batchSpec{})
	fsys.once(vfs.OpSync, ".log", func() {
		must(t, m.Delete(testTP))
		for seed := range uint64(64) {
			if _, err := mem.Crash(seed).Stat("/data/" + testTP.String()); err == nil {
				t.Fatalf("seed %d: the directory is back", seed)
			}
		}
	})
	if m.Step(); l.Err() == nil {
		t.Error("no round has run")
	}
}

// The journal knows a log by its name. Work on a deleted log, such as a compaction that is about to swap its segments, must not
// invalidate the entries of the next log of that name.
func TestDeletedLogLeavesItsSuccessorInTheJournal(t *testing.T) {
	mem := vfs.NewMem()
	cfg := Config{FS: mem, Stepped: true, JournalBytes: 256 << 10, journalAfter: 1}
	m := openManager(t, cfg)
	commit := func(l *Log) {
		for range 3 {
			appendBatch(t, l, batchSpec{})
			m.Step()
		}
	}
	old := create(t, m, testTP, testLogConfig())
	commit(old)
	must(t, m.Delete(testTP))
	next := create(t, m, testTP, testLogConfig())
	commit(next)
	if resume, err := dirOf(old).SuspendJournal([]*Log{old}); err == nil {
		resume()
	}
	for seed := range uint64(16) {
		cfg.FS = mem.Crash(seed)
		l := create(t, openManager(t, cfg), testTP, testLogConfig())
		if err := l.Load(); err != nil || l.LogEndOffset() != next.LogEndOffset() {
			t.Fatalf("seed %d: the log ends at %d, want %d: %v", seed, l.LogEndOffset(), next.LogEndOffset(), err)
		}
	}
}

// The compaction of a deleted log creates and removes its temporary files by their paths, which the next log of that name uses too.
func TestCompactionWaitsForThatOfADeletedLog(t *testing.T) {
	fsys := &watchedFS{FS: vfs.NewMem()}
	m := openManager(t, Config{FS: fsys, Stepped: true})
	fill := func() {
		l := create(t, m, testTP, compactedConfig())
		for i := range 60 {
			_, err := l.AppendAsLeader(one(fmt.Sprint("k", i%40), "value").Build(t), AppendOptions{})
			must(t, err)
		}
		settle(t, l)
	}
	fill()
	during := int64(-1)
	fsys.once(vfs.OpWrite, ".log.cleaned", func() {
		must(t, m.Delete(testTP))
		fill()
		must(t, m.RunCompaction()) // as a second thread would
		during = int64(m.CleanerStats().Cleanings)
	})
	_ = m.RunCompaction() // it may report the deletion
	must(t, m.RunCompaction())
	if after := m.CleanerStats().Cleanings; during != 0 || after == 0 {
		t.Errorf("%d compactions beside that of the deleted log, and %d in the end", during, after)
	}
}

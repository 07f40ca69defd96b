package engine

import (
	"errors"
	"syscall"
	"testing"

	"kserver/engine/internal/commit"
	"kserver/engine/vfs"
)

// journaledAroundLargeBatch returns a manager with two logs. The journal has the first and the third batch of
// testTP, but not the second.
func journaledAroundLargeBatch(t *testing.T, fsys vfs.FS) (m *LogManager, other TopicPartition) {
	m = openManager(t, Config{FS: fsys, Stepped: true, journalAfter: 1, JournalBytes: commit.MinJournalFiles << 20})
	other = TopicPartition{Topic: "other"}
	appendBatch(t, create(t, m, other, DefaultLogConfig()), batchSpec{})
	m.Step()
	l := create(t, m, testTP, DefaultLogConfig())
	for _, pad := range []int{10, 200_000, 10} {
		appendBatch(t, l, batchSpec{PadBytes: pad})
		m.Step()
	}
	if rounds := m.Dirs()[0].Commits.Journal.Rounds; rounds != 2 {
		t.Fatalf("%d rounds were journaled, want 2", rounds)
	}
	return m, other
}

func TestDeletedLogLeavesTheJournal(t *testing.T) {
	mem, clock := vfs.NewMem(), newManualClock()
	m, other := journaledAroundLargeBatch(t, mem)
	must(t, m.Delete(testTP))
	for seed := range uint64(8) {
		again := openManager(t, Config{FS: mem.Crash(seed), Clock: clock, Stepped: true})
		if logs := again.Logs(); len(logs) != 1 || logs[0].TopicPartition() != other || logs[0].LogEndOffset() != 1 {
			t.Errorf("seed %d: %d logs, want only %s with its record", seed, len(logs), other)
		}
		must(t, again.Close())
	}
	must(t, m.Close())
}

// A log that cannot take its journal entries stays closed, also after later starts. The other logs open.
func TestReplayErrorConcernsOneLog(t *testing.T) {
	for name, hurt := range map[string]func(*vfs.Mem) vfs.FS{
		"deleted by format 6": func(mem *vfs.Mem) vfs.FS { must(t, mem.RemoveAll("/data/"+testTP.String())); return mem },
		"segment gone":        func(mem *vfs.Mem) vfs.FS { must(t, mem.Remove(segmentPath(testTP, 0))); return mem },
		"no permission": func(mem *vfs.Mem) vfs.FS {
			return vfs.NewFault(mem, vfs.Rule{Op: vfs.OpOpen, Glob: segmentPath(testTP, 0), Err: syscall.EACCES})
		},
	} {
		mem := vfs.NewMem()
		m, other := journaledAroundLargeBatch(t, mem)
		disk := mem.Crash(0)
		must(t, m.Close())
		for _, fsys := range []vfs.FS{hurt(disk), disk} {
			m = openManager(t, Config{FS: fsys, Stepped: true})
			if l, _ := m.Log(other); l.LogEndOffset() != 1 {
				t.Errorf("%s: the other log ends at %d, want 1", name, l.LogEndOffset())
			}
			if l, _ := m.Log(testTP); !errors.Is(l.Load(), ErrStorage) {
				t.Errorf("%s: the log opens and ends at %d, but 3 records were acknowledged", name, l.LogEndOffset())
			}
			must(t, m.Close())
		}
		if n := namesWith(t, disk, "/data", unreplayedSuffix); n != 1 {
			t.Errorf("%s: %d files keep the journal's records, want 1", name, n)
		}
	}
}

package engine

import (
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kserver/engine/internal/commit"
	"kserver/engine/journal"
	"kserver/engine/vfs"
)

// manyJournaledLogs opens a manager with n logs and a journal that has room for them.
func manyJournaledLogs(t *testing.T, fsys vfs.FS, n, commitThreads int) (*LogManager, []*Log) {
	cfg := journalConfig(fsys)
	cfg.JournalBytes, cfg.CommitThreads = commit.MinJournalFiles<<18, commitThreads
	m, logs := journaledLogsOf(t, cfg, n, 2)
	t.Cleanup(func() { _ = m.Close() }) // some tests fail the directory
	return m, logs
}

// countOps counts the operations of one kind on the files that match glob.
func countOps(fault *vfs.Fault, op vfs.Op, glob string) *int {
	n := new(int)
	fault.AddRule(vfs.Rule{Op: op, Glob: glob, Err: syscall.EIO, When: func() bool { *n++; return false }})
	return n
}

// A round takes small appends from memory, and makes all logs durable with one write, however many appends it covers.
func TestRoundCosts(t *testing.T) {
	const partitions, appends = 100, 3
	for _, threads := range []int{1, 4} {
		fault := vfs.NewFault(vfs.NewMem())
		m, logs := manyJournaledLogs(t, fault, partitions, threads)
		reads, writes, syncs := countOps(fault, vfs.OpRead, ""), countOps(fault, vfs.OpWrite, ""), countOps(fault, vfs.OpSync, "")
		before := m.Dirs()[0]
		for range appends {
			for _, l := range logs {
				appendBatch(t, l, batchSpec{})
			}
		}
		m.Step()
		if *reads != 0 || *writes != partitions*appends+1 || *syncs != 1 {
			t.Errorf("%d threads: %d reads, %d writes, %d syncs", threads, *reads, *writes, *syncs)
		}
		after := m.Dirs()[0]
		const entryBytes = 50 // with the partition's name
		copied, appended := int64(after.Commits.Journal.Bytes-before.Commits.Journal.Bytes), after.AppendedBytes-before.AppendedBytes
		if copied < appended || copied > appended+partitions*entryBytes+journal.BlockBytes {
			t.Errorf("%d threads: %d bytes were journaled for %d appended bytes", threads, copied, appended)
		}
	}
}

// A round with many appends notifies its logs on several goroutines at once.
func TestLargeRoundIsShared(t *testing.T) {
	const threads = 4
	m, logs := manyJournaledLogs(t, vfs.NewMem(), threads, threads)
	var notified atomic.Int32
	together := make(chan struct{})
	for _, l := range logs {
		l.SetDurableListener(durableFuncs{OnDurable: func() {
			if notified.Add(1) == threads {
				close(together)
			}
			select {
			case <-together:
			case <-time.After(20 * time.Second):
				t.Error("the listeners are called one after another")
			}
		}})
		for range m.cfg.appendsPerThread {
			appendBatch(t, l, batchSpec{})
		}
	}
	m.Step()
}

// If any goroutine of a round cannot read its log, nothing of the round is acknowledged.
func TestSharedRoundFailsAsAWhole(t *testing.T) {
	for _, glob := range []string{"/data/j-0/*.log", "/data/j-127/*.log"} {
		fault := vfs.NewFault(vfs.NewMem())
		m, logs := manyJournaledLogs(t, fault, 128, 4)
		end := logs[0].DurableEndOffset()
		for _, l := range logs {
			appendBatch(t, l, batchSpec{PadBytes: 300}) // too large for the tail in memory
		}
		fault.AddRule(vfs.Rule{Op: vfs.OpRead, Glob: glob, Err: syscall.EIO})
		m.Step()
		m.Step() // fails the logs
		for _, l := range logs {
			if l.DurableEndOffset() != end || !errors.Is(l.Err(), ErrStorage) {
				t.Fatalf("%s: %s is durable up to %d, with error %v", glob, l.TopicPartition(), l.DurableEndOffset(), l.Err())
			}
		}
	}
}

// Shared rounds run beside appends and journal flushes, and what they acknowledge survives a power loss.
func TestSharedRoundsBesideAppends(t *testing.T) {
	const writers, logsEach, appends = 4, 4, 30
	mem := vfs.NewMem()
	cfg := journalConfig(mem)
	cfg.Stepped, cfg.CommitThreads, cfg.appendsPerThread = false, 4, 1
	m, logs := journaledLogsOf(t, cfg, writers*logsEach, 0)
	defer m.Close()
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			own := logs[w*logsEach:][:logsEach]
			for i := range int64(appends) {
				for _, l := range own {
					appendBatch(t, l, batchSpec{})
				}
				for _, l := range own {
					waitDurable(t, l, i+1)
				}
			}
		})
	}
	wg.Wait()
	after := openManager(t, Config{FS: mem.Crash(1)})
	defer after.Close()
	for _, l := range after.Logs() {
		if n := len(batches(t, readAll(t, l, 0))); n != appends {
			t.Errorf("%s has %d batches", l.TopicPartition(), n)
		}
	}
	if n := len(after.Logs()); n != len(logs) {
		t.Errorf("%d logs", n)
	}
}

func TestCheckpointsFollowTheDisk(t *testing.T) {
	for _, tc := range []struct{ scale, mibPerSecond, want int }{{1, 1024, 40}, {8, 128, 5}, {8, 512, 5}, {8, 2048, 10}} {
		cfg := journalConfig(vfs.NewMem())
		cfg.scale = tc.scale
		m, _ := journaledLogsOf(t, cfg, 2, 2)
		d, checkpoints := m.dirs[0], 0
		d.queueCheckpoint = func() { checkpoints++ }
		for i := range 80 {
			d.Appended(tc.mibPerSecond<<20/8, int64(i+1)*125)
		}
		if err := m.Close(); err != nil || checkpoints != tc.want {
			t.Errorf("%+v: %d checkpoints in ten seconds, %v", tc, checkpoints, err)
		}
	}
}

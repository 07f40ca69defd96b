package engine

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kserver/engine/internal/compact"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/internal/clock"
)

// finishes fails the test if f is blocked.
func finishes(t *testing.T, what string, f func() error) {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
	case <-time.After(20 * time.Second):
		t.Errorf("%s is blocked", what)
	}
}

// A checkpoint syncs a file for each log with a new leader epoch. Other logs do not wait for that, and the checkpoint does not
// undo what happens to them meanwhile.
func TestCheckpointHoldsUpNoOtherLog(t *testing.T) {
	mem := vfs.NewMem()
	fsys := &watchedFS{FS: mem}
	m, logs := manyJournaledLogs(t, fsys, 200, 1)
	others := []*Log{logs[0], logs[199]} // the checkpoint has passed one of them
	fsys.once(vfs.OpSync, "j-100/"+ondisk.LeaderEpochFile+ondisk.TmpSuffix, func() {
		finishes(t, "a change of other logs", func() error {
			_, err := m.Create(testTP, testTID, testLogConfig())
			for _, l := range others {
				l.UpdateHighWatermark(1)
				err = errors.Join(err, l.TruncateTo(1), l.SetLogStartOffset(1))
			}
			return errors.Join(err, m.Delete(logs[100].TopicPartition()))
		})
	})
	must(t, m.Checkpoint())
	after := openManager(t, Config{FS: mem.Crash(0), Stepped: true})
	defer after.Close()
	for _, l := range others {
		l, _ = after.Log(l.TopicPartition())
		if must(t, l.Load()); l.LogStartOffset() != 1 || l.LogEndOffset() != 1 {
			t.Errorf("%s has the offsets %d to %d", l.TopicPartition(), l.LogStartOffset(), l.LogEndOffset())
		}
	}
}

// A new partition does not even wait while the checkpoint files are written.
func TestCreateDoesNotWaitForCheckpointFiles(t *testing.T) {
	fsys := &watchedFS{FS: vfs.NewMem()}
	m, _ := manyJournaledLogs(t, fsys, 2, 1)
	fsys.once(vfs.OpSync, ondisk.RecoveryPointFile+ondisk.TmpSuffix, func() {
		finishes(t, "a new partition", func() error { return create(t, m, testTP, testLogConfig()).Load() })
	})
	if must(t, m.Checkpoint()); len(m.Logs()) != 3 {
		t.Error("no partition was created")
	}
}

// While the checkpoint of a saturated disk hangs, retention frees space on that disk, and the other disk gets its checkpoints.
func TestSlowCheckpointHoldsUpNoOtherWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, hung := &watchedFS{FS: vfs.NewMem()}, make(chan struct{})
		m := openManager(t, Config{FS: fsys, Dirs: []string{"/a", "/b"}, Clock: clock.System})
		defer m.Close()
		defer close(hung)
		cfg := testLogConfig()
		cfg.FlushMessages, cfg.RetentionBytes, cfg.AfterMaxMs = math.MaxInt64, 1, math.MaxInt64
		var logs []*Log
		for i := range int32(2) {
			l := create(t, m, TopicPartition{Topic: "t", Partition: i}, cfg)
			for range 50 {
				appendBatch(t, l, batchSpec{})
			}
			l.UpdateHighWatermark(50)
			logs = append(logs, l)
		}
		first := "/a/t-0/" + ondisk.OffsetFileName(0) + ".log"
		fsys.once(vfs.OpSync, first, func() { <-hung })
		time.Sleep(10 * time.Minute)
		for _, path := range []string{first, first + ondisk.DeletedFileSuffix} {
			if _, err := fsys.Stat(path); err == nil {
				t.Errorf("%s still takes space", path)
			}
		}
		if m.dirs[1].Checkpointed(logs[1].TopicPartition()).RecoveryPoint == 0 {
			t.Error("the other disk has no checkpoint")
		}
	})
}

func TestAppendsDoNotWaitForTheSyncsOfRetention(t *testing.T) {
	fsys, cfg := &watchedFS{FS: vfs.NewMem()}, testLogConfig()
	m := openManager(t, Config{FS: fsys, Stepped: true})
	defer m.Close()
	cfg.RetentionBytes = 1
	l := create(t, m, testTP, cfg)
	for len(segmentsOf(l)) < 4 {
		appendBatch(t, l, batchSpec{})
	}
	m.Step()
	must(t, m.Checkpoint())
	l.UpdateHighWatermark(l.LogEndOffset())
	var free []bool
	var watch func()
	watch = func() {
		fsys.once(vfs.OpSyncDir, testTP.String(), func() {
			// An append at a wrong offset is rejected once it has the lock.
			_, err := l.AppendAsLeader(batchSpec{}.Build(t), AppendOptions{LeaderEpoch: 1, Place: place.OnLoop, AtOffset: new(int64)})
			free = append(free, errors.Is(err, ErrUnexpectedOffset))
			watch()
		})
	}
	watch()
	if must(t, m.RunRetention()); len(segmentsOf(l)) != 1 || !slices.Equal(free, []bool{true, true, true}) {
		t.Errorf("%d segments are left; appends were possible during the syncs: %v", len(segmentsOf(l)), free)
	}
}

func TestFirstRetentionCheckReachesAllIdleLogs(t *testing.T) {
	const n = 2*partlog.BackgroundLoads + 1
	now := newManualClock()
	cfg, expiring := Config{FS: vfs.NewMem(), Clock: now, Stepped: true, FirstRetentionDelay: 30 * time.Second}, testLogConfig()
	m, _ := journaledLogsOf(t, cfg, n, 1)
	for _, l := range m.Logs() {
		l.UpdateHighWatermark(1)
	}
	must(t, m.Close())
	m = openManager(t, cfg)
	defer m.Close()
	expiring.RetentionMs = 1
	for _, l := range m.Logs() {
		l.SetConfig(expiring)
	}
	now.Advance(cfg.FirstRetentionDelay)
	m.Step()
	if left := slices.DeleteFunc(m.Logs(), func(l *Log) bool { return l.Size() == 0 }); len(left) > 0 {
		t.Errorf("%d of %d logs keep expired records", len(left), n)
	}
}

// The last step of a move may wait for two disks. Other logs do not wait with it.
func TestMoveHoldsUpNoOtherLog(t *testing.T) {
	fsys, now := &watchedFS{FS: vfs.NewMem()}, newManualClock()
	m, err := openForMoves(fsys, now)
	must(t, err)
	defer m.Close()
	l, other := create(t, m, testTP, testLogConfig()), create(t, m, TopicPartition{Topic: "u"}, testLogConfig())
	appendBatch(t, other, batchSpec{})
	m.Step()
	fsys.once(vfs.OpSync, ondisk.FutureDirSuffix+"/"+ondisk.PartitionMetadataFile, func() {
		twice := slices.Repeat([]Truncation{{By: other.Unreplicated()}}, 2) // as a leader's response may ask
		finishes(t, "a truncation", func() error { return m.Truncate(twice)[other] })
	})
	must(t, m.MoveLog(l, "/b"))
	if runFor(m, now, time.Second); l.Dir() != "/b" || other.LogEndOffset() != 0 {
		t.Errorf("one log is in %s, and the other ends at %d", l.Dir(), other.LogEndOffset())
	}
}

// TestCompactionAborts checks that a cleaning has no effect if the log changes before the segments are
// swapped.
func TestCompactionAborts(t *testing.T) {
	for name, change := range map[string]func(*LogManager, *Log) error{
		"truncate": func(_ *LogManager, l *Log) error { return l.TruncateTo(l.LogEndOffset() - 1) },
		"delete":   func(m *LogManager, l *Log) error { return m.Delete(testTP) },
		"retention": func(m *LogManager, l *Log) error {
			cfg := l.Config()
			cfg.Delete, cfg.RetentionBytes = true, 1
			l.SetConfig(cfg)
			return m.RunRetention()
		},
		"policy": func(_ *LogManager, l *Log) error {
			cfg := l.Config()
			cfg.Compact = false
			l.SetConfig(cfg)
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, l := compactedLog(t, vfs.NewMem(), newManualClock(), compactedConfig())
			defer m.Close()
			for i := range 60 {
				appendKeyed(t, l, one(fmt.Sprintf("k%d", i%4), fmt.Sprint(i)))
			}
			rollNow(t, l)
			appendKeyed(t, l, one("k0", "last"))
			settle(t, l)
			segments := len(l.Segments())
			task, found := m.cleaner.Pick()
			if !found {
				t.Fatal("nothing is due")
			}
			if err := change(m, l); err != nil {
				t.Fatal(err)
			}
			var w compact.Compactor
			err := m.cleaner.Clean(&w, task)
			if !errors.Is(err, partlog.ErrCleaningAborted) && !errors.Is(err, ErrLogClosed) && !errors.Is(err, segment.ErrGone) {
				t.Fatalf("cleaned: %v", err)
			}
			if s := m.CleanerStats(); s.Aborted != 1 || s.Uncleanable != 0 || s.InProgress != 0 {
				t.Fatalf("%+v", s)
			}
			if at := dirOf(l).CleanedTo(testTP); at != 0 {
				t.Fatalf("cleaned to %d", at)
			}
			if name == "policy" && len(l.Segments()) != segments {
				t.Fatal("segments were exchanged")
			}
		})
	}
}

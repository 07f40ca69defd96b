package engine

import (
	"errors"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
	"kserver/internal/clock"
)

// hungDir is a manager with the directories /a and /b, and a log with one batch in /b. Changes of names hang in /b until thaw.
type hungDir struct {
	*vfs.Mem
	t      *testing.T
	clock  *clock.Manual
	m      *LogManager
	log    *Log
	frozen atomic.Bool
	thawed chan struct{}
	// quick is the number of changes of names that end all the same, each after half of the time from which a directory hangs.
	quick atomic.Int32
	once  sync.Once
}

func newHungDir(t *testing.T) *hungDir {
	h := &hungDir{Mem: vfs.NewMem(), t: t, clock: clock.NewManual(time.Unix(1, 0)), thawed: make(chan struct{})}
	h.m = h.open(h)
	h.m.SetBrokerEpoch(1)
	h.m.dirs[1].lossesReported()
	h.m.PreferDir(TopicPartition{Topic: "t"}, "/b")
	h.log = create(t, h.m, TopicPartition{Topic: "t"}, DefaultLogConfig())
	h.write(h.log)
	if err := h.m.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	h.frozen.Store(true)
	t.Cleanup(h.thaw)
	return h
}

func (h *hungDir) open(fsys vfs.FS) *LogManager {
	h.t.Helper()
	m, err := OpenLogManager(Config{
		Dirs: []string{"/a", "/b"}, FS: fsys, Clock: h.clock, StallTimeout: time.Millisecond, ScrubInterval: -1,
		Cleaner: CleanerConfig{Disabled: true},
	})
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = m.Close() })
	return m
}

func (h *hungDir) wait(path string) {
	switch {
	case !strings.HasPrefix(path, "/b") || !h.frozen.Load():
	case h.quick.Add(-1) >= 0:
		h.clock.Advance(100 * time.Microsecond)
	default:
		<-h.thawed
	}
}

func (h *hungDir) Rename(from, to string) error { h.wait(from); return h.Mem.Rename(from, to) }
func (h *hungDir) MkdirAll(path string) error   { defer h.wait(path); return h.Mem.MkdirAll(path) }

// thaw returns when the directory has caught up.
func (h *hungDir) thaw() {
	h.once.Do(func() { close(h.thawed) })
	_ = h.m.dirs[1].Change(func() error { return nil })
}

// do lets time pass until f returns.
func (h *hungDir) do(f func()) {
	var done atomic.Bool
	go func() { defer done.Store(true); f() }()
	for !done.Load() {
		h.clock.Advance(100 * time.Nanosecond)
		runtime.Gosched()
	}
}

func (h *hungDir) write(l *Log) (offset int64) {
	info := appendBatch(h.t, l, batchSpec{TS: 1})
	waitDurable(h.t, l, info.LastOffset+1)
	return info.FirstOffset
}

// recreate deletes a log, and creates one of that name.
func (h *hungDir) recreate(old *Log, id [16]byte) (l *Log) {
	var deleted, created error
	h.do(func() {
		deleted = h.m.Delete(old.TopicPartition())
		l, created = h.m.Create(old.TopicPartition(), id, DefaultLogConfig())
	})
	if err := errors.Join(deleted, created); err != nil {
		h.t.Fatal(err)
	}
	return l
}

// No deletion takes long enough to count as hung. No time passes during the last, so a caller that waits for it never returns.
func TestSlowDirIsNotAwaitedForEachDeletion(t *testing.T) {
	h := newHungDir(t)
	h.frozen.Store(false)
	var partitions []TopicPartition
	for i := range int32(5) {
		tp := TopicPartition{Topic: "u", Partition: i}
		h.m.PreferDir(tp, "/b")
		create(t, h.m, tp, DefaultLogConfig())
		partitions = append(partitions, tp)
	}
	h.quick.Store(4)
	h.frozen.Store(true)
	for _, tp := range partitions {
		if err := h.m.Delete(tp); err != nil {
			t.Fatal(err)
		}
	}
}

func TestHungDirNewTopicOfTheSameName(t *testing.T) {
	for _, oldLog := range []string{"written", "half created"} {
		t.Run(oldLog, func(t *testing.T) {
			h, id := newHungDir(t), [16]byte{99}
			if tp := (TopicPartition{Topic: "u"}); oldLog == "half created" {
				h.m.PreferDir(tp, "/b")
				h.do(func() { h.log, _ = h.m.Create(tp, testTID, DefaultLogConfig()) })
			}
			l := h.recreate(h.log, id)
			if offset := h.write(l); offset != 0 || l.Dir() != "/a" {
				t.Fatalf("the new log begins at %d in %s", offset, l.Dir())
			}
			disks := []*vfs.Mem{h.Crash(1), h.Kill()}
			h.thaw()
			if _, err := h.Stat("/b/" + l.TopicPartition().String()); !vfs.IsNotExist(err) {
				t.Errorf("the old directory is still there: %v", err)
			}
			if listed, _ := h.m.Log(l.TopicPartition()); listed != l {
				t.Error("the deferred deletion has dropped the new log")
			}
			for i, fsys := range append(disks, h.Crash(2)) {
				m := h.open(fsys)
				if err := m.ResolveDuplicates(func(_ string, found [16]byte) bool { return found == id }, nil); err != nil {
					t.Fatal(err)
				}
				if back, _ := m.Reopen(l.TopicPartition(), id, DefaultLogConfig()); back.Err() != nil || back.LogEndOffset() != l.LogEndOffset() {
					t.Errorf("after crash %d, the log ends at %d: %v", i, back.LogEndOffset(), back.Err())
				}
			}
		})
	}
}

func TestHungDirReplicaThatReturns(t *testing.T) {
	h := newHungDir(t)
	l := h.recreate(h.recreate(h.log, testTID), testTID)
	if err := l.Load(); !errors.Is(err, ErrStorage) || l.Dir() != "/b" || l.Size() != 0 {
		t.Errorf("the new log has %d bytes in %s: %v", l.Size(), l.Dir(), err)
	}
	h.thaw()
	if offset := h.write(l); offset != 0 {
		t.Errorf("the new log begins at %d", offset)
	}
}

func TestHungDirSettings(t *testing.T) {
	for _, reverted := range []bool{false, true} {
		h, cfg := newHungDir(t), DefaultLogConfig()
		cfg.FlushMessages, cfg.RetentionMs = 100, -1
		h.do(func() { h.log.SetConfig(cfg) })
		if now := h.log.Config(); now.FlushMessages != 1 || now.RetentionMs != -1 {
			t.Errorf("before the disk has noted the flush policy: %+v", now)
		}
		if reverted {
			cfg.FlushMessages = 1
			h.log.SetConfig(cfg)
		}
		if h.thaw(); h.log.Config() != cfg {
			t.Errorf("reverted %t: %+v", reverted, h.log.Config())
		}
	}
}

func TestHungDirFence(t *testing.T) {
	h := newHungDir(t)
	h.log.Follow(1)
	writing := make(chan struct{})
	go func() { _ = whileLocked(h.log, func() { close(writing); h.wait("/b") }) }()
	<-writing
	h.do(func() { h.log.Lead(2) })
	if !h.log.FencePending() {
		t.Error("the fence is complete during a follower's change")
	}
	if h.thaw(); h.log.FencePending() {
		t.Error("the fence stays pending")
	}
}

// XFS refuses a rename on a full disk, also for a while after files were removed.
func TestDeletionIsRetriedWithoutSpace(t *testing.T) {
	fsys, now, tp := vfs.NewFault(vfs.NewMem()), clock.NewManual(time.Unix(1, 0)), TopicPartition{Topic: "t"}
	m, err := OpenLogManager(Config{Dirs: []string{"/d"}, FS: fsys, Clock: now, Stepped: true})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	pass := func() {
		for range 3 {
			now.Advance(disk.SpaceCheckInterval + partlog.MsDuration(DefaultLogConfig().FileDeleteDelayMs))
			m.Step()
		}
	}
	appendBatch(t, create(t, m, tp, DefaultLogConfig()), batchSpec{TS: 1})
	fsys.AddRule(vfs.Rule{Op: vfs.OpRename, Err: syscall.ENOSPC})
	if err := m.Delete(tp); err != nil {
		t.Fatal(err)
	}
	next := create(t, m, tp, DefaultLogConfig())
	pass()
	if _, err := next.AppendAsLeader(batchSpec{TS: 1}.Build(t), AppendOptions{}); !errors.Is(err, ErrStorage) {
		t.Errorf("an append while the old log has the name: %v", err)
	}
	fsys.ClearRules()
	fsys.AddRule(vfs.Rule{Glob: "*-delete", Op: vfs.OpRemove, Count: 1, Err: syscall.ENOSPC})
	pass()
	if info := appendBatch(t, next, batchSpec{TS: 1}); info.FirstOffset != 0 {
		t.Errorf("the new log begins at %d", info.FirstOffset)
	}
	entries, _ := fsys.List("/d")
	for _, e := range entries {
		if strings.HasSuffix(e.Name, "-delete") {
			t.Errorf("%s is left", e.Name)
		}
	}
}

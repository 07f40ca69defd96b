package partlog_test

import (
	"errors"
	"math"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	. "kserver/engine"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

func unsyncedConfig() LogConfig {
	cfg := testLogConfig()
	cfg.FlushMessages = math.MaxInt64
	return cfg
}

// With Kafka's flush setting, a checkpoint moves the recovery point to the active segment. So damage in an
// old segment is no torn tail.
func TestSealedSegmentsOfRelaxedLogsAreSynced(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	l := create(t, m, testTP, unsyncedConfig())
	for range 40 {
		appendBatch(t, l, batchSpec{PadBytes: 300})
	}
	must(t, m.Checkpoint())
	active := activeSegment(l).Base
	dirty := len(slices.DeleteFunc(slices.Clone(segmentsOf(l)), func(s *segment.Segment) bool { return !s.Dirty() }))
	if got := homeOf(l).Checkpointed(testTP).RecoveryPoint; got != active || dirty != 1 {
		t.Errorf("recovery point %d with %d dirty segments, want %d and 1", got, dirty, active)
	}
	for want, disk := range map[int64]*vfs.Mem{40: mem.Kill(), active: mem.Crash(0)} {
		b, err := vfs.ReadFile(disk, segmentPath(testTP, 2), 1<<20)
		must(t, err)
		b[100] ^= 1
		must(t, vfs.WriteFile(disk, segmentPath(testTP, 2), b))
		again := openManager(t, Config{FS: disk, Stepped: true})
		if l, _ := again.Log(testTP); l.LogEndOffset() < want {
			t.Errorf("the log ends at %d, want at least %d", l.LogEndOffset(), want)
		}
		must(t, again.Close())
	}
	must(t, m.Close())
}

func TestUnsyncedSegmentsKeepToTheLimitOfOpenFiles(t *testing.T) {
	clock := newManualClock()
	m := openManager(t, Config{FS: vfs.NewMem(), Clock: clock, Stepped: true, MaxOpenFiles: 16})
	for i := range int32(50) {
		l := create(t, m, TopicPartition{Topic: "t", Partition: i}, unsyncedConfig())
		for range 5 {
			appendBatch(t, l, batchSpec{PadBytes: 300})
		}
	}
	clock.Advance(time.Second)
	if m.Step(); m.OpenFiles() > 16 {
		t.Errorf("%d files are open, want at most 16", m.OpenFiles())
	}
	must(t, m.Close())
}

// A gap between segments is a loss only if kserver has rolled them. Even then the later records are kept.
func TestGapWithoutRecoveryPoint(t *testing.T) {
	for _, rolledHere := range []bool{false, true} {
		mem := vfs.NewMem()
		m := openManager(t, Config{FS: mem, Stepped: true})
		l := create(t, m, testTP, unsyncedConfig())
		for range 8 {
			appendBatch(t, l, batchSpec{PadBytes: 300})
		}
		disk := mem.Kill()
		must(t, m.Close())
		b, err := vfs.ReadFile(disk, segmentPath(testTP, 0), 1<<20)
		must(t, err)
		must(t, vfs.WriteFile(disk, segmentPath(testTP, 0), batches(t, b)[0]))
		wantEnd, wantAside := int64(1), 3
		if !rolledHere {
			must(t, disk.Remove(filepath.Join(pathOf(l), ondisk.OffsetFileName(0)+ondisk.ContiguousSuffix)))
			wantEnd, wantAside = 8, 0
		}
		m = openManager(t, Config{FS: disk, Stepped: true})
		l = create(t, m, testTP, unsyncedConfig())
		if end, aside := l.LogEndOffset(), namesWith(t, disk, pathOf(l), ondisk.TornSuffix); end != wantEnd || aside != wantAside {
			t.Errorf("rolled here %v: the log ends at %d with %d segments aside, want %d and %d", rolledHere, end, aside, wantEnd, wantAside)
		}
		for range 10 { // retention removes them with the segments around them
			appendBatch(t, l, batchSpec{PadBytes: 300})
		}
		must(t, l.SetLogStartOffset(l.UpdateHighWatermark(l.LogEndOffset())))
		must(t, m.RunRetention())
		if m.Step(); namesWith(t, disk, pathOf(l), ondisk.TornSuffix) != 0 {
			t.Error("expired segments are still set aside")
		}
		must(t, m.Close())
	}
}

// A flipped bit in a batch's length must not make any reader allocate that much.
func TestFlippedLengthAllocatesLittle(t *testing.T) {
	dir := t.TempDir()
	m := openManager(t, Config{Dirs: []string{dir}, Stepped: true})
	l := create(t, m, testTP, DefaultLogConfig())
	appendBatch(t, l, batchSpec{})
	m.Step()
	path := activeSegment(l).Path()
	must(t, m.Close())
	f, err := vfs.OS.OpenReadWrite(path, false)
	must(t, err)
	_, err = f.WriteAt([]byte{4}, 8) // 64 MiB more
	must(t, errors.Join(err, f.Truncate(65<<20), f.Close(), vfs.OS.Remove(filepath.Join(dir, ondisk.CleanShutdownFile))))

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	m = openManager(t, Config{Dirs: []string{dir}, Stepped: true})
	l, _ = m.Log(testTP)
	err = l.Load()
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, ErrCorrupt) || allocated > 32<<20 {
		t.Errorf("the load allocated %d bytes, and returned %v; want ErrCorrupt", allocated, err)
	}
	must(t, m.Close())
}

// A flipped bit can raise a batch's base offset past the recovery point. The durable batches after it are no torn tail.
func TestFlippedBaseOffsetCutsNothing(t *testing.T) {
	dir := t.TempDir()
	m := openManager(t, Config{Dirs: []string{dir}, Stepped: true})
	l := create(t, m, testTP, DefaultLogConfig())
	appendBatch(t, l, batchSpec{})
	second := l.Size()
	for range 3 {
		appendBatch(t, l, batchSpec{})
	}
	m.Step()
	prefix, size := activeSegment(l).Prefix(), l.Size()
	path := prefix + ".log"
	must(t, m.Close())
	f, err := vfs.OS.OpenReadWrite(path, false)
	must(t, err)
	_, err = f.WriteAt([]byte{1}, second+6)                              // 256 more
	must(t, errors.Join(err, f.Close(), vfs.OS.Remove(prefix+".index"))) // so that the load reads the segment

	m = openManager(t, Config{Dirs: []string{dir}, Stepped: true})
	l, _ = m.Log(testTP)
	if err := l.Load(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the load returned %v, want ErrCorrupt", err)
	}
	must(t, m.Close())
	if left, err := vfs.ReadFile(vfs.OS, path, 1<<20); err != nil || int64(len(left)) != size {
		t.Errorf("the segment has %d of %d bytes: %v", len(left), size, err)
	}
}

// Compaction must not replace a synced record with one that a power loss can take.
func TestCompactionOfARelaxedLogSurvivesPowerLoss(t *testing.T) {
	mem, cfg := vfs.NewMem(), compactedConfig()
	cfg.FlushMessages, cfg.SegmentBytes = math.MaxInt64, 300
	m := openManager(t, Config{FS: mem, Stepped: true})
	l := create(t, m, testTP, cfg)
	for _, other := range []string{"a", "b"} {
		must(t, m.Checkpoint())
		appendKeyed(t, l, one("key", other))
		appendKeyed(t, l, one(other, strings.Repeat("x", 90)))
		rollNow(t, l)
	}
	compactNow(t, m)
	again := openManager(t, Config{FS: mem.Crash(0), Stepped: true})
	if got := dump(t, create(t, again, testTP, cfg)); !strings.Contains(got, ":key=") {
		t.Errorf("the key is gone:\n%s", got)
	}
	must(t, errors.Join(again.Close(), m.Close()))
}

// The log start offset is durable at once, so a power loss may keep it and take all segments of a relaxed log.
func TestLogOpensAgainAfterLosingItsUnsyncedSegments(t *testing.T) {
	mem, cfg := vfs.NewMem(), testLogConfig()
	cfg.FlushMessages = 1000
	l := create(t, openManager(t, Config{FS: mem, Stepped: true}), testTP, cfg)
	appendBatch(t, l, batchSpec{})
	settle(t, l)
	must(t, l.SetLogStartOffset(1))
	for seed := range uint64(64) {
		disk := mem.Crash(seed)
		for start := range 3 {
			m := openManager(t, Config{FS: disk, Stepped: true})
			l, err := m.Reopen(testTP, testTID, cfg)
			must(t, err)
			if err := l.Load(); err != nil {
				t.Fatalf("seed %d, start %d: %v", seed, start, err)
			}
			must(t, m.Checkpoint())
			disk = disk.Crash(0)
		}
	}
}

func TestFailedRestartKeepsTheLogStart(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: vfs.NewFault(mem, vfs.Rule{Op: vfs.OpCreate, Glob: "*.log.tmp", Err: syscall.EMFILE}), Stepped: true})
	l := create(t, m, testTP, DefaultLogConfig())
	appendBatch(t, l, batchSpec{Records: 10})
	settle(t, l)
	must(t, l.SetLogStartOffset(8))
	if err := l.TruncateFullyAndStartAt(100); !errors.Is(err, ErrStorage) {
		t.Fatal(err)
	}
	again := openManager(t, Config{FS: mem.Kill(), Stepped: true})
	if l, _ := again.Log(testTP); l.LogStartOffset() != 8 {
		t.Errorf("the log starts at %d, want 8", l.LogStartOffset())
	}
	must(t, errors.Join(again.Close(), m.Close()))
}

func TestFollowerKeepsTheLeadersStart(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	l := create(t, m, testTP, DefaultLogConfig())
	appendBatch(t, l, batchSpec{Records: 10})
	settle(t, l)
	must(t, l.Unreplicated().FollowLogStart(8))
	m.Step()
	again := openManager(t, Config{FS: mem.Kill(), Stepped: true})
	if l, _ := again.Log(testTP); l.LogStartOffset() != 8 {
		t.Errorf("the log starts at %d, want 8", l.LogStartOffset())
	}
	must(t, errors.Join(again.Close(), m.Close()))
}

// hookFS calls before ahead of each Create and SyncDir.
type hookFS struct {
	vfs.FS
	before func(path string)
}

func (h *hookFS) SyncDir(path string) error {
	h.before(path)
	return h.FS.SyncDir(path)
}

func (h *hookFS) Create(path string) (vfs.File, error) {
	h.before(path)
	return h.FS.Create(path)
}

func TestDeleteDuringCompaction(t *testing.T) {
	hook := &hookFS{vfs.NewMem(), func(string) {}}
	m := openManager(t, Config{FS: hook, Stepped: true})
	l := create(t, m, testTP, compactedConfig())
	appendKeyed(t, l, one("k", "1"))
	appendKeyed(t, l, one("k", "2"))
	rollNow(t, l)
	hook.before = func(path string) {
		if strings.HasSuffix(path, ".log"+ondisk.CleanedSuffix) {
			must(t, m.Delete(testTP))
		}
	}
	if err := m.RunCompaction(); !errors.Is(err, partlog.ErrCleaningAborted) || m.Dirs()[0].Err != nil {
		t.Errorf("the compaction ends with %v, and the directory with %v", err, m.Dirs()[0].Err)
	}
	must(t, m.Close())
}

// Readers and the cleaner do not wait for a truncation, and expect at least one segment.
func TestLogHasASegmentDuringTruncation(t *testing.T) {
	hook := &hookFS{vfs.NewMem(), func(string) {}}
	m := openManager(t, Config{FS: hook, Stepped: true})
	l := create(t, m, testTP, compactedConfig())
	must(t, l.Load())
	hook.before = func(string) {
		if len(segmentsOf(l)) == 0 {
			t.Error("the log has no segment")
		}
	}
	appendKeyed(t, l, one("k", "1"))
	must(t, l.TruncateTo(0))
	appendKeyed(t, l, one("k", "2"))
	must(t, l.TruncateFullyAndStartAt(7))
	must(t, m.Close())
}

// New entries must not follow a wrong one in the offset index of the active segment, which no read rebuilds.
func TestWrongLastIndexEntryIsRebuilt(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	l := create(t, m, testTP, testLogConfig())
	for range 10 {
		appendBatch(t, l, batchSpec{})
	}
	must(t, m.Close())
	path := "/data/t-0/" + ondisk.OffsetFileName(0) + ".index"
	good, err := vfs.ReadFile(mem, path, 1000)
	must(t, err)
	bad := slices.Clone(good)
	bad[len(bad)-5] += 100 // the relative offset
	must(t, vfs.WriteFile(mem, path, bad))
	m = openManager(t, Config{FS: mem, Stepped: true})
	must(t, errors.Join(create(t, m, testTP, testLogConfig()).Load(), m.Close()))
	if now, _ := vfs.ReadFile(mem, path, 1000); !slices.Equal(now, good) {
		t.Errorf("the index is %v, want %v", now, good)
	}
}

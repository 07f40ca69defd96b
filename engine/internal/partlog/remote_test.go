package partlog_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	. "kserver/engine"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
	"kserver/internal/testkit/sweep"
)

// tieredLog is a tiered log on a file system with faults. It keeps nothing locally that is uploaded.
type tieredLog struct {
	*Log
	m     *LogManager
	t     *testing.T
	mem   *vfs.Mem
	fault *vfs.Fault
	clock *manualClock
	close func() error
}

func tieredConfig() LogConfig {
	cfg := testLogConfig()
	cfg.Tiered, cfg.LocalRetentionMs, cfg.LocalRetentionBytes = true, -1, 0
	return cfg
}

// openTiered returns the log as startup finds it, without its topic's settings, or else creates it.
func openTiered(t *testing.T, mem *vfs.Mem) *tieredLog {
	t.Helper()
	l := &tieredLog{t: t, mem: mem, fault: vfs.NewFault(mem), clock: newManualClock()}
	m := openManager(t, Config{FS: l.fault, Clock: l.clock, Stepped: true, Dirs: []string{"/a", "/b"}})
	l.m, l.close = m, sync.OnceValue(m.Close)
	t.Cleanup(func() { _ = l.close() }) // its disk may be gone
	var found bool
	if l.Log, found = m.Log(testTP); !found {
		l.Log = create(t, m, testTP, tieredConfig())
	}
	if err := l.Load(); err != nil {
		t.Fatal(err)
	}
	return l
}

// filledTiered returns a log of four segments with ten offsets and one leader epoch each, and an empty
// active segment. Producer 7 has a transaction from offset 12 that is aborted at offset 25.
func filledTiered(t *testing.T) *tieredLog {
	t.Helper()
	l := openTiered(t, vfs.NewMem())
	for offset := range int64(40) {
		b := batchSpec{}.Build(t)
		switch offset {
		case 12:
			b = batchSpec{PID: 7, Txn: true}.Build(t)
		case 25:
			b = txnMarker(t, 7, 0, false, l.clock.Now().UnixMilli())
		}
		b.SetBaseOffset(offset)
		b.SetPartitionLeaderEpoch(int32(offset/10 + 1))
		_, err := l.AppendAsFollower(b, int32(offset/10+1))
		l.must(err)
		if offset%10 == 9 {
			l.must(l.Seal())
		}
	}
	l.m.Step()
	l.UpdateHighWatermark(40)
	return l
}

func (l *tieredLog) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// evict deletes the local segments below end.
func (l *tieredLog) evict(end int64) {
	l.t.Helper()
	l.SetUploaded(end)
	l.must(l.m.RunRetention())
}

// move moves the log to the other directory.
func (l *tieredLog) move() error {
	l.m.AllFound()
	l.m.SetBrokerEpoch(1)
	err := l.m.MoveLog(l.Log, "/b")
	if runFor(l.m, l.clock, time.Second); err == nil && l.Dir() != "/b" {
		err = errors.New("the log has not moved")
	}
	return err
}

// state returns the start, the local start and the end, the epochs, and where the open transactions begin.
func (l *tieredLog) state() string {
	var open []int64
	for _, p := range l.OpenTxns() {
		open = append(open, p.CurrentTxnStartOffset)
	}
	return fmt.Sprint(l.LogStartOffset(), l.LocalLogStartOffset(), l.LogEndOffset(), partlog.ViewOf(l.Log).Epochs(), open)
}

func (l *tieredLog) expect(want string) {
	l.t.Helper()
	if got := l.state(); got != want {
		l.t.Fatalf("the log is %q, want %q", got, want)
	}
}

const allEpochs = "[{1 0} {2 10} {3 20} {4 30}]"

func TestLocalRetentionDeletesOnlyUploadedSegments(t *testing.T) {
	l := filledTiered(t)
	l.evict(0)
	l.expect("0 0 40 " + allEpochs + " []")
	if end := l.LocalRetentionEnd(); end != 40 {
		t.Errorf("local retention waits for the offsets below %d, want 40", end)
	}
	l.evict(29)
	l.expect("0 20 40 " + allEpochs + " []")
	if _, err := l.Read(19, 100, 40, true); !errors.Is(err, ErrOffsetMoved) {
		t.Errorf("read of a remote offset: %v", err)
	}
	if err := l.TruncateTo(19); !errors.Is(err, ErrOffsetMoved) {
		t.Errorf("truncation to a remote offset: %v", err)
	}
	l.must(l.SetLogStartOffset(15))
	if _, err := l.Read(14, 100, 40, true); !errors.Is(err, ErrOffsetOutOfRange) {
		t.Errorf("read of a deleted offset: %v", err)
	}
	openTiered(t, l.mem.Crash(1)).expect("15 20 40 [{2 15} {3 20} {4 30}] []")
}

// TestTieredLogOnFullDisk: a follower's appends ignore the reserve, so it can fill its disk while the
// store is down.
func TestTieredLogOnFullDisk(t *testing.T) {
	l := filledTiered(t)
	l.mem.SetCapacity(1 << 20)
	free, total, err := l.mem.FreeBytes("/a")
	l.must(err)
	l.mem.SetCapacity(total - free)
	if err := l.Unreplicated().RestartAt(90, 0, nil, nil); !errors.Is(err, ErrDiskFull) {
		t.Errorf("restart: %v", err)
	}
	l.evict(40)
	l.expect("0 40 40 " + allEpochs + " []")
}

func TestTruncationLowersUploaded(t *testing.T) {
	l := filledTiered(t)
	l.SetUploaded(40)
	l.must(l.TruncateTo(30))
	_, err := l.AppendAsLeader(batchSpec{}.Build(t), AppendOptions{LeaderEpoch: 5})
	l.must(err)
	l.UpdateHighWatermark(31)
	l.must(l.m.RunRetention())
	l.expect("0 30 31 [{1 0} {2 10} {3 20} {5 30}] []")
}

func TestTruncationToLocalStartKeepsOpenTransactions(t *testing.T) {
	l := filledTiered(t)
	l.evict(20)
	l.must(l.TruncateTo(20))
	l.expect("0 20 20 [{1 0} {2 10}] [12]")
}

func TestLocalRetentionSealsIdleSegment(t *testing.T) {
	for name, ahead := range map[string]time.Duration{"current timestamp": 0, "future timestamp": 50 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			l, cfg := openTiered(t, vfs.NewMem()), tieredConfig()
			cfg.LocalRetentionMs, cfg.LocalRetentionBytes = 1000, -1
			l.SetConfig(cfg)
			written := l.clock.Now()
			appendBatch(t, l.Log, batchSpec{TS: written.Add(ahead).UnixMilli()})
			l.must(l.fault.SetModTime(segmentsOf(l.Log)[0].Path(), written))
			l.m.Step()
			l.UpdateHighWatermark(1)
			for _, segments := range []int{1, 2} {
				l.evict(0)
				if got := len(l.Segments()); got != segments {
					t.Fatalf("%d segments, want %d", got, segments)
				}
				l.clock.Advance(2 * time.Second)
			}
			if bytes, oldest := UploadsOf(l.Log).Pending(0); bytes != l.Size() || !oldest.Equal(written) {
				t.Errorf("pending: %d bytes since %v, want %d since %v", bytes, oldest, l.Size(), written)
			}
			l.evict(1)
			l.expect("0 1 1 [{1 0}] []")
		})
	}
}

// withActiveRecord is filledTiered with a committed record in the active segment.
func withActiveRecord(t *testing.T) *tieredLog {
	l := filledTiered(t)
	_, err := l.AppendAsLeader(batchSpec{}.Build(t), AppendOptions{LeaderEpoch: 4})
	l.must(err)
	l.m.Step()
	l.UpdateHighWatermark(41)
	return l
}

// Each further segment is another upload, so a log that rolled at each check would never catch up with a slow store.
func TestLocalRetentionSealsNothingBehindABacklog(t *testing.T) {
	l := withActiveRecord(t)
	for _, c := range []struct{ uploaded, activeBase int64 }{{0, 40}, {30, 40}, {40, 41}} {
		l.evict(c.uploaded)
		if segments := l.Segments(); segments[len(segments)-1].BaseOffset != c.activeBase {
			t.Errorf("with %d offsets uploaded the segments are %v, want the last at %d", c.uploaded, segments, c.activeBase)
		}
	}
}

func TestRetentionDeletesWithoutSpaceForARoll(t *testing.T) {
	for name, c := range map[string]struct {
		uploaded, retentionBytes int64
		full, after              string // the start and the local start, before and after there is space again
	}{
		"sealed segments uploaded": {40, -1, "0 40", "0 40"},
		"all segments uploaded":    {41, -1, "0 40", "0 41"},
		"all segments expired":     {0, 0, "40 40", "41 41"},
	} {
		t.Run(name, func(t *testing.T) {
			l, cfg := withActiveRecord(t), tieredConfig()
			starts := func() string { return fmt.Sprint(l.LogStartOffset(), l.LocalLogStartOffset()) }
			cfg.RetentionBytes = c.retentionBytes
			l.SetConfig(cfg)
			l.fault.AddRule(vfs.Rule{Op: vfs.OpCreate, Glob: "*41.log", Count: 1, Err: syscall.ENOSPC})
			l.SetUploaded(c.uploaded)
			if err := l.m.RunRetention(); !errors.Is(err, ErrDiskFull) || starts() != c.full {
				t.Errorf("got %s and %v, want %s and ErrDiskFull", starts(), err, c.full)
			}
			l.evict(c.uploaded)
			if segments := l.Segments(); starts() != c.after || segments[len(segments)-1].BaseOffset != 41 {
				t.Errorf("with space, got %s and %+v, want %s and a roll", starts(), segments, c.after)
			}
		})
	}
}

// TestTotalRetentionOfTieredLog checks that segments expire without an upload, but not before the
// remote part does.
func TestTotalRetentionOfTieredLog(t *testing.T) {
	l, cfg := openTiered(t, vfs.NewMem()), tieredConfig()
	cfg.RetentionMs = time.Hour.Milliseconds()
	l.SetConfig(cfg)
	for i, age := range []time.Duration{0, 2 * time.Hour} {
		appendBatch(t, l.Log, batchSpec{TS: l.clock.Now().Add(-age).UnixMilli()})
		l.UpdateHighWatermark(int64(i + 1))
		l.evict(1)
	}
	l.expect("0 1 2 [{1 0}] []")
	l.clock.Advance(61 * time.Minute)
	l.evict(1)
	l.expect("2 2 2 [{1 2}] []")
}

func TestRestartIsRefused(t *testing.T) {
	l := filledTiered(t)
	l.Lead(5)
	for name, c := range map[string]struct{ got, want error }{
		"damaged snapshot":    {l.AsLeader(5).RestartAt(90, 0, nil, []byte("no snapshot")), ErrCorrupt},
		"epochs out of order": {l.AsLeader(5).RestartAt(90, 0, []EpochEntry{{Epoch: 2}, {Epoch: 1, Start: 5}}, nil), ErrCorrupt},
		"start after the end": {l.AsLeader(5).RestartAt(90, 91, nil, nil), ErrCorrupt},
		"no longer following": {l.AsFollower(4).RestartAt(90, 0, nil, nil), ErrFencedEpoch},
	} {
		if !errors.Is(c.got, c.want) {
			t.Errorf("%s: %v", name, c.got)
		}
	}
	l.expect("0 0 40 " + allEpochs + " []")
}

// TestTieredLogSurvivesCrashes crashes at every step of each change to a log whose first segment is
// remote. The log must then be in one of the listed states, of which the last is the result.
func TestTieredLogSurvivesCrashes(t *testing.T) {
	t.Parallel()
	before := "0 10 40 " + allEpochs + " []"
	prefixes := []string{before, "0 10 30 [{1 0} {2 10} {3 20}] []", "0 10 20 [{1 0} {2 10}] [12]", "0 10 10 [{1 0}] []"}
	source, err := UploadsOf(filledTiered(t).Log).OpenSealed(10)
	if err != nil {
		t.Fatal(err)
	}
	source.Range.Release()
	for name, c := range map[string]struct {
		change func(*tieredLog) error
		states []string
	}{
		"local retention": {
			func(l *tieredLog) error { l.SetUploaded(40); return l.m.RunRetention() },
			[]string{before, "0 40 40 " + allEpochs + " []"},
		},
		"local retention of the active segment": {
			func(l *tieredLog) error {
				_, err := l.AppendAsLeader(batchSpec{}.Build(l.t), AppendOptions{LeaderEpoch: 4})
				l.m.Step()
				l.UpdateHighWatermark(41)
				l.SetUploaded(41)
				return errors.Join(err, l.m.RunRetention())
			},
			[]string{before, "0 10 41 " + allEpochs + " []", "0 40 41 " + allEpochs + " []", "0 41 41 " + allEpochs + " []"},
		},
		"truncation": {func(l *tieredLog) error { return l.TruncateTo(10) }, prefixes},
		"full truncation": {
			func(l *tieredLog) error { return l.TruncateFullyAndStartAt(3) },
			append(slices.Clone(prefixes), "0 0 0 [] []", "3 3 3 [] []"),
		},
		"restart": {
			func(l *tieredLog) error {
				return l.Unreplicated().RestartAt(90, 5, []EpochEntry{{Epoch: 1}, {Epoch: 9, Start: 8}}, source.Producers)
			},
			append(slices.Clone(prefixes), "5 90 90 [{1 5} {9 8}] [12]"),
		},
		"tiering turned off": {
			func(l *tieredLog) error { l.SetConfig(testLogConfig()); l.m.Step(); return homeOf(l.Log).Offline() },
			[]string{before, "10 10 40 [{2 10} {3 20} {4 30}] []"},
		},
		"move": {(*tieredLog).move, []string{before}},
	} {
		t.Run(name, func(t *testing.T) {
			begin := func() *tieredLog { l := filledTiered(t); l.evict(10); return l }
			l, result := begin(), c.states[len(c.states)-1]
			l.fault.StartLog()
			l.must(c.change(l))
			steps := len(l.fault.Log())
			l.expect(result)
			for seed := range uint64(3) {
				openTiered(t, l.mem.Crash(seed)).expect(result)
			}
			for step := range steps {
				l := begin()
				l.fault.CrashAfter(step)
				_ = c.change(l) // the disk is gone
				for seed := range sweep.Pick[uint64](1, 3) {
					l := openTiered(t, l.mem.Crash(seed))
					l.must(l.m.RunRetention()) // without the topic's settings
					got := l.state()
					if !slices.Contains(c.states, got) {
						t.Fatalf("crash at step %d of %d, seed %d: the log is %q", step, steps, seed, got)
					}
					l.must(l.close())
					openTiered(t, l.mem).expect(got)
				}
			}
		})
	}
}

func TestDamagedRemotePartKeepsLogStart(t *testing.T) {
	l := filledTiered(t)
	l.evict(20)
	l.must(l.close())
	l.must(vfs.WriteFile(l.mem, filepath.Join(pathOf(l.Log), ondisk.RemotePartFile), []byte("damaged")))
	openTiered(t, l.mem).expect("0 20 40 " + allEpochs + " []")
}

// A crash before the next checkpoint must not make segments that were deleted on purpose look missing.
func TestDeletedSegmentsAreNotPresumedRemote(t *testing.T) {
	expiring := func(cfg LogConfig) LogConfig { cfg.RetentionBytes = 0; return cfg }
	for name, change := range map[string]func(*tieredLog){
		"DeleteRecords":      func(l *tieredLog) { l.evict(20); l.must(l.SetLogStartOffset(40)); l.evict(20) },
		"the leader's start": func(l *tieredLog) { l.must(l.Unreplicated().FollowLogStart(40)); l.evict(0) },
		"full truncation":    func(l *tieredLog) { l.must(l.TruncateFullyAndStartAt(40)) },
		"total retention":    func(l *tieredLog) { l.SetConfig(expiring(tieredConfig())); l.evict(0) },
		"retention before tiering": func(l *tieredLog) {
			l.SetConfig(expiring(testLogConfig()))
			l.evict(0)
			l.SetConfig(tieredConfig())
			l.m.Step()
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := filledTiered(t)
			change(l)
			l = openTiered(t, l.mem.Crash(1))
			l.SetConfig(tieredConfig())
			if start := l.LogStartOffset(); start != 40 {
				t.Errorf("the log starts at offset %d, want 40", start)
			}
		})
	}
}

// Kafka checkpoints no start for a log that starts at its first segment.
func TestTieringAnUnloadedLogPresumesNothing(t *testing.T) {
	l := filledTiered(t)
	untiered := testLogConfig()
	untiered.RetentionBytes = 0
	l.SetConfig(untiered)
	l.evict(0)
	l.must(l.close())
	l.must(l.mem.Remove(filepath.Join(l.Dir(), "log-start-offset-checkpoint")))
	m := openManager(t, Config{FS: l.mem, Clock: l.clock, Stepped: true, Dirs: []string{"/a", "/b"}})
	defer m.Close()
	found, _ := m.Log(testTP)
	found.SetConfig(testLogConfig())
	found.SetConfig(tieredConfig())
	if start := found.LogStartOffset(); start != 40 {
		t.Errorf("the log starts at offset %d, want 40", start)
	}
	m.Step()
	l = openTiered(t, l.mem.Crash(1))
	l.SetConfig(tieredConfig())
	if start := l.LogStartOffset(); start != 40 {
		t.Errorf("after a crash, the log starts at offset %d, want 40", start)
	}
}

func TestMissingRemotePartKeepsLogStart(t *testing.T) {
	l := filledTiered(t)
	l.evict(20)
	l.must(l.close())
	l.must(l.mem.Remove(filepath.Join(pathOf(l.Log), ondisk.RemotePartFile)))
	l = openTiered(t, l.mem)
	l.SetConfig(tieredConfig())
	l.expect("0 20 40 " + allEpochs + " []")
	l.must(l.move())
	l.must(l.close())
	l = openTiered(t, l.mem)
	l.SetConfig(tieredConfig())
	l.evict(30)
	openTiered(t, l.mem.Crash(1)).expect("0 30 40 " + allEpochs + " []")
}

func TestUndoneRepairKeepsRemotePart(t *testing.T) {
	l := filledTiered(t)
	l.evict(20)
	var err error
	l.Log, err = l.m.BeginRepair(l.Log, testTID, 5)
	l.must(err)
	l.expect("0 0 0 [] []")
	l.Log, err = l.m.UndoRepair(l.Log, false)
	l.must(err)
	l.expect("0 20 40 " + allEpochs + " []")
	l.m.RunScrub()
	if damaged := l.m.Damaged(); len(damaged) > 0 {
		t.Errorf("damage: %+v", damaged)
	}
}

// Once a checkpoint has the end of such a log, its remote part may be forgotten, and only a segment then shows that no file is lost.
func TestInterruptedFirstRestartLeavesASegmentAfterTheLoad(t *testing.T) {
	for operations := range 30 {
		l := openTiered(t, vfs.NewMem())
		l.fault.CrashAfter(operations)
		_ = l.Unreplicated().RestartAt(10, 0, []EpochEntry{{}}, nil) // the crash may end it
		again := openTiered(t, l.mem.Kill())
		files, err := ondisk.ListLogFiles(again.mem, pathOf(again.Log))
		if end := again.LogEndOffset(); end > 0 && !slices.Contains(files.Bases, end) {
			t.Errorf("after %d operations, the log ends at %d and has the segments %v: %v", operations, end, files.Bases, err)
		}
	}
}

// TestUnsyncedLogKeepsUploadedRecords: the remote segment ends at offset 15, and the deleted local one at 10.
// A leader whose log ended in between could neither keep that remote segment nor upload its records again.
func TestUnsyncedLogKeepsUploadedRecords(t *testing.T) {
	for name, c := range map[string]struct {
		localBytes int64
		want       error
	}{"the active segment stays": {1, nil}, "its roll fails": {0, ErrDiskFull}} {
		t.Run(name, func(t *testing.T) {
			l, cfg := openTiered(t, vfs.NewMem()), tieredConfig()
			cfg.FlushMessages, cfg.LocalRetentionBytes = 1000, c.localBytes
			for offset := range 15 {
				appendBatch(t, l.Log, batchSpec{})
				if offset == 9 {
					l.must(l.Seal())
					l.m.Step()
					l.SetConfig(cfg)
				}
			}
			l.UpdateHighWatermark(15)
			l.SetUploaded(15)
			l.fault.AddRule(vfs.Rule{Op: vfs.OpCreate, Glob: "*15.log", Err: syscall.ENOSPC})
			if err := l.m.RunRetention(); !errors.Is(err, c.want) {
				t.Fatalf("got %v, want %v", err, c.want)
			}
			for seed := range uint64(20) {
				after := openTiered(t, l.mem.Crash(seed))
				if start, end := after.LocalLogStartOffset(), after.LogEndOffset(); start != 10 || end != 15 {
					t.Fatalf("seed %d: the local offsets are %d to %d, want 10 to 15", seed, start, end)
				}
			}
		})
	}
}

package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
	"kserver/internal/clock"
)

var moveDirs = []string{"/a", "/b"}

// moveRate lets a move copy one test batch in each step.
const moveRate = 1000

// openForMoves opens a stepped manager on moveDirs whose rounds use the journal.
func openForMoves(fsys vfs.FS, clock *manualClock) (*LogManager, error) {
	m, err := tryOpen(Config{Dirs: moveDirs, FS: fsys, Clock: clock, Stepped: true, JournalBytes: 256 << 10, journalAfter: 1})
	if err == nil {
		m.SetBrokerEpoch(1)
		m.SetMoveRate(moveRate)
	}
	return m, err
}

// moveFixture is a log in /a with 30 batches of an idempotent producer.
type moveFixture struct {
	*testing.T
	mem   *vfs.Mem
	fault *vfs.Fault
	clock *manualClock
	m     *LogManager
	l     *Log
	seq   int32
}

func newMoveFixture(t *testing.T) *moveFixture {
	x := &moveFixture{T: t, mem: vfs.NewMem(), clock: newManualClock()}
	x.fault = vfs.NewFault(x.mem)
	x.open()
	t.Cleanup(func() { _ = x.m.Close() }) // fails if a test has broken a disk
	x.append(30)
	return x
}

func (x *moveFixture) open() {
	m, err := openForMoves(x.fault, x.clock)
	x.must(err)
	x.m, x.l = m, create(x, m, testTP, testLogConfig())
	m.AllFound()
}

func (x *moveFixture) must(err error) {
	x.Helper()
	if err != nil {
		x.Fatal(err)
	}
}

func (x *moveFixture) append(n int) {
	for range n {
		appendBatch(x, x.l, batchSpec{PID: 7, Seq: x.seq, PadBytes: 100, TS: 1_700_000_000_000 + int64(x.seq)})
		x.seq++
	}
	waitDurable(x, x.l, x.l.LogEndOffset())
	x.l.UpdateHighWatermark(x.l.LogEndOffset())
}

// run lets d of virtual time pass.
func (x *moveFixture) run(d time.Duration) { runFor(x.m, x.clock, d) }

// partitionDirsOf lists the directories of testTP in all of moveDirs, without their ids.
func partitionDirsOf(fsys vfs.FS) (names []string) {
	for _, dir := range moveDirs {
		entries, _ := fsys.List(dir)
		for _, e := range entries {
			if name, id, _ := strings.Cut(e.Name, "."); name == testTP.String() {
				names = append(names, dir+"/"+name+id[min(len(id), 32):])
			}
		}
	}
	return names
}

// expectOnlyIn checks that the log is in dir, and that nothing else of it is left once files have been deleted.
func (x *moveFixture) expectOnlyIn(dir string) {
	x.Helper()
	x.run(2 * time.Minute)
	if got := partitionDirsOf(x.mem); x.l.Dir() != dir || !slices.Equal(got, []string{dir + "/t-0"}) || len(x.m.Futures()) > 0 {
		x.Fatalf("the log is in %s, not only in %s: directories %v, moves %v", x.l.Dir(), dir, got, x.m.Futures())
	}
}

func TestMoveKeepsTheLogInUse(t *testing.T) {
	x := newMoveFixture(t)
	x.must(x.l.AsFollower(5).BeginFirstCopy())
	want, size := readAll(t, x.l, 0), x.l.Size()
	pinned, err := x.l.Read(0, 1<<20, 30, true)
	x.must(err)
	x.must(x.m.MoveLog(x.l, "/b"))
	x.run(2 * time.Second)
	f := x.m.Futures()
	if len(f) != 1 || f[0].Dir != "/b" || f[0].Size == 0 || f[0].Size > 2*moveRate+200 || f[0].OffsetLag != 30-f[0].Size/(size/30) {
		t.Fatalf("after two seconds: %+v of %d bytes", f, size)
	}
	x.expectOnlyIn("/b")
	if b, err := readRange(pinned.Range); err != nil || !bytes.HasPrefix(want, b) {
		t.Fatalf("a range from before the move: %v", err)
	}
	pinned.Range.Release()
	if info := appendBatch(t, x.l, batchSpec{PID: 7, Seq: 26, PadBytes: 100}); !info.Duplicate || info.FirstOffset != 26 {
		t.Fatalf("a retry after the move: %+v", info)
	}
	if s := x.m.MoveStats(); s != (MoveStats{Completed: 1, Bytes: size}) {
		t.Fatalf("%+v, the log has %d bytes", s, size)
	}
	for range 2 {
		if at, _, _, _, err := x.l.OffsetForTimestamp(1_700_000_000_017, 30); err != nil || at != 17 {
			t.Fatalf("offset by timestamp: %d, %v", at, err)
		}
		if c := x.l.Completeness(); !bytes.Equal(readAll(t, x.l, 0), want) || c.State != Copying || c.Epoch != 5 || x.l.HighWatermark() != 30 {
			t.Fatalf("the log differs: first copy %+v, high watermark %d", c, x.l.HighWatermark())
		}
		x.must(x.m.Close())
		x.open()
	}
}

func TestMoveFollowsChangesOfTheLog(t *testing.T) {
	for name, change := range map[string]func(x *moveFixture){
		"truncation in the copied part": func(x *moveFixture) { x.must(x.l.TruncateTo(7)); x.seq = 7; x.append(2) },
		"truncation after it":           func(x *moveFixture) { x.must(x.l.TruncateTo(23)) },
		"full truncation":               func(x *moveFixture) { x.must(x.l.TruncateFullyAndStartAt(100)); x.seq = 0; x.append(3) },
		"retention":                     func(x *moveFixture) { x.must(x.l.SetLogStartOffset(21)); x.must(x.m.RunRetention()) },
		"appends":                       func(x *moveFixture) { x.append(20) },
	} {
		t.Run(name, func(t *testing.T) {
			x := newMoveFixture(t)
			x.must(x.m.MoveLog(x.l, "/b"))
			x.run(2 * time.Second)
			change(x)
			start := x.l.LogStartOffset()
			want, segments := readAll(t, x.l, start), x.l.Segments()
			x.expectOnlyIn("/b")
			x.must(x.m.Close())
			x.open()
			if x.l.LogStartOffset() != start || !bytes.Equal(readAll(t, x.l, start), want) || !slices.Equal(x.l.Segments(), segments) {
				t.Fatalf("start %d, segments %v; want %d, %v", x.l.LogStartOffset(), x.l.Segments(), start, segments)
			}
		})
	}
}

func TestMoveEndsWithoutSuccess(t *testing.T) {
	for name, tc := range map[string]struct {
		event  func(x *moveFixture)
		failed int64
	}{
		"moved back":   {func(x *moveFixture) { x.must(x.m.MoveLog(x.l, "/a")) }, 0},
		"target fills": {func(x *moveFixture) { x.fault.AddRule(vfs.Rule{Op: vfs.OpWrite, Glob: "/b/*/*", Err: syscall.ENOSPC}) }, 1},
		"damage": {func(x *moveFixture) {
			f, err := x.mem.OpenReadWrite(segmentsOf(x.l)[4].Path(), false)
			x.must(err)
			_, err = f.WriteAt([]byte{0xff}, 300)
			x.must(errors.Join(err, f.Close()))
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			x := newMoveFixture(t)
			x.must(x.m.MoveLog(x.l, "/b"))
			x.run(time.Second)
			tc.event(x)
			x.expectOnlyIn("/a")
			if s := x.m.MoveStats(); s.Failed != tc.failed || s.Pending+s.Completed != 0 || x.m.Dirs()[1].Err != nil {
				t.Fatalf("%+v, %v", s, x.m.Dirs()[1].Err)
			}
			if found := x.m.ScrubStats().Damaged > 0; found != (name == "damage") {
				t.Fatalf("damage reported: %v", found)
			}
		})
	}
}

func TestMoveOfADeletedLog(t *testing.T) {
	x := newMoveFixture(t)
	x.must(x.m.MoveLog(x.l, "/b"))
	x.run(time.Second)
	x.must(x.m.Delete(testTP))
	x.l = create(t, x.m, testTP, testLogConfig())
	x.expectOnlyIn("/a")
}

func TestDeletionDuringTheLastStepOfAMove(t *testing.T) {
	fsys, clock := &watchedFS{FS: vfs.NewMem()}, newManualClock()
	m, err := openForMoves(fsys, clock)
	must(t, err)
	l := create(t, m, testTP, testLogConfig())
	appendBatch(t, l, batchSpec{})
	must(t, m.MoveLog(l, "/b"))
	fsys.once(vfs.OpWrite, "partition.metadata", func() {
		appendBatch(t, l, batchSpec{})
		appendBatch(t, l, batchSpec{PadBytes: int(l.Config().SegmentBytes) - 100}) // so that two segments are left to copy
		fsys.once(vfs.OpWrite, ".log", func() { must(t, m.Delete(testTP)) })
	})
	runFor(m, clock, 2*time.Minute)
	if stats, left := m.MoveStats(), partitionDirsOf(fsys); stats.Failed > 0 || len(left) > 0 {
		t.Errorf("%+v, with the directories %v", stats, left)
	}
	must(t, m.Close())
}

// The target lists the partition before the copy arrives. After a crash, that must not make a deleted partition count as missing.
func TestCrashAfterADeletionDuringAMove(t *testing.T) {
	mem, clock := vfs.NewMem(), newManualClock()
	fsys := &watchedFS{FS: mem}
	m, err := openForMoves(fsys, clock)
	must(t, err)
	defer m.Close()
	l := create(t, m, testTP, testLogConfig())
	appendBatch(t, l, batchSpec{})
	must(t, m.MoveLog(l, "/b"))
	var crashed *vfs.Mem
	fsys.once(vfs.OpWrite, "/b/"+ondisk.RecoveryPointFile+".tmp", func() {
		appendBatch(t, l, batchSpec{}) // so that more is left to copy once the target lists the partition
		fsys.once(vfs.OpWrite, ".log", func() {
			must(t, m.Delete(testTP))
			crashed = mem.Kill()
		})
	})
	if runFor(m, clock, 2*time.Minute); crashed == nil {
		t.Fatal("the move has not reached its last step")
	}
	after, err := openForMoves(crashed, clock)
	must(t, err)
	defer after.Close()
	if l, found := after.Log(testTP); found {
		t.Errorf("the deleted partition is back: %v", l.Err())
	}
}

// Nor may a log that was never synced, and whose directory a power loss can take.
func TestCrashDuringTheMoveOfAnUnsyncedLog(t *testing.T) {
	mem, clock, cfg := vfs.NewMem(), newManualClock(), testLogConfig()
	fsys := &watchedFS{FS: mem}
	m, err := openForMoves(fsys, clock)
	must(t, err)
	defer m.Close()
	cfg.FlushMessages = 1000
	l := create(t, m, testTP, cfg)
	appendBatch(t, l, batchSpec{})
	must(t, m.MoveLog(l, "/b"))
	var crashed *vfs.Mem
	fsys.once(vfs.OpWrite, "/b/"+ondisk.RecoveryPointFile+".tmp", func() {
		appendBatch(t, l, batchSpec{}) // so that more is left to copy once the target lists the partition
		fsys.once(vfs.OpWrite, ".log", func() { crashed = mem.Crash(0) })
	})
	if runFor(m, clock, 2*time.Minute); crashed == nil {
		t.Fatal("the move has not reached its last step")
	}
	after, err := openForMoves(crashed, clock)
	must(t, err)
	defer after.Close()
	if l, found := after.Log(testTP); found && l.Err() != nil {
		t.Error(l.Err())
	}
}

func TestMoveMustFitTheTarget(t *testing.T) {
	x := newMoveFixture(t)
	free, _, err := x.mem.FreeBytes("/b")
	x.must(err)
	x.m.cfg.DiskReserveBytes = free - x.l.Size() + 1
	if err := x.m.MoveLog(x.l, "/b"); !errors.Is(err, ErrDiskFull) || len(partitionDirsOf(x.mem)) != 1 {
		t.Fatalf("%v, %v", err, partitionDirsOf(x.mem))
	}
}

// A directory is often emptied because it is full.
func TestMoveOutOfAFullDirectory(t *testing.T) {
	x := newMoveFixture(t)
	for _, op := range []vfs.Op{vfs.OpWrite, vfs.OpCreate} {
		x.fault.AddRule(vfs.Rule{Op: op, Glob: "/a/*", Err: syscall.ENOSPC})
		x.fault.AddRule(vfs.Rule{Op: op, Glob: "/a/*/*", Err: syscall.ENOSPC})
	}
	x.must(x.m.MoveLog(x.l, "/b"))
	x.expectOnlyIn("/b")
	x.append(1)
}

type gate struct {
	open         bool
	asked, ended int
}

func (g *gate) MayMove(*Log) bool { g.asked++; return g.open }
func (g *gate) MoveEnded(*Log)    { g.ended++ }

func TestMoveWaitsForItsListener(t *testing.T) {
	x := newMoveFixture(t)
	var g gate
	x.m.SetMoveListener(&g)
	x.m.SetBrokerEpoch(-1)
	x.must(x.m.MoveLog(x.l, "/b"))
	if x.run(20 * time.Second); g.asked > 0 {
		t.Fatal("asked before the losses were reported")
	}
	x.m.SetBrokerEpoch(2)
	x.append(3)
	if x.run(20 * time.Second); g.asked == 0 || g.ended > 0 || !Switching(x.l) || x.l.Dir() != "/a" {
		t.Fatalf("%+v, in %s", g, x.l.Dir())
	}
	g.open = true
	if x.expectOnlyIn("/b"); g.ended != 1 || Switching(x.l) {
		t.Fatalf("%+v", g)
	}
}

func TestMoveContinuesAfterARestart(t *testing.T) {
	x := newMoveFixture(t)
	want := readAll(t, x.l, 0)
	x.must(x.m.MoveLog(x.l, "/b"))
	x.run(time.Second)
	x.must(x.m.Close())
	x.open()
	if x.expectOnlyIn("/b"); !bytes.Equal(readAll(t, x.l, 0), want) {
		t.Fatal("the log differs")
	}
}

// The copy from before the restart is removed in the background, so it must not count against the target's space.
func TestResumedMoveNeedsRoomForOneCopy(t *testing.T) {
	x := newMoveFixture(t)
	x.must(x.m.MoveLog(x.l, "/b"))
	x.run(3 * time.Second)
	x.must(x.m.Close())
	m, err := openForMoves(x.fault, x.clock)
	x.must(err)
	x.m, x.l = m, create(t, m, testTP, testLogConfig())
	free, _, err := x.mem.FreeBytes("/b")
	x.must(err)
	m.cfg.DiskReserveBytes = free - x.l.Size() + 1
	m.AllFound()
	x.expectOnlyIn("/b")
}

func TestMoveRecordsThatTheTopicIsNotSynced(t *testing.T) {
	x := newMoveFixture(t)
	cfg := testLogConfig()
	cfg.FlushMessages = 1000
	x.l.SetConfig(cfg)
	x.must(x.m.MoveLog(x.l, "/b"))
	x.expectOnlyIn("/b")
	x.append(1)
	m, err := openForMoves(x.mem.Crash(0), x.clock)
	x.must(err)
	defer m.Close()
	if !m.MayHaveLostRecords(testTP) {
		t.Fatal("the loss of an unsynced record went unnoticed")
	}
}

func TestMoveOfACompactedLog(t *testing.T) {
	x := newMoveFixture(t)
	x.must(x.l.TruncateFullyAndStartAt(30))
	x.l.SetConfig(compactedConfig())
	put := func() {
		for i := range 60 {
			_, err := x.l.AppendAsLeader(one(fmt.Sprint("k", i%40), "value").Build(t), AppendOptions{LeaderEpoch: 1})
			x.must(err)
		}
		x.append(0)
	}
	put()
	x.must(x.m.RunCompaction())
	cleaned, cleanings := dirOf(x.l).CleanedTo(testTP), x.m.CleanerStats().Cleanings
	put()
	put()
	want := readAll(t, x.l, 30)
	x.must(x.m.MoveLog(x.l, "/b"))
	x.run(time.Second)
	x.must(x.m.RunCompaction()) // paused
	x.expectOnlyIn("/b")
	if got := dirOf(x.l).CleanedTo(testTP); cleaned == 0 || got != cleaned || !bytes.Equal(readAll(t, x.l, 30), want) {
		t.Fatalf("compacted up to %d, and to %d before the move", got, cleaned)
	}
	if x.must(x.m.RunCompaction()); x.m.CleanerStats().Cleanings == cleanings {
		t.Fatal("compaction does not resume")
	}
}

// Neither a replay of the first directory's journal nor the loss of its rename may bring the deleted log back.
func TestNameIsReusedInAnotherDirectory(t *testing.T) {
	for _, journaled := range []bool{true, false} {
		x := newMoveFixture(t)
		x.m.Step() // creates the journal
		tp := TopicPartition{Topic: "u"}
		for _, dir := range moveDirs {
			_ = x.m.Delete(tp) // there is none at first
			x.m.PreferDir(tp, dir)
			x.l, x.seq = create(t, x.m, tp, testLogConfig()), 0
			if !journaled {
				_, err := dirOf(x.l).SuspendJournal([]*Log{x.l})
				x.must(err)
			}
			x.append(1)
		}
		m, err := openForMoves(x.mem.Crash(0), x.clock)
		x.must(err)
		if l, ok := m.Log(tp); !ok || l.Dir() != "/b" {
			t.Fatalf("journaled %v: found %v", journaled, ok)
		}
		x.must(m.Close())
	}
}

func TestPlacement(t *testing.T) {
	x := newMoveFixture(t)
	n := int32(0)
	expect := func(want string, prefer string, cordoned ...string) {
		t.Helper()
		n++
		tp := TopicPartition{Topic: "u", Partition: n}
		if prefer != "" {
			x.m.PreferDir(tp, prefer)
		}
		x.m.SetCordoned(cordoned)
		if got := create(t, x.m, tp, testLogConfig()).Dir(); got != want {
			t.Fatalf("placed in %s, not in %s", got, want)
		}
	}
	expect("/a", "/a")
	expect("/a", "", "/b")
	expect("/a", "/b", "/b")
	expect("/b", "", "/a", "/b")
	expect("/b", "")
}

// TestSpaceOfEachDirectory: the balancer would otherwise overfill a cordoned directory's neighbors, or empty a
// directory whose space is about to be free.
func TestSpaceOfEachDirectory(t *testing.T) {
	m := openManager(t, Config{FS: vfs.NewMem(), Dirs: moveDirs, Stepped: true})
	l := create(t, m, testTP, testLogConfig())
	appendBatch(t, l, batchSpec{})
	size := l.Size()
	m.SetCordoned([]string{"/b"})
	must(t, m.Delete(testTP))
	if d := m.Space(); len(d) != 2 || d[0].Cordoned || !d[1].Cordoned || d[0].Free == 0 || d[0].Deleted != size || d[1].Deleted != 0 {
		t.Errorf("%d bytes were deleted: %+v", size, d)
	}
	must(t, m.Close())
}

// moveCrash is a workload that moves a log to /b and back while the log changes.
type moveCrash struct {
	t     *testing.T
	clock *manualClock
	m     *LogManager
	l     *Log

	written []byte  // every batch given to the log
	durable int     // bytes of written that were acknowledged
	aborted []int64 // offsets of the abort markers given to the log
	start   int64   // the acknowledged log start offset
	seq     int32
}

func (c *moveCrash) append(b []byte, origin Origin) error {
	_, err := c.l.AppendAsLeader(b, AppendOptions{LeaderEpoch: 1 + c.seq/8, Origin: origin})
	c.written = append(c.written, b...)
	return err
}

// put appends to the log, and lets the move run before the append is committed.
func (c *moveCrash) put() error {
	if err := c.append(batchSpec{PID: 7, Seq: c.seq, PadBytes: 150}.Build(c.t), OriginClient); err != nil {
		return err
	}
	if pid := int64(100 + c.seq); c.seq%5 == 0 {
		c.aborted = append(c.aborted, c.l.LogEndOffset()+1)
		if err := c.append(batchSpec{PID: pid, Txn: true}.Build(c.t), OriginClient); err != nil {
			return err
		}
		if err := c.append(txnMarker(c.t, pid, 0, false, 1_700_000_000_000), OriginCoordinator); err != nil {
			return err
		}
	}
	c.seq++
	c.clock.Advance(time.Second)
	c.m.Step()
	if c.l.DurableEndOffset() < c.l.LogEndOffset() {
		return errStopped
	}
	c.durable = len(c.written)
	c.l.UpdateHighWatermark(c.l.LogEndOffset())
	return nil
}

// run returns nil if the log has made both moves.
func (c *moveCrash) run(fsys vfs.FS, before func()) (err error) {
	if c.m, err = openForMoves(fsys, c.clock); err != nil {
		c.t.Fatal(err)
	}
	c.l = create(c.t, c.m, testTP, testLogConfig())
	for range 6 {
		if err := c.put(); err != nil {
			c.t.Fatal(err)
		}
	}
	before()
	c.m.SetMoveRate(20_000)
	for _, dir := range []string{"/b", "/a"} {
		if err := c.m.MoveLog(c.l, dir); err != nil {
			return err
		}
		if err := c.l.SetLogStartOffset(c.start + 1); err != nil {
			return err
		}
		c.start++
		for len(c.m.Futures()) > 0 {
			if err := c.put(); err != nil {
				return err
			}
		}
		if err := c.put(); err != nil || c.l.Dir() != dir {
			return errStopped
		}
	}
	return nil
}

// check opens the disks and compares the log with what was acknowledged. Then the log must be able to move.
func (c *moveCrash) check(mem *vfs.Mem) error {
	m, err := openForMoves(mem, c.clock)
	if err != nil {
		return err
	}
	defer m.Close()
	l, err := m.Reopen(testTP, testTID, testLogConfig())
	if err != nil {
		return err
	}
	m.AllFound()
	m.SetMoveRate(math.MaxInt64)
	for _, dir := range []string{"", "/b"} {
		if dir != "" {
			err = m.MoveLog(l, dir)
			runFor(m, c.clock, 100*time.Millisecond)
		}
		start, got := l.LogStartOffset(), []byte(nil)
		if err == nil {
			got, err = tryReadAll(l, start)
		}
		if err != nil {
			return err
		}
		skipped := 0
		for _, b := range batches(c.t, c.written)[:start] {
			skipped += len(b)
		}
		if start < c.start || skipped+len(got) < c.durable || !bytes.HasPrefix(c.written[skipped:], got) {
			return fmt.Errorf("%d bytes from offset %d; %d bytes from offset %d were acknowledged", len(got), start, c.durable-skipped, c.start)
		}
		txns, err := l.AbortedTxns(0, partlog.NoOffset)
		if n, _ := slices.BinarySearch(c.aborted, l.LogEndOffset()); err != nil || len(txns) != n {
			return fmt.Errorf("aborted transactions %v, markers at %v: %v", txns, c.aborted[:n], err)
		}
	}
	c.clock.Advance(time.Minute)
	m.Step()
	if names := partitionDirsOf(mem); !slices.Equal(names, []string{"/b/t-0"}) {
		return fmt.Errorf("directories %v", names)
	}
	return nil
}

// startWithout starts and stops a manager for which one directory is offline. If the log is available then,
// it gets one more acknowledged record.
func (c *moveCrash) startWithout(mem *vfs.Mem, dir string) error {
	m, err := openForMoves(vfs.NewFault(mem, vfs.Rule{Glob: dir + "/" + ondisk.LockFile, Err: syscall.EIO}), c.clock)
	if err != nil {
		return err
	}
	m.AssumeAbsentDir()
	l, err := m.Reopen(testTP, testTID, testLogConfig())
	if err != nil {
		return err
	}
	m.AllFound()
	if l.Load() == nil {
		size := 0
		for _, b := range batches(c.t, c.written)[:l.LogEndOffset()] {
			size += len(b)
		}
		if size < c.durable {
			return fmt.Errorf("without %s, the log has %d of %d acknowledged bytes", dir, size, c.durable)
		}
		c.l, c.written = l, slices.Clone(c.written[:size])
		c.aborted = slices.DeleteFunc(slices.Clone(c.aborted), func(at int64) bool { return at >= l.LogEndOffset() })
		if err := c.append(batchSpec{Value: "without " + dir}.Build(c.t), OriginClient); err != nil {
			return err
		}
		c.durable = len(c.written)
	}
	return m.Close()
}

// TestCrashDuringMove crashes after every file operation, and restarts with and without each directory.
func TestCrashDuringMove(t *testing.T) {
	t.Parallel()
	for n, finished := 0, false; !finished; n += stride() {
		c, mem := &moveCrash{t: t, clock: newManualClock()}, vfs.NewMem()
		fault := vfs.NewFault(mem)
		finished = c.run(fault, func() { fault.CrashAfter(n) }) == nil && !fault.Crashed()
		fault.CrashAfter(0)
		_ = c.m.Close() // all disk operations fail
		if finished && n < 200 || n > 2000 {
			t.Fatalf("the workload has %d operations", n)
		}
		for i, without := range []string{"", "", "", "/a", "/b"} {
			after, outcome := mem.Crash(uint64(n*i)), *c
			if i == 1 {
				after = mem.Kill()
			}
			var err error
			if without != "" {
				err = outcome.startWithout(after, without)
			}
			if err == nil {
				err = outcome.check(after)
			}
			if err != nil {
				t.Fatalf("crash after operation %d, variant %d: %v", n, i, err)
			}
		}
	}
}

// TestFaultDuringMove fails each kind of operation on each disk once, at every point. The workload goes on as far as it can.
func TestFaultDuringMove(t *testing.T) {
	t.Parallel()
	for _, rule := range []vfs.Rule{
		{Op: vfs.OpRename, Err: syscall.EIO}, {Op: vfs.OpRename, Err: syscall.EIO, After: true}, {Op: vfs.OpRename, Err: syscall.ENOSPC},
		{Op: vfs.OpSyncDir, Err: syscall.EIO}, {Op: vfs.OpSync, Err: syscall.EIO}, {Op: vfs.OpCreate, Err: syscall.ENOSPC},
	} {
		for n, fired := 1, true; fired; n++ {
			c, mem := &moveCrash{t: t, clock: newManualClock()}, vfs.NewMem()
			fault := vfs.NewFault(mem)
			fired, rule.Nth, rule.Count, rule.Fired = false, n, 1, func(vfs.Op, string) { fired = true }
			_ = c.run(fault, func() { fault.AddRule(rule) })
			fault.ClearRules()
			_ = c.m.Close() // a directory may be offline
			if err := c.check(mem.Crash(uint64(n))); err != nil {
				t.Fatalf("%s number %d fails with %v: %v", rule.Op, n, rule.Err, err)
			}
		}
	}
}

// TestMovesUnderLoad moves a log to and fro on real goroutines. Appends and reads must never fail.
func TestMovesUnderLoad(t *testing.T) {
	m := openManager(t, Config{
		Dirs: moveDirs, FS: vfs.NewMem(), Clock: clock.System, JournalBytes: 256 << 10, journalAfter: 1, MaxOpenFiles: 16,
	})
	defer m.Close()
	m.SetBrokerEpoch(1)
	cfg := testLogConfig()
	cfg.SegmentBytes = 4000
	l := create(t, m, testTP, cfg)
	const base = 1_700_000_000_000
	var stop atomic.Bool
	var wg sync.WaitGroup
	loop := func(step func(i int64) error) {
		wg.Go(func() {
			for i := int64(0); !stop.Load(); i++ {
				if err := step(i); err != nil {
					t.Error(err)
					stop.Store(true)
				}
			}
		})
	}
	loop(func(i int64) error {
		if _, err := l.AppendAsLeader(batchSpec{PID: 7, Seq: int32(i), TS: base + i}.Build(t), AppendOptions{LeaderEpoch: 1}); err != nil {
			return err
		}
		defer l.UpdateHighWatermark(i + 1)
		return l.WaitDurable(t.Context(), i+1)
	})
	loop(func(i int64) error { // DeleteRecords keeps the log short
		l.SetConfig(cfg)
		time.Sleep(time.Millisecond)
		if err := errors.Join(l.SetLogStartOffset(max(0, l.HighWatermark()-500)), m.RunRetention()); err != nil {
			return err
		}
		start, end := l.LogStartOffset(), l.HighWatermark()
		for at := start; at < end; at += 37 {
			found, _, _, _, err := l.OffsetForTimestamp(base+at, end)
			if _, rerr := l.ReadBatches(at, 100); err != nil || rerr != nil || found != at {
				return fmt.Errorf("offset %d: found %d by timestamp: %v, %v", at, found, err, rerr)
			}
		}
		return nil
	})
	for i := 1; i <= 40 && !stop.Load(); i++ {
		if err := m.MoveLog(l, moveDirs[i%2]); err != nil {
			t.Error(err)
		}
		for len(m.Futures()) > 0 {
			time.Sleep(time.Millisecond)
		}
	}
	stop.Store(true)
	wg.Wait()
	if s := m.MoveStats(); s.Completed != 40 {
		t.Fatalf("%+v", s)
	}
}

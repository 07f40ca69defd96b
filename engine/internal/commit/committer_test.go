package commit

import (
	"log/slog"
	"syscall"
	"testing"
	"time"

	"kserver/diskpolicy"
	"kserver/engine/internal/background"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/internal/clock"
)

// testLog is an Owner with one segment.
type testLog struct {
	State
	tp      ondisk.TopicPartition
	segment *segment.Segment
	appends int64
	busy    bool
}

func (l *testLog) TopicPartition() ondisk.TopicPartition { return l.tp }
func (l *testLog) TopicID() ([16]byte, bool)             { return [16]byte{1}, true }
func (l *testLog) Freeze(here place.Place) (Frozen, error) {
	if l.busy && !here.MayWait() {
		return Frozen{}, place.ErrWouldBlock
	}
	return Frozen{End: l.appends, Dir: l.segment.Dir()}, nil
}
func (l *testLog) Thaw()                {}
func (l *testLog) Committed()           {}
func (l *testLog) NeedsOwnDevice() bool { return false }

// bench is a committer with some logs.
type bench struct {
	*Committer
	background.Stepped
	t     *testing.T
	fault *vfs.Fault
	logs  []*testLog
}

// newBench returns a bench whose logs are in the journal.
func newBench(t *testing.T, logs int, journalBytes int64) *bench {
	b := newEmptyBench(t, vfs.NewMem(), logs, journalBytes)
	for range 2 {
		b.append(80, b.logs...)
		b.Step()
	}
	if b.Stats().Journal.Rounds == 0 {
		t.Fatal("nothing was journaled")
	}
	return b
}

func newEmptyBench(t *testing.T, fsys vfs.FS, logs int, journalBytes int64) *bench {
	b := &bench{t: t, fault: vfs.NewFault(fsys)}
	env := &disk.Env{
		Clock: clock.NewManual(time.Unix(1, 0)), Logger: slog.New(slog.DiscardHandler), Runner: &b.Stepped,
		Reserve: func(int64) int64 { return 0 },
	}
	env.FS = disk.NewFS(b.fault, env, "/data", func() {})
	b.Committer = New(disk.New(env, "/data", func() {}), Config{
		Device: diskpolicy.NewSampler(env.Clock.Now), EventLoops: true,
		SyncThreads: 1, Threads: func(int) int { return 1 }, OnFailed: func(error) {},
		JournalBytes: journalBytes, JournalAfter: 1, Crowded: func(int) bool { return false },
		JournalLocation: func() journal.Location { return journal.Location{LogDir: "/data"} }, NewID: func() [16]byte { return [16]byte{2} },
	})
	b.Start()
	pool := segment.NewPool(env.FS, logs, 0, b.NewGroup().Go)
	for i := range int32(logs) {
		l := &testLog{tp: ondisk.TopicPartition{Topic: "t", Partition: i}}
		l.Init(l, b.Committer)
		l.segment = pool.New("/data/"+l.tp.String(), 0, 0)
		b.must(env.FS.MkdirAll(l.segment.Dir()))
		b.logs = append(b.logs, l)
	}
	return b
}

func (b *bench) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// write appends without asking for a round.
func (b *bench) write(bytes int64, l *testLog) {
	s := l.segment
	f, err := s.AcquireToWrite()
	b.must(err)
	defer s.Release()
	start := s.Size()
	_, err = f.WriteAt(make([]byte, bytes), start)
	b.must(err)
	s.Publish(start + bytes)
	l.Wrote(s, start)
	l.appends++
}

func (b *bench) append(bytes int64, logs ...*testLog) {
	for _, l := range logs {
		b.write(bytes, l)
		b.Request(&l.State)
	}
}

// Each round counts only its own appends when it asks for goroutines.
func TestThreadsFollowTheAppends(t *testing.T) {
	b := newBench(t, 4, 1<<20)
	b.cfg.Threads = func(appends int) int { return appends }
	for _, n := range []int{4, 2} {
		b.append(80, b.logs[:n]...)
		if b.Step(); b.spare[0].threads != n {
			t.Errorf("a round with %d appends counted %d", n, b.spare[0].threads)
		}
	}
}

// A flush is spread over the rounds that follow, in steps of limited size, and ends before the journal is full.
func TestFlushIsPaced(t *testing.T) {
	const logs = 200
	b := newBench(t, logs, MinJournalFiles<<18)
	j, busy, most := b.journal, 0, 0
	b.must(b.Flush())
	if kept := j.openSegments.Load(); kept != 0 {
		t.Errorf("%d segments are kept open after a flush", kept)
	}
	for round, flushes := 0, j.flushes.Load(); j.flushes.Load() < flushes+3; round++ {
		before := j.flush
		done := 0
		if before != nil {
			done = before.done
		}
		b.append(80, b.logs[4*round%logs:][:4]...)
		if b.RunRound(); j.flushIsLate() {
			t.Fatal("the flush is late")
		}
		if b.Step(); before != nil && before.done > done {
			busy, most = busy+1, max(most, before.done-done)
		}
	}
	if busy < 9 || most > diskpolicy.MaxStepSyncs {
		t.Errorf("three flushes ran after %d rounds, with up to %d logs each time", busy, most)
	}
}

// A topic is switched to write.caching, and its producers are as fast as the disk. The flush must end all the same.
func TestFlushDoesNotChaseACachedLog(t *testing.T) {
	b := newBench(t, 2, 1<<20)
	for step := 0; b.Stats().Journal.Flushes == 0; step++ {
		if step == 10 {
			t.Fatal("the flush does not end")
		}
		b.write(2<<20, b.logs[0])
		b.keeper.flushStep(false)
	}
}

// The kernel reports a failed write only once. If a round gets the error, a flush must not take its own sync for a success.
func TestFailedSyncKeepsTheJournal(t *testing.T) {
	b := newBench(t, 2, 1<<20)
	b.append(3*diskpolicy.MinSyncBytes, b.logs[0]) // too large for the journal
	b.fault.AddRule(vfs.Rule{Op: vfs.OpSync, Glob: "/data/t-0/*.log", Count: 1, Err: syscall.EIO})
	b.RunRound()
	b.keeper.flushStep(false) // it began before the directory failed
	if b.journal.synced > 0 || b.journal.tail > 1 {
		t.Errorf("frames up to %d count as synced, and those below %d are freed", b.journal.synced, b.journal.tail)
	}
}

// Data that is durable only in the journal is written back gradually, not all at once when the journal is flushed.
func TestJournaledSegmentsAreWrittenBack(t *testing.T) {
	for _, batch := range []int64{4 << 10, 24 << 10} {
		enough := diskpolicy.Policy{}.WritebackBytes(batch)
		b, most := newBench(t, 2, MinJournalFiles<<20), int64(0)
		for range 2 * enough / batch {
			b.append(batch, b.logs...)
			b.Step()
			most = max(most, b.logs[0].segment.AwaitsWriteback())
		}
		if most < enough-2*batch || most >= enough+vfs.BlockBytes {
			t.Errorf("up to %d bytes were left to a flush, want nearly %d", most, enough)
		}
		if b.Stats().Journal.Flushes > 0 {
			t.Error("the journal was flushed, so this shows nothing")
		}
	}
}

// On a fast device, only rounds that are shared by several threads overlap, and only two of them.
func TestSharedRoundsOverlap(t *testing.T) {
	for threads, want := range map[int]int{1: 0, 3: 2} {
		b := newBench(t, 2, 1<<20)
		b.cfg.Threads = func(int) int { return threads }
		for range 3 {
			b.append(80, b.logs...)
			b.RunRound()
		}
		running := len(b.running)
		if b.Step(); running != want || b.logs[0].End() != b.logs[0].appends {
			t.Errorf("%d threads: %d rounds were in flight, and the durable end offset is %d", threads, running, b.logs[0].End())
		}
	}
}

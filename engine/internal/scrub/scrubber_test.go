package scrub_test

import (
	"errors"
	"log/slog"
	"math"
	"path/filepath"
	"testing"
	"time"

	"kserver/engine"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/logtest"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/place"
	"kserver/engine/internal/scrub"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

const dir, interval = "/data", time.Hour

// fixture is a log directory in memory, on which no background work runs.
type fixture struct {
	mem   *vfs.Mem
	clock *timerHookClock
	m     *engine.LogManager
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{mem: vfs.NewMem(), clock: &timerHookClock{ManualClock: logtest.NewManualClock()}}
	var err error
	f.m, err = engine.OpenLogManager(engine.Config{
		FS: f.mem, Dirs: []string{dir}, Clock: f.clock, Stepped: true, DiskReserveBytes: -1, ClusterID: "AAAAAAAAAAAAAAAAAAAAAA",
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.m.Close() })
	return f
}

// fill creates a log with durable batches.
func (f *fixture) fill(t *testing.T, partition int32, batches int) *partlog.Log {
	l := logtest.Create(t, f.m, partlog.TopicPartition{Topic: "t", Partition: partition}, logtest.SmallConfig())
	for range batches {
		logtest.AppendBatch(t, l, logtest.BatchSpec{Records: 2, Value: "filled"})
	}
	f.m.Step()
	return l
}

func (f *fixture) scrubber(bytesPerSecond float64) *scrub.Scrubber {
	env := &partlog.Env{Env: disk.Env{Clock: f.clock, Logger: slog.New(slog.DiscardHandler)}}
	env.FS = disk.NewFS(f.mem, &env.Env, dir, func() {})
	found := func(*partlog.Log, *segment.Segment, int64, error) bool { return true }
	return scrub.New(env, scrub.Config{Interval: interval, BytesPerSecond: bytesPerSecond, Found: found})
}

// flip flips a bit of a segment of the first log.
func (f *fixture) flip(t *testing.T, base, at int64) {
	t.Helper()
	logtest.FlipBits(t, f.mem, dir+"/t-0/"+ondisk.OffsetFileName(base)+".log", at, 0x10)
}

// The scrub finds a flipped bit in a record and reports its position. Readers get an error there, and
// can read everything else.
func TestScrubFindsDamage(t *testing.T) {
	f := newFixture(t)
	l, scrubber := f.fill(t, 0, 30), f.scrubber(math.MaxInt64)
	scrubber.Pass(logtest.HomeOf(l))
	if s := scrubber.Stats(); s.Damaged != 0 || s.Passes != 1 || int64(s.Bytes) != l.Size() {
		t.Fatalf("%+v of a good log of %d bytes", s, l.Size())
	}
	segments := l.Segments()
	base := segments[1].BaseOffset
	bad := logtest.Batches(t, logtest.ReadAll(t, l, base))[2]
	file, err := logtest.SegmentsOf(l)[1].Acquire()
	if err != nil {
		t.Fatal(err)
	}
	at, _, err := logtest.SegmentsOf(l)[1].Locate(file, bad.BaseOffset(), segments[1].Size, place.OnWorker)
	logtest.SegmentsOf(l)[1].Release()
	if err != nil {
		t.Fatal(err)
	}
	f.flip(t, base, at.Position+70)
	for range 2 { // a second pass finds nothing new
		scrubber.Pass(logtest.HomeOf(l))
		if s := scrubber.Stats(); s.Damaged != 1 {
			t.Fatalf("%+v", s)
		}
	}
	info, err := l.Read(base, 1<<20, l.LogEndOffset(), true)
	if err != nil || int64(info.Size) != at.Position {
		t.Fatalf("read up to the damage: %+v, %v, want %d bytes", info, err, at.Position)
	}
	info.Range.Release()
	_, refusal := l.Read(bad.BaseOffset(), 1<<20, l.LogEndOffset(), true)
	if !errors.Is(refusal, partlog.ErrCorrupt) || errors.Is(refusal, partlog.ErrStorage) {
		t.Fatalf("read at the damage: %v", refusal)
	}
	got := logtest.ReadAll(t, l, bad.NextOffset())
	if b, _, err := recordbatch.Next(got); err != nil || b.BaseOffset() != bad.NextOffset() {
		t.Fatalf("read behind the damage: %v", err)
	}
	if _, err := l.AppendAsLeader(logtest.BatchSpec{}.Build(t), partlog.AppendOptions{LeaderEpoch: 9}); err != nil {
		t.Fatalf("append to a log with damage elsewhere: %v", err)
	}
}

// An invalid header marks everything up to the next indexed batch as damaged.
func TestScrubSurvivesABadHeader(t *testing.T) {
	f := newFixture(t)
	l, scrubber := f.fill(t, 0, 30), f.scrubber(math.MaxInt64)
	base := l.Segments()[0].BaseOffset
	f.flip(t, base, 16) // magic
	scrubber.Pass(logtest.HomeOf(l))
	if s := scrubber.Stats(); s.Damaged != 1 || int64(s.Bytes) >= l.Size() || int64(s.Bytes) < l.Size()/2 {
		t.Fatalf("%+v", s)
	}
}

// An interrupted pass resumes at the same position after a restart.
func TestScrubResumes(t *testing.T) {
	f := newFixture(t)
	l, s := f.fill(t, 0, 30), f.scrubber(math.MaxInt64)
	segments := l.Segments()
	skipped := segments[0].Size + segments[1].Size
	reached := map[partlog.TopicPartition]int64{logtest.TP: segments[2].BaseOffset}
	if err := ondisk.WriteOffsetCheckpoint(f.mem, dir, scrub.CheckpointFile, reached); err != nil {
		t.Fatal(err)
	}
	d := logtest.HomeOf(l)
	if due := s.Due(d); due > 0 {
		t.Fatalf("goes on in %v", due)
	}
	s.Pass(d)
	if s := s.Stats(); int64(s.Bytes) != l.Size()-skipped || s.Passes != 1 {
		t.Fatalf("%+v, skipped %d of %d", s, skipped, l.Size())
	}
	if due := s.Due(d); due <= 0 {
		t.Fatal("the next pass begins at once")
	}
	s.Pass(d)
	if s := s.Stats(); int64(s.Bytes) != 2*l.Size()-skipped {
		t.Fatalf("the next pass does not begin at the beginning: %+v", s)
	}
}

// A new directory has nothing to scrub. The time of its first scrub is checkpointed later, so that the
// first syncs after startup serve clients.
func TestScrubOfANewDirectory(t *testing.T) {
	f := newFixture(t)
	d, s := logtest.HomeOf(f.fill(t, 0, 0)), f.scrubber(math.MaxInt64)
	noted := func() bool {
		_, err := f.mem.Stat(filepath.Join(dir, scrub.CheckpointFile))
		return err == nil
	}
	if due := s.Due(d); due != scrub.CheckpointInterval || noted() {
		t.Errorf("at the start: due in %v, written %v", due, noted())
	}
	f.clock.Advance(scrub.CheckpointInterval)
	if due := s.Due(d); due != interval || !noted() {
		t.Errorf("later: due in %v, written %v", due, noted())
	}
}

// timerHookClock calls onTimer, if it is set, whenever a timer is started.
type timerHookClock struct {
	*logtest.ManualClock
	onTimer func()
}

func (c *timerHookClock) AfterFunc(time.Duration, func()) func() {
	if c.onTimer != nil {
		c.onTimer()
	}
	return func() {}
}

// A shutdown in the middle of a segment does not complete the pass, and the next pass reads that segment again.
func TestScrubInterruptedWithinASegment(t *testing.T) {
	for name, batchesEach := range map[string]int{"last segment of a log": 3, "earlier segment": 40} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			first, second := f.fill(t, 0, batchesEach), f.fill(t, 1, batchesEach)
			d, size, slow := logtest.HomeOf(first), first.Size()+second.Size(), f.scrubber(1)
			f.clock.onTimer = slow.Stop // in the throttle, at the first batch
			slow.Pass(d)
			f.clock.onTimer = nil
			next := f.scrubber(math.MaxInt64)
			if due := next.Due(d); slow.Stats().Passes != 0 || due > 0 {
				t.Fatalf("%+v of %d bytes, and the next pass is due in %v", slow.Stats(), size, due)
			}
			next.Pass(d)
			if s := next.Stats(); s.Passes != 1 || int64(s.Bytes) != size {
				t.Errorf("%+v after %+v, of %d bytes", s, slow.Stats(), size)
			}
		})
	}
}

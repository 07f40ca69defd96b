package engine

import (
	"errors"
	"math"
	"path/filepath"
	"testing"
	"time"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/scrub"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// flipLog flips a byte of a log file.
func flipLog(t *testing.T, mem *vfs.Mem, base, at int64) {
	t.Helper()
	flipBits(t, mem, "/data/t-0/"+ondisk.OffsetFileName(base)+".log", at, 0x10)
}

func flipBits(t *testing.T, fsys vfs.FS, path string, at int64, bits byte) {
	t.Helper()
	f, err := fsys.OpenReadWrite(path, false)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, at); err != nil {
		t.Fatal(err)
	}
	b[0] ^= bits
	if _, err := f.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
}

// The scrub finds a flipped bit in a record and reports its position. Readers get an error there, and
// can read everything else.
func TestScrubFindsDamage(t *testing.T) {
	mem, _ := damageDisk(t, true)
	m := openManager(t, Config{FS: mem, Stepped: true})
	defer m.Close()
	l, _ := m.Log(testTP)
	m.scrub.Pass(m.dirs[0].Dir)
	if s := m.ScrubStats(); s.Damaged != 0 || s.Passes != 1 || int64(s.Bytes) != l.Size() {
		t.Fatalf("%+v of a good log of %d bytes", s, l.Size())
	}
	segments := l.Segments()
	base := segments[1].BaseOffset
	bad := batches(t, readAll(t, l, base))[2]
	f, err := segmentsOf(l)[1].Acquire()
	if err != nil {
		t.Fatal(err)
	}
	at, _, err := segmentsOf(l)[1].Locate(f, bad.BaseOffset(), segments[1].Size, false)
	segmentsOf(l)[1].Release()
	if err != nil {
		t.Fatal(err)
	}
	flipLog(t, mem, base, at.Position+70)
	for range 2 { // a second pass finds nothing new
		m.scrub.Pass(m.dirs[0].Dir)
		if s := m.ScrubStats(); s.Damaged != 1 {
			t.Fatalf("%+v", s)
		}
	}
	info, err := l.Read(base, 1<<20, l.LogEndOffset(), true)
	if err != nil || int64(info.Size) != at.Position {
		t.Fatalf("read up to the damage: %+v, %v, want %d bytes", info, err, at.Position)
	}
	info.Range.Release()
	if _, err := l.Read(bad.BaseOffset(), 1<<20, l.LogEndOffset(), true); !errors.Is(err, ErrCorrupt) || errors.Is(err, ErrStorage) {
		t.Fatalf("read at the damage: %v", err)
	}
	got := readAll(t, l, bad.NextOffset())
	if b, _, err := recordbatch.Next(got); err != nil || b.BaseOffset() != bad.NextOffset() {
		t.Fatalf("read behind the damage: %v", err)
	}
	if _, err := l.AppendAsLeader(batchSpec{}.build(t), AppendOptions{LeaderEpoch: 9}); err != nil {
		t.Fatalf("append to a log with damage elsewhere: %v", err)
	}
}

// An invalid header marks everything up to the next indexed batch as damaged.
func TestScrubSurvivesABadHeader(t *testing.T) {
	mem, _ := damageDisk(t, true)
	m := openManager(t, Config{FS: mem, Stepped: true})
	defer m.Close()
	l, _ := m.Log(testTP)
	if err := l.Load(); err != nil {
		t.Fatal(err)
	}
	base := l.Segments()[0].BaseOffset
	flipLog(t, mem, base, 16) // magic
	m.scrub.Pass(m.dirs[0].Dir)
	if s := m.ScrubStats(); s.Damaged != 1 || int64(s.Bytes) >= l.Size() || int64(s.Bytes) < l.Size()/2 {
		t.Fatalf("%+v", s)
	}
}

// An interrupted pass resumes at the same position after a restart.
func TestScrubResumes(t *testing.T) {
	mem, _ := damageDisk(t, true)
	clock := newManualClock()
	m := openManager(t, Config{FS: mem, Clock: clock, Stepped: true})
	l, _ := m.Log(testTP)
	segments := l.Segments()
	var skipped int64
	for _, s := range segments[:2] {
		skipped += s.Size
	}
	must(t, ondisk.WriteOffsetCheckpoint(mem, m.dirs[0].Path, scrub.CheckpointFile, map[TopicPartition]int64{testTP: segments[2].BaseOffset}))
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = openManager(t, Config{FS: mem, Clock: clock, Stepped: true})
	defer m.Close()
	l, _ = m.Log(testTP)
	if due := m.scrub.Due(m.dirs[0].Dir); due > 0 {
		t.Fatalf("goes on in %v", due)
	}
	m.scrub.Pass(m.dirs[0].Dir)
	if s := m.ScrubStats(); int64(s.Bytes) != l.Size()-skipped || s.Passes != 1 {
		t.Fatalf("%+v, skipped %d of %d", s, skipped, l.Size())
	}
	if due := m.scrub.Due(m.dirs[0].Dir); due <= 0 {
		t.Fatal("the next pass begins at once")
	}
	m.scrub.Pass(m.dirs[0].Dir)
	if s := m.ScrubStats(); int64(s.Bytes) != 2*l.Size()-skipped {
		t.Fatalf("the next pass does not begin at the beginning: %+v", s)
	}
}

// A new directory has nothing to scrub. The time of its first scrub is checkpointed later, so that the
// first syncs after startup serve clients.
func TestScrubOfANewDirectory(t *testing.T) {
	mem, clock := vfs.NewMem(), newManualClock()
	m := openManager(t, Config{FS: mem, Clock: clock, Stepped: true})
	defer m.Close()
	noted := func() bool {
		_, err := mem.Stat(filepath.Join(m.dirs[0].Path, scrub.CheckpointFile))
		return err == nil
	}
	if due := m.scrub.Due(m.dirs[0].Dir); due != scrub.CheckpointInterval || noted() {
		t.Errorf("at the start: due in %v, written %v", due, noted())
	}
	clock.Advance(scrub.CheckpointInterval)
	if due := m.scrub.Due(m.dirs[0].Dir); due != m.cfg.ScrubInterval || !noted() {
		t.Errorf("later: due in %v, written %v", due, noted())
	}
}

// timerHookClock calls onTimer, if it is set, whenever a timer is started.
type timerHookClock struct {
	*manualClock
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
			clock := &timerHookClock{manualClock: newManualClock()}
			m := openManager(t, Config{FS: vfs.NewMem(), Clock: clock, Stepped: true})
			defer m.Close()
			var size int64
			for partition := range int32(2) {
				l := create(t, m, TopicPartition{Topic: "t", Partition: partition}, testLogConfig())
				for range batchesEach {
					appendBatch(t, l, batchSpec{})
				}
				size += l.Size()
			}
			m.Step()

			d := m.dirs[0].Dir
			slow := scrub.New(&m.env, scrub.Config{BytesPerSecond: 1})
			clock.onTimer = slow.Stop // in the throttle, at the first batch
			slow.Pass(d)
			clock.onTimer = nil
			next := scrub.New(&m.env, scrub.Config{Interval: time.Hour, BytesPerSecond: math.MaxInt64})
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

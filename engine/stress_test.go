package engine

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"kserver/engine/vfs"
	"kserver/internal/clock"
)

// All background work runs without a pause, while one goroutine for each partition changes it in every way. Between two of its
// operations, each takes the image of a power loss, in which its partition must match its model. The verdict holds for every
// schedule. Run it with -race.
func TestAllWorkAtOnce(t *testing.T) {
	const partitions, crashes, operations = 6, 6, 50
	mem := vfs.NewMem()
	fsys := &watchedFS{FS: mem}
	fsys.watch(func(op vfs.Op, _ string, _ int) {
		if op != vfs.OpRead && op != vfs.OpWrite && rand.N(8) == 0 {
			time.Sleep(100 * time.Microsecond) // lets other work overtake
		}
	})
	strict := slog.New(slog.NewTextHandler(failingWriter{t}, &slog.HandlerOptions{Level: slog.LevelError}))
	m := openManager(t, Config{
		FS: fsys, Dirs: moveDirs, Clock: clock.System, Logger: strict, JournalBytes: 256 << 10, journalAfter: 1,
		CheckpointInterval: 5 * time.Millisecond, CheckpointBytes: 4 << 10, RetentionCheckInterval: 3 * time.Millisecond,
		Cleaner: CleanerConfig{Threads: 2, Backoff: 3 * time.Millisecond, DedupeBufferBytes: 1 << 16, IOBufferBytes: 8 << 10},
	})
	m.SetBrokerEpoch(1)
	var work sync.WaitGroup
	images := make([][]stressImage, partitions)
	for i := range images {
		work.Go(func() {
			p := newStressedPartition(t, m, int32(i))
			err := p.create()
			for n := 1; n <= crashes*operations && err == nil; n++ {
				if err = p.change(); err == nil && n%operations == 0 {
					images[i] = append(images[i], p.crash(mem))
				}
			}
			if err != nil {
				t.Errorf("%s: %v", p.tp, err)
			}
		})
	}
	work.Wait()
	t.Logf("%d moves, %d compactions", m.MoveStats().Completed, m.CleanerStats().Cleanings)
	must(t, m.Close())
	for _, image := range slices.Concat(images...) {
		after := openManager(t, Config{FS: image.disk, Dirs: moveDirs, Logger: strict, Stepped: true})
		image.check(t, after)
		after.Step() // recovers the other logs, which were in the middle of an operation
		must(t, after.Close())
	}
}

// failingWriter fails the test with all that is written to it.
type failingWriter struct{ t *testing.T }

func (w failingWriter) Write(b []byte) (int, error) {
	w.t.Errorf("%s", b)
	return len(b), nil
}

type stressRecord struct {
	key, value string
	epoch      int32
}

// stressModel is what a partition's owner has been promised.
type stressModel struct {
	tp      TopicPartition
	id      [16]byte
	cfg     LogConfig
	records []stressRecord // by offset
	start   int64          // of the last DeleteRecords
}

type stressedPartition struct {
	stressModel
	t     *testing.T
	m     *LogManager
	l     *Log
	rand  *rand.Rand
	epoch int32
}

func newStressedPartition(t *testing.T, m *LogManager, i int32) *stressedPartition {
	cfg := compactedConfig()
	cfg.Compact, cfg.Delete, cfg.RetentionBytes, cfg.MaxCompactionLagMs = i%3 != 0, i%3 != 1, 2000, 20
	if i%2 == 1 {
		cfg.FlushMessages = math.MaxInt64
	}
	model := stressModel{tp: TopicPartition{Topic: "t", Partition: i}, id: testTID, cfg: cfg}
	return &stressedPartition{stressModel: model, t: t, m: m, rand: rand.New(rand.NewPCG(uint64(i), 0))}
}

func (p *stressedPartition) create() (err error) {
	p.id[0]++
	p.records, p.start = nil, 0
	p.l, err = p.m.Create(p.tp, p.id, p.cfg)
	return err
}

// change does one random operation.
func (p *stressedPartition) change() error {
	end, committed := int64(len(p.records)), p.l.HighWatermark()
	switch n := p.rand.IntN(100); {
	case n < 1:
		return errors.Join(p.m.Delete(p.tp), p.create())
	case n < 9:
		p.records, p.epoch = p.records[:max(committed, end-3)], p.epoch+1
		return p.l.TruncateTo(int64(len(p.records)))
	case n < 13:
		p.start = max(p.start, committed-10)
		return p.l.SetLogStartOffset(p.start)
	case n < 20:
		return p.m.MoveLog(p.l, moveDirs[n%2])
	case n < 35:
		p.l.UpdateHighWatermark(end)
		time.Sleep(5 * time.Millisecond) // a move ends only while nothing is truncated or deleted
		return nil
	}
	r := stressRecord{fmt.Sprint(p.rand.IntN(8)), fmt.Sprintf("%100d", p.rand.Int()), p.epoch}
	p.records = append(p.records, r)
	o := AppendOptions{LeaderEpoch: r.epoch}
	if end%3 == 0 {
		o.Group = new(CommitGroup)
	}
	if _, err := p.l.AppendAsLeader(one(r.key, r.value).Build(p.t), o); err != nil {
		return err
	}
	if o.Group != nil {
		o.Group.Commit(nil)
	}
	return p.l.WaitDurable(p.t.Context(), end+1)
}

// stressImage is a disk after a power loss.
type stressImage struct {
	stressModel
	disk     *vfs.Mem
	retained int64 // retention had not passed this offset
}

func (p *stressedPartition) crash(mem *vfs.Mem) stressImage {
	image := stressImage{p.stressModel, mem.Crash(p.rand.Uint64()), p.l.LogStartOffset()}
	image.records = slices.Clone(p.records)
	return image
}

func (x stressImage) check(t *testing.T, m *LogManager) {
	l, err := m.Reopen(x.tp, x.id, x.cfg)
	must(t, cmp.Or(err, l.Load()))
	start, end, written := l.LogStartOffset(), l.LogEndOffset(), int64(len(x.records))
	if end > written || end < written && x.cfg.FlushMessages == 1 || start < min(x.start, end) || start > x.retained {
		t.Fatalf("%s has the offsets %d to %d, want a start from %d to %d and the end %d", x.tp, start, end, x.start, x.retained, written)
	}
	found := map[int64]stressRecord{}
	for _, b := range batches(t, readAll(t, l, start)) {
		for r, err := range b.StoredRecords(0) {
			must(t, err)
			found[b.BaseOffset()] = stressRecord{string(r.Key), string(r.Value), l.EpochForOffset(b.BaseOffset())}
		}
	}
	superseded := map[string]bool{}
	for offset := end - 1; offset >= start; offset-- {
		want := x.records[offset]
		if got, ok := found[offset]; got != want && (ok || !superseded[want.key]) {
			t.Errorf("%s has %v at offset %d, want %v", x.tp, got, offset, want)
		}
		superseded[want.key] = x.cfg.Compact
	}
}

package partlog_test

import (
	"bytes"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	. "kserver/engine"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/protocol/recordbatch"
)

// An append that must not wait does nothing but write, and is refused while the lock's holder may wait for the
// disk. A refused batch can be appended again, although its validation has stamped it.
func TestAppendOnLoop(t *testing.T) {
	disk := vfs.NewFault(vfs.NewMem())
	m := openManager(t, Config{FS: disk, Stepped: true})
	defer m.Close()
	cfg := testLogConfig()
	cfg.LogAppendTime, cfg.SegmentBytes, cfg.SegmentIndexBytes = true, 30_000, 1<<20
	l := create(t, m, testTP, cfg)
	const appends = 500
	refused := 0
	disk.StartLog()
	for range appends {
		b := batchSpec{PadBytes: 100}.Build(t)
		sent := bytes.Clone(b)
		before := len(disk.Log())
		_, err := l.AppendAsLeader(b, AppendOptions{Place: place.OnLoop})
		for _, op := range disk.Log()[before:] {
			if err != nil || !strings.HasPrefix(op, string(vfs.OpWrite)) {
				t.Fatalf("%s, with the result %v", op, err)
			}
		}
		if errors.Is(err, ErrWouldBlock) && bytes.Equal(b, sent) {
			refused++
			_, err = l.AppendAsLeader(b, AppendOptions{})
		}
		must(t, err)
	}
	// For each segment, one append creates it and one its indexes.
	if n := len(l.Segments()); l.LogEndOffset() != appends || n < 3 || refused > 2*n {
		t.Errorf("%d records in %d segments, %d appends refused", l.LogEndOffset(), n, refused)
	}

	must(t, whileLocked(l, func() {
		if _, err := l.AppendAsLeader(batchSpec{}.Build(t), AppendOptions{Place: place.OnLoop}); !errors.Is(err, ErrWouldBlock) {
			t.Errorf("with the lock held: %v", err)
		}
		if first := l.FirstOpenTxnOffset(); first != partlog.NoOffset { // a listener calls it with the lock held
			t.Errorf("a transaction is open at offset %d", first)
		}
	}))
	got := maps.Collect(m.BlockedAppends())
	if rolls := int64(len(l.Segments()) - 1); got["roll"] != rolls || got["file"] != int64(refused)-rolls || got["lock"] != 1 {
		t.Errorf("the reasons of %d refusals with %d rolls, and one for the lock: %v", refused, rolls, got)
	}
}

// The same holds for a follower, however many batches it appends at once.
func TestFollowerAppendOnLoop(t *testing.T) {
	disk := vfs.NewFault(vfs.NewMem())
	m := openManager(t, Config{FS: disk, Stepped: true})
	defer m.Close()
	cfg := testLogConfig()
	cfg.SegmentBytes, cfg.SegmentIndexBytes, cfg.IndexIntervalBytes = 100_000, 1<<20, 1
	l := create(t, m, testTP, cfg)
	var g CommitGroup
	next, refused := int64(0), 0
	nextBatches := func(n int) (b []byte) {
		for range n {
			batch := batchSpec{PadBytes: 100, TS: 1_700_000_000_000 + next}.Build(t)
			recordbatch.Batch(batch).SetBaseOffset(next)
			b, next = append(b, batch...), next+1
		}
		return b
	}
	disk.StartLog()
	for i := range 100 {
		b, before := nextBatches(1+i%70), len(disk.Log())
		_, err := l.AsFollower(0).Replicate(place.OnLoop, b, &g)
		for _, op := range disk.Log()[before:] {
			if err != nil || !strings.HasPrefix(op, string(vfs.OpWrite)) {
				t.Fatalf("%s, with the result %v", op, err)
			}
		}
		if errors.Is(err, ErrWouldBlock) {
			refused++
			_, err = l.AsFollower(0).Replicate(place.OnWorker, b, &g)
		}
		must(t, err)
	}
	if n := len(l.Segments()); l.LogEndOffset() != next || n < 3 || refused > 2*n {
		t.Errorf("%d of %d records in %d segments, %d appends refused", l.LogEndOffset(), next, n, refused)
	}
	must(t, whileLocked(l, func() {
		if _, err := l.AsFollower(0).Replicate(place.OnLoop, nextBatches(1), &g); !errors.Is(err, ErrWouldBlock) {
			t.Errorf("with the lock held: %v", err)
		}
	}))
}

// countingInspector counts its calls, and returns err.
type countingInspector struct {
	calls int
	err   error
}

func (c *countingInspector) Inspect(recordbatch.Batch, int64) error {
	c.calls++
	return c.err
}

// A refused append is repeated with a copy of the batch, a second later.
func TestRepeatedAppendKeepsItsValidation(t *testing.T) {
	const createTime, startMs, repeatMs = 7, 1000, 2000
	rejection := &recordbatch.InvalidError{Kind: recordbatch.KindInvalidRecord}
	for name, tc := range map[string]struct {
		before, between func(*LogConfig)
		rejection       error
		validations     int
		timestamp       int64
		codec           recordbatch.Codec
	}{
		"a wrong timestamp in the header": {validations: 1, timestamp: createTime},
		"log append time":                 {before: func(c *LogConfig) { c.LogAppendTime = true }, validations: 1, timestamp: repeatMs},
		"new settings":                    {between: func(c *LogConfig) { c.LogAppendTime = true }, validations: 2, timestamp: repeatMs},
		"rejected":                        {rejection: rejection, validations: 1},
		"recompressed": {
			before:      func(c *LogConfig) { c.CompressionType = recordbatch.CompressionGzip },
			validations: 2, timestamp: createTime, codec: recordbatch.CodecGzip,
		},
	} {
		t.Run(name, func(t *testing.T) {
			now := clock.NewManual(time.UnixMilli(startMs))
			m := openManager(t, Config{FS: vfs.NewMem(), Stepped: true, Clock: now})
			defer m.Close()
			cfg := DefaultLogConfig()
			if tc.before != nil {
				tc.before(&cfg)
			}
			l := create(t, m, testTP, cfg)
			appendBatch(t, l, batchSpec{TS: 1})
			inspector := &countingInspector{err: tc.rejection}
			o := AppendOptions{LeaderEpoch: l.LatestEpoch(), Place: place.OnLoop, Inspector: inspector, Validation: new(Validation)}
			b := batchSpec{TS: createTime, PID: 1}.Build(t)
			b.SetMaxTimestamp(createTime - 1)
			var err error
			must(t, whileLocked(l, func() { _, err = l.AppendAsLeader(b, o) }))
			if !errors.Is(err, ErrWouldBlock) {
				t.Fatalf("with the lock held: %v", err)
			}

			moved := bytes.Clone(b)
			clear(b)
			now.Advance((repeatMs - startMs) * time.Millisecond)
			if tc.between != nil {
				tc.between(&cfg)
				l.SetConfig(cfg)
			}
			o.Place = place.OnWorker
			info, err := l.AppendAsLeader(moved, o)
			if !errors.Is(err, tc.rejection) || inspector.calls != tc.validations {
				t.Fatalf("%v after %d validations", err, inspector.calls)
			}
			if err != nil {
				return
			}
			read, err := l.Read(info.FirstOffset, 1<<20, l.LogEndOffset(), true)
			must(t, err)
			defer read.Range.Release()
			stored := make(recordbatch.Batch, read.Range.Len())
			_, err = read.Range.ReadAt(stored, read.Range.Offset())
			must(t, errors.Join(err, stored.CheckCRC()))
			if stored.MaxTimestamp() != tc.timestamp || stored.Codec() != tc.codec {
				t.Errorf("stored with the timestamp %d and the codec %s", stored.MaxTimestamp(), stored.Codec())
			}
		})
	}
}

// A coordinator learns at once that its batch does not fit, also while the free space is above its floor.
func TestCoordinatorAppendOnFullDisk(t *testing.T) {
	const reserve = 1 << 20
	disk := &nearlyFull{FS: vfs.NewMem()}
	disk.free.Store(reserve/4 + 1000)
	m := openManager(t, Config{FS: disk, DiskReserveBytes: reserve, Stepped: true, InternalTopic: func(string) bool { return true }})
	defer m.Close()
	l := create(t, m, testTP, DefaultLogConfig())
	must(t, l.RefuseIfFull(batchSpec{}.Build(t)))
	if err := l.RefuseIfFull(batchSpec{PadBytes: 2000}.Build(t)); !errors.Is(err, ErrDiskFull) {
		t.Errorf("got %v", err)
	}
}

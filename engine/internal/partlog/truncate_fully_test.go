package partlog_test

import (
	"errors"
	"fmt"
	"testing"

	. "kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/testkit/sweep"
)

// TestTruncateFully checks that the log continues at the new offset. After a crash at any step, the
// log can be fully truncated again.
func TestTruncateFully(t *testing.T) {
	t.Parallel()
	const offset = 5000
	begin := func(fs vfs.FS) (*LogManager, *Log, error) {
		m, err := tryOpen(Config{FS: fs, Stepped: true})
		if err != nil {
			return nil, nil, err
		}
		cfg := testLogConfig()
		cfg.SegmentBytes = 500
		l, err := m.Create(testTP, testTID, cfg)
		return m, l, err
	}
	fill := func(m *LogManager, l *Log) {
		for range 12 {
			appendBatch(t, l, batchSpec{Records: 2, PID: 3, Seq: int32(l.LogEndOffset()), PadBytes: 100})
		}
		m.Step()
		if err := m.Checkpoint(); err != nil {
			t.Fatal(err)
		}
		l.UpdateHighWatermark(20)
	}
	// check appends a batch as a follower, and reads it back.
	check := func(what string, l *Log) {
		t.Helper()
		if start, hw, end, epoch := l.LogStartOffset(), l.HighWatermark(), l.LogEndOffset(), l.LatestEpoch(); start != offset || hw != offset || end != offset || epoch != -1 {
			t.Fatalf("%s: start %d, high watermark %d, end %d, epoch %d", what, start, hw, end, epoch)
		}
		b := batchSpec{Records: 2, PID: 3, Seq: 7}.Build(t)
		b.SetBaseOffset(offset)
		b.SetPartitionLeaderEpoch(4)
		if _, err := l.AppendAsFollower(b, 4); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if got := batches(t, readAll(t, l, offset)); len(got) != 1 {
			t.Fatalf("%s: %d batches", what, len(got))
		}
	}

	mem := vfs.NewMem()
	fault := vfs.NewFault(mem)
	m, l, err := begin(fault)
	if err != nil {
		t.Fatal(err)
	}
	fill(m, l)
	fault.StartLog()
	if err := l.TruncateFullyAndStartAt(offset); err != nil {
		t.Fatal(err)
	}
	steps := len(fault.Log())
	check("at once", l)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}

	for step := range steps {
		for seed := range sweep.Pick[uint64](1, 3) {
			what := fmt.Sprintf("crash at step %d of %d, seed %d", step, steps, seed)
			mem := vfs.NewMem()
			fault := vfs.NewFault(mem)
			m, l, err := begin(fault)
			if err != nil {
				t.Fatal(err)
			}
			fill(m, l)
			fault.CrashAfter(step)
			if err := l.TruncateFullyAndStartAt(offset); !errors.Is(err, ErrStorage) {
				t.Fatalf("%s: %v", what, err)
			}
			_ = m.Close() // the disk is gone
			m, l, err = begin(mem.Crash(seed))
			if err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			if err := l.Load(); err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			if err := l.TruncateFullyAndStartAt(offset); err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			check(what, l)
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestTruncateFullyToEarlierOffset checks that records appended below the old log start offset survive
// a crash.
func TestTruncateFullyToEarlierOffset(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	l := create(t, m, testTP, testLogConfig())
	for range 10 {
		appendBatch(t, l, batchSpec{Records: 2})
	}
	m.Step()
	l.UpdateHighWatermark(20)
	if err := l.SetLogStartOffset(20); err != nil {
		t.Fatal(err)
	}
	if err := l.TruncateFullyAndStartAt(4); err != nil {
		t.Fatal(err)
	}
	b := batchSpec{Records: 2}.Build(t)
	b.SetBaseOffset(4)
	b.SetPartitionLeaderEpoch(4)
	if _, err := l.AppendAsFollower(b, 4); err != nil {
		t.Fatal(err)
	}
	m.Step()
	crashed := mem.Crash(1)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = openManager(t, Config{FS: crashed, Stepped: true})
	l = create(t, m, testTP, testLogConfig())
	if start, end := l.LogStartOffset(), l.LogEndOffset(); start != 4 || end != 6 {
		t.Errorf("after a crash the log has the offsets %d to %d, not 4 to 6", start, end)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
}

package engine

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

func TestConfigValidation(t *testing.T) {
	cfg := Config{}
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err == nil {
		t.Error("a configuration without directories is valid")
	}
	if got := cfg.Reserve(1 << 40); got != 1<<40/50 {
		t.Errorf("reserve of 1 TiB: %d", got)
	}
	if got := cfg.Reserve(100 << 20); got != 10<<20 {
		t.Errorf("reserve of 100 MiB: %d", got)
	}
}

func TestLogAppendTime(t *testing.T) {
	clock := newManualClock()
	m := openManager(t, Config{FS: vfs.NewMem(), Clock: clock})
	defer m.Close()
	cfg := testLogConfig()
	cfg.LogAppendTime = true
	l := create(t, m, testTP, cfg)
	clock.Advance(time.Hour)
	info := appendBatch(t, l, batchSpec{Records: 3})
	b := batches(t, readAll(t, l, 0))[0]
	if now := clock.Now().UnixMilli(); info.LogAppendTime != now || b.MaxTimestamp() != now || b.TimestampType() != recordbatch.LogAppendTime {
		t.Fatalf("%+v %d", info, b.MaxTimestamp())
	}
	offset, ts, _, ok, err := l.OffsetForTimestamp(info.LogAppendTime, 3)
	if offset != 0 || ts != info.LogAppendTime || !ok || err != nil {
		t.Fatal(offset, ts, ok, err)
	}
}

func TestColdRangeIsWarmed(t *testing.T) {
	dir := t.TempDir()
	warm := pagecache.NewWarmer(pagecache.Config{})
	defer warm.Close()
	m := openManager(t, Config{Dirs: []string{dir}, Warm: warm})
	cfg := DefaultLogConfig()
	l := create(t, m, testTP, cfg)
	for range 40 {
		appendBatch(t, l, batchSpec{PadBytes: 100_000})
	}
	waitDurable(t, l, 40)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = openManager(t, Config{Dirs: []string{dir}, Warm: warm})
	l, _ = m.Log(testTP)
	info, err := l.Read(20, 1<<20, 40, true)
	if err != nil {
		t.Fatal(err)
	}
	r := info.Range
	if err := pagecache.Drop(partlog.SegmentOf(r).File().Fd(), 0, 1<<30); err != nil {
		t.Fatal(err)
	}
	var wakes atomic.Int32
	woken := make(chan struct{})
	if r.Ready(r.Offset(), r.Len(), func() { wakes.Add(1); close(woken) }) {
		t.Log("this file system keeps its pages")
	} else {
		r.Release() // the connection is gone; the warm-up still runs
		<-woken
		if info, err = l.Read(20, 1<<20, 40, true); err != nil {
			t.Fatal(err)
		}
		r = info.Range
	}
	if !r.Ready(r.Offset(), r.Len(), func() { t.Error("woken although ready") }) {
		t.Fatal("not ready after the warm-up")
	}
	r.Release()
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if s := warm.Stats(); s.Warmed != uint64(wakes.Load()) || s.Commits == 0 {
		t.Fatalf("%+v", s)
	}
}

func TestReadOnLoopOnTail(t *testing.T) {
	m := openManager(t, Config{Dirs: []string{t.TempDir()}})
	defer m.Close()
	l := create(t, m, testTP, testLogConfig())
	if _, err := l.ReadOnLoop(0, 100, 1, true); err != ErrWouldBlock {
		t.Fatalf("a log that was not opened: %v", err)
	}
	for i := range 30 {
		end := appendBatch(t, l, batchSpec{Value: fmt.Sprint(i)}).LastOffset + 1
		info, err := l.ReadOnLoop(end-1, 1<<20, end, true)
		if err != nil || info.Range == nil || info.StartOffset != end-1 {
			t.Fatalf("%+v, %v", info, err)
		}
		info.Range.Release()
	}
}

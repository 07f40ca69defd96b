package cleaner_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "kserver/engine"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/internal/testkit/sweep"
	"kserver/protocol/recordbatch"
)

// TestCompactionRaces compacts a log continuously while it is appended to, read, truncated at both
// ends, reconfigured and finally deleted. Run it with -race.
func TestCompactionRaces(t *testing.T) {
	m := openManager(t, Config{FS: vfs.NewMem(), Clock: newManualClock(), Cleaner: CleanerConfig{
		Threads: 2, Backoff: time.Nanosecond, DedupeBufferBytes: 1 << 16, IOBufferBytes: 8 << 10,
	}})
	defer m.Close()
	cfg := compactedConfig()
	cfg.Delete = true
	l := create(t, m, testTP, cfg)
	var stop atomic.Bool
	var work sync.WaitGroup
	loop := func(f func(i int) error) {
		work.Go(func() {
			for i := 0; !stop.Load(); i++ {
				if err := f(i); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	loop(func(i int) error { // compact by hand: the cleaner threads stall on a manual clock
		if err := m.RunCompaction(); err != nil && !errors.Is(err, partlog.ErrCleaningAborted) && !errors.Is(err, segment.ErrGone) {
			return err
		}
		return nil
	})
	loop(func(int) error {
		_, err := tryReadAll(l, l.LogStartOffset())
		if errors.Is(err, ErrOffsetOutOfRange) || errors.Is(err, recordbatch.ErrTruncated) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil // it moved meanwhile, or a truncation shortened the range
		}
		return err
	})
	loop(func(int) error {
		_, err := l.AbortedTxns(l.LogStartOffset(), l.LogEndOffset())
		_ = m.CleanerStats()
		return err
	})
	loop(func(i int) error {
		if i%50 == 49 {
			if err := m.Checkpoint(); err != nil {
				return err
			}
		}
		c := cfg
		c.Compact = i%7 != 0
		c.RetentionBytes = int64(3000 + i%5*1000)
		l.SetConfig(c)
		return m.RunRetention()
	})
	appends := sweep.Pick(200, 600)
	for i := range appends {
		b := keyedBatch{Codec: recordbatch.Codec(i % 5), Records: []kv{{Key: fmt.Sprintf("k%d", i%9), Value: fmt.Sprint("value ", i)}}}
		if _, err := l.AppendAsLeader(b.Build(t), AppendOptions{LeaderEpoch: 1}); err != nil {
			t.Fatal(err)
		}
		switch {
		case i%40 == 39: // truncate above the high watermark
			if err := l.TruncateTo(max(l.HighWatermark(), l.LogEndOffset()-3)); err != nil && !errors.Is(err, ErrOffsetOutOfRange) {
				t.Fatal(err)
			}
		case i%10 == 9:
			ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
			if err := l.WaitDurable(ctx, l.LogEndOffset()); err != nil {
				t.Fatal(err)
			}
			cancel()
			l.UpdateHighWatermark(l.DurableEndOffset())
		case i%60 == 50:
			if err := l.SetLogStartOffset(l.HighWatermark() / 2); err != nil {
				t.Fatal(err)
			}
		}
	}
	stop.Store(true)
	work.Wait()
	cfg.RetentionBytes = -1
	l.SetConfig(cfg)
	settle(t, l)
	rollNow(t, l)
	// A cleaning in progress leaves no work for this call, and is counted only when it finishes.
	for deadline := time.Now().Add(20 * time.Second); m.CleanerStats().Cleanings == 0 && time.Now().Before(deadline); {
		compactNow(t, m)
	}
	_ = dump(t, l)
	if s := m.CleanerStats(); s.Cleanings == 0 || s.Uncleanable > 0 {
		t.Fatalf("%+v", s)
	}
	info, err := l.Read(l.LogStartOffset(), 1<<20, l.LogEndOffset(), true)
	if err != nil || info.Range == nil {
		t.Fatalf("%+v, %v", info, err)
	}
	before, err := readRange(info.Range)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Delete(testTP); err != nil {
		t.Fatal(err)
	}
	if after, err := readRange(info.Range); err != nil || string(after) != string(before) {
		t.Fatalf("a range changed: %v", err)
	}
	info.Range.Release()
}

// TestCompactionReadersGoOn checks that a range of a replaced segment keeps its contents.
func TestCompactionReadersGoOn(t *testing.T) {
	m, l := compactedLog(t, vfs.NewMem(), newManualClock(), compactedConfig())
	defer m.Close()
	for i := range 40 {
		appendKeyed(t, l, one("k", fmt.Sprint(i)))
	}
	rollNow(t, l)
	info, err := l.Read(3, 1<<20, l.LogEndOffset(), true)
	if err != nil {
		t.Fatal(err)
	}
	before, err := readRange(info.Range)
	if err != nil {
		t.Fatal(err)
	}
	compactNow(t, m)
	after, err := readRange(info.Range)
	if err != nil || string(after) != string(before) {
		t.Fatalf("the range changed: %v", err)
	}
	info.Range.Release()
	if info, err = l.Read(3, 1<<20, l.LogEndOffset(), true); err != nil || info.StartOffset == 3 || info.Size >= len(before) {
		t.Fatalf("%+v, %v", info, err)
	}
	info.Range.Release()
}

// TestCompactionLags checks that min.compaction.lag.ms protects new segments, and that
// max.compaction.lag.ms makes old ones eligible regardless of the dirty ratio.
func TestCompactionLags(t *testing.T) {
	clock := newManualClock()
	cfg := compactedConfig()
	cfg.MinCleanableRatio = 1
	m, l := compactedLog(t, vfs.NewMem(), clock, cfg)
	defer m.Close()
	put := func() {
		appendKeyed(t, l, keyedBatch{Records: []kv{{Key: "k", Value: "v", TS: clock.Now().UnixMilli()}}})
		rollNow(t, l)
		compactNow(t, m)
	}
	put()
	clock.Advance(time.Minute)
	put()
	if n := m.CleanerStats().Cleanings; n != 0 {
		t.Fatalf("%d cleanings", n)
	}
	cfg.MaxCompactionLagMs, cfg.MinCompactionLagMs = 30_000, 20_000
	l.SetConfig(cfg)
	compactNow(t, m)
	if n, at := m.CleanerStats().Cleanings, homeOf(l).CleanedTo(testTP); n != 1 || at != 1 {
		t.Fatalf("%d cleanings, up to %d", n, at)
	}
	clock.Advance(time.Minute)
	compactNow(t, m)
	if at := homeOf(l).CleanedTo(testTP); at != 2 {
		t.Fatalf("up to %d", at)
	}
}

package partlog_test

import (
	"errors"
	"strings"
	"testing"

	. "kserver/engine"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
)

// wantFirst checks the offsets of the batch that readFirst returns, from memory and from disk,
// blocking and non-blocking.
func wantFirst(t *testing.T, l *Log, offset, upTo, base, last int64) {
	t.Helper()
	for _, here := range []place.Place{place.OnWorker, place.OnLoop} {
		b, err := readFirst(l, offset, upTo, here)
		if err != nil || b == nil || b.BaseOffset() != base || b.LastOffset() != last {
			t.Errorf("a consumer at %d, up to %d, gets %v, %v, want offsets %d to %d", offset, upTo, b, err, base, last)
		}
	}
}

// Compaction can leave segments with a single empty batch.
func TestConsumersPassOverWhatCompactionHasEmptied(t *testing.T) {
	mem, clock := vfs.NewMem(), newManualClock()
	m, l := compactedLog(t, mem, clock, compactedConfig())
	pad := strings.Repeat("x", 800)
	for range 3 { // each fills a segment
		appendKeyed(t, l, one("a", pad))
		appendKeyed(t, l, one("b", "1"))
	}
	rollNow(t, l)
	appendKeyed(t, l, one("c", "1"))
	settle(t, l)
	compactNow(t, m)
	check := func(l *Log) {
		t.Helper()
		if got, want := dump(t, l), "1-1\n3-3\n4-4 4:a="+pad+"\n5-5 5:b=1\n6-6 6:c=1\n"; got != want {
			t.Fatalf("the log holds\n%s", got)
		}
		for offset := range int64(5) {
			wantFirst(t, l, offset, l.LogEndOffset(), 4, 4)
		}
		wantFirst(t, l, 0, 4, 3, 3) // no record follows: the consumer advances to the end
		wantFirst(t, l, 0, 2, 1, 1)
		wantFirst(t, l, 5, 7, 5, 5)
	}
	check(l)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = openManager(t, Config{FS: mem, Clock: clock, Cleaner: CleanerConfig{Disabled: true}})
	defer m.Close()
	l, _ = m.Log(testTP)
	if err := l.Load(); err != nil {
		t.Fatal(err)
	}
	settle(t, l)
	check(l)
}

// Consumer reads skip markers, both in the newest batches, whose positions are in memory, and in older
// ones. A non-blocking read leaves a long scan to a blocking read.
func TestConsumersPassOverMarkers(t *testing.T) {
	cfg := testLogConfig()
	m := openManager(t, Config{FS: vfs.NewMem()})
	defer m.Close()
	l := create(t, m, testTP, cfg)
	const maxLoopSkips = 64
	for i := range int64(maxLoopSkips + 2) {
		appendMarker(t, l, txnMarker(t, 1+i, 0, i%2 == 0, 1))
	}
	end := l.LogEndOffset()
	wantFirst(t, l, end-1, end, end-1, end-1)
	rollNow(t, l)
	appendBatch(t, l, batchSpec{Records: 2})
	appendMarker(t, l, txnMarker(t, 1, 0, true, 1))
	wantFirst(t, l, end-1, end+2, end, end+1)
	wantFirst(t, l, 2, end+2, end, end+1)
	wantFirst(t, l, end+2, end+3, end+2, end+2)
	if _, err := readFirst(l, 0, end+2, place.OnLoop); !errors.Is(err, ErrWouldBlock) {
		t.Errorf("a read over %d markers that must not wait: %v", end, err)
	}
	if b, err := readFirst(l, 0, end+2, place.OnWorker); err != nil || b.BaseOffset() != end {
		t.Errorf("a read over %d markers gives %v, %v", end, b, err)
	}
}

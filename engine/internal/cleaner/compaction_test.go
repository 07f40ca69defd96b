package cleaner_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	. "kserver/engine"
	"kserver/engine/internal/compact"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

func TestCompactionKeepsTheLastOfEachKey(t *testing.T) {
	m, l := compactedLog(t, vfs.NewMem(), newManualClock(), compactedConfig())
	defer m.Close()
	for i := range 3 {
		appendKeyed(t, l, keyedBatch{Records: []kv{
			{Key: "a", Value: fmt.Sprint(i)}, {Key: "b", Value: fmt.Sprint(i)}, {Key: fmt.Sprintf("only%d", i), Value: "x"},
		}})
	}
	rollNow(t, l)
	appendKeyed(t, l, one("b", "in the active segment"))
	settle(t, l)
	compactNow(t, m)
	want := "0-2 2:only0=x\n3-5 5:only1=x\n6-8 6:a=2 7:b=2 8:only2=x\n9-9 9:b=in the active segment\n"
	if got := dump(t, l); got != want {
		t.Fatalf("got\n%swant\n%s", got, want)
	}
	if at := homeOf(l).CleanedTo(testTP); at != 9 {
		t.Fatalf("cleaned to %d", at)
	}
	compactNow(t, m) // nothing is dirty
	if s := m.CleanerStats(); s.Cleanings != 1 || s.RecordsRead != 9 || s.RecordsKept != 5 || s.BytesRead == 0 || s.BytesWritten == 0 {
		t.Fatalf("%+v", s)
	}
}

// TestCompactionOfTransactions checks that aborted records are removed, and that their marker stays
// for delete.retention.ms after that. A producer's last batch keeps its header.
func TestCompactionOfTransactions(t *testing.T) {
	clock := newManualClock()
	m, l := compactedLog(t, vfs.NewMem(), clock, compactedConfig())
	defer m.Close()
	now := clock.Now().UnixMilli()
	txn := func(pid int64, seq int32, key, value string) keyedBatch {
		return keyedBatch{Records: []kv{{Key: key, Value: value, TS: now}}, PID: pid, Seq: seq, Txn: true}
	}
	appendKeyed(t, l, one("a", "0"))
	appendKeyed(t, l, txn(5, 0, "a", "aborted"))
	appendMarker(t, l, txnMarker(t, 5, 0, false, now))
	appendKeyed(t, l, txn(6, 0, "b", "committed"))
	appendKeyed(t, l, txn(6, 1, "c", "committed"))
	appendMarker(t, l, txnMarker(t, 6, 0, true, now))
	appendKeyed(t, l, txn(5, 1, "d", "undecided"))
	rollNow(t, l)
	appendKeyed(t, l, one("e", "1"))
	settle(t, l)
	compactNow(t, m)
	if got := dump(t, l); !strings.Contains(got, "d=undecided") || !strings.Contains(got, "aborted") {
		t.Fatalf("compacted a segment with an undecided transaction:\n%s", got)
	}
	appendMarker(t, l, txnMarker(t, 5, 0, true, now))
	appendKeyed(t, l, one("c", "2"))
	rollNow(t, l)
	compactNow(t, m)
	want := "0-0 0:a=0\n2-2 p5/-1 marker\n3-3 p6/0 3:b=committed\n4-4 p6/1\n5-5 p6/-1 marker\n6-6 p5/1 6:d=undecided\n7-7 7:e=1\n8-8 p5/-1 marker\n9-9 9:c=2\n"
	if got := dump(t, l); got != want {
		t.Fatalf("first: got\n%swant\n%s", got, want)
	}
	aborted, err := l.AbortedTxns(0, l.LogEndOffset())
	if err != nil || fmt.Sprint(aborted) != "[{5 1 2 3}]" {
		t.Fatalf("aborted %v, %v", aborted, err)
	}
	// The aborted record is gone, so the marker gets its delete horizon, and its index entry is removed.
	appendKeyed(t, l, one("f", "1"))
	rollNow(t, l)
	compactNow(t, m)
	if got := dump(t, l); !strings.Contains(got, "2-2 p5/-1 marker horizon\n") {
		t.Fatalf("second: got\n%s", got)
	}
	if aborted, err = l.AbortedTxns(0, l.LogEndOffset()); err != nil || len(aborted) != 0 {
		t.Fatalf("aborted %v, %v", aborted, err)
	}
	clock.Advance(24 * time.Hour)
	appendKeyed(t, l, one("g", "1"))
	rollNow(t, l)
	compactNow(t, m)
	if got := dump(t, l); strings.Contains(got, "2-2") || !strings.Contains(got, "8-8 p5/-1 marker\n") || !strings.Contains(got, "4-4 p6/1\n") {
		t.Fatalf("third: got\n%s", got)
	}
}

// TestCompactionGroupsSegments checks that small segments are merged up to segment.bytes, and that the
// segments stay contiguous.
func TestCompactionGroupsSegments(t *testing.T) {
	mem := vfs.NewMem()
	m, l := compactedLog(t, mem, newManualClock(), compactedConfig())
	defer func() { m.Close() }()
	for i := range 200 {
		appendKeyed(t, l, one(fmt.Sprintf("k%d", i%7), fmt.Sprintf("value %d", i)))
	}
	rollNow(t, l)
	before := len(l.Segments())
	compactNow(t, m) // each becomes smaller
	appendKeyed(t, l, one("k0", "new"))
	rollNow(t, l)
	compactNow(t, m) // and now they fit together
	segments := l.Segments()
	if len(segments) >= before/2 || len(segments) < 2 {
		t.Fatalf("%d segments were %d", len(segments), before)
	}
	for i := range segments[:len(segments)-1] {
		s := segmentsOf(l)[i]
		end, _, err := s.Contiguous()
		if err != nil || end != segments[i+1].BaseOffset {
			t.Fatalf("segment %d ends at %d, the next begins at %d: %v", s.Base, end, segments[i+1].BaseOffset, err)
		}
	}
	want := dump(t, l)
	if strings.Count(want, "=") != 7 {
		t.Fatalf("kept\n%s", want)
	}
	for _, clean := range []bool{true, false} {
		if clean {
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
		} else {
			old := m
			mem = mem.Crash(3)
			defer old.Close()
		}
		m, l = compactedLog(t, mem, newManualClock(), compactedConfig())
		if got := dump(t, l); got != want {
			t.Fatalf("after a restart (clean %v): got\n%swant\n%s", clean, got, want)
		}
	}
}

// TestCompactionUncleanable checks that corruption found while cleaning leaves the log unchanged and
// uncleanable.
func TestCompactionUncleanable(t *testing.T) {
	mem := vfs.NewMem()
	m, l := compactedLog(t, mem, newManualClock(), compactedConfig())
	defer func() { m.Close() }()
	for i := range 100 {
		appendKeyed(t, l, one(fmt.Sprintf("k%d", i%5), "value"))
	}
	rollNow(t, l)
	s := segmentsOf(l)[1]
	f, err := mem.OpenReadWrite(s.Path(), false)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{0xff}, s.Size()/2); err != nil {
		t.Fatal(err)
	}
	files := func() (all []byte) { // reads through the log stop at known damage
		for _, s := range segmentsOf(l) {
			b, _ := vfs.ReadFile(mem, s.Path(), 1<<20)
			all = append(all, b...)
		}
		return all
	}
	before := files()
	if err := m.RunCompaction(); err == nil {
		t.Fatal("compacted a damaged log")
	}
	compactNow(t, m) // the cleaner now skips the log
	if stats := m.CleanerStats(); stats.Uncleanable != 1 || stats.Failed != 1 || stats.Cleanings != 0 {
		t.Fatalf("%+v", stats)
	}
	if after := files(); int64(len(after)) != l.Size() || string(after) != string(before) {
		t.Fatalf("the log changed: %d bytes were %d", len(after), len(before))
	}
	if names, err := mem.List("/data/t-0"); err != nil || strings.Contains(fmt.Sprint(names), ondisk.CleanedSuffix) {
		t.Fatalf("left %v, %v", names, err)
	}
}

// TestCompactionInRounds checks that an offset map too small for all keys gives the same result in
// several rounds.
func TestCompactionInRounds(t *testing.T) {
	m := openManager(t, Config{FS: vfs.NewMem(), Clock: newManualClock(), Cleaner: CleanerConfig{
		Disabled: true, DedupeBufferBytes: 10 * compact.BytesPerKey, IOBufferBytes: 1,
	}})
	defer m.Close()
	l := create(t, m, testTP, compactedConfig())
	for i := range 300 {
		records := []kv{{Key: fmt.Sprintf("a%d", i%50), Value: fmt.Sprint(i)}, {Key: fmt.Sprintf("b%d", i%20), Value: fmt.Sprint(i)}}
		appendKeyed(t, l, keyedBatch{Records: records})
	}
	rollNow(t, l)
	compactNow(t, m)
	if got := strings.Count(dump(t, l), "="); got != 70 {
		t.Fatalf("%d records", got)
	}
	if s := m.CleanerStats(); s.Cleanings < 20 {
		t.Fatalf("%+v", s)
	}
	if at := homeOf(l).CleanedTo(testTP); at != 600 {
		t.Fatalf("cleaned to %d", at)
	}
}

// Records without a timestamp are as old as the last write to their segment: for min.compaction.lag.ms, and for
// retention.ms after a compaction and a restart, too.
func TestCompactionKeepsTheAgeOfRecordsWithoutTimestamps(t *testing.T) {
	mem, clock := vfs.NewMem(), newManualClock()
	mem.SetClock(clock.Now)
	cfg := compactedConfig()
	cfg.MinCompactionLagMs = 1000
	cfg.Delete, cfg.RetentionMs = true, 10_000
	m, l := compactedLog(t, mem, clock, cfg)
	untimed := keyedBatch{Records: []kv{{Key: "a", Value: "1", TS: -1}}}
	appendKeyed(t, l, untimed)
	clock.Advance(time.Second)
	appendKeyed(t, l, untimed)
	rollNow(t, l)
	clock.Advance(999 * time.Millisecond)
	compactNow(t, m)
	if got, want := dump(t, l), "0-0 0:a=1\n1-1 1:a=1\n"; got != want {
		t.Fatalf("999 ms after the last write: got\n%swant\n%s", got, want)
	}
	clock.Advance(time.Millisecond)
	compactNow(t, m)
	if got, want := dump(t, l), "1-1 1:a=1\n"; got != want {
		t.Fatalf("a second after the last write: got\n%swant\n%s", got, want)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = openManager(t, Config{FS: mem, Clock: clock, Cleaner: CleanerConfig{Disabled: true}})
	defer m.Close()
	l, _ = m.Log(testTP)
	l.SetConfig(cfg)
	retain := func(start int64) {
		t.Helper()
		if err := m.RunRetention(); err != nil {
			t.Fatal(err)
		}
		if got := l.LogStartOffset(); got != start {
			t.Fatalf("at %v the log starts at %d, want %d", clock.Now(), got, start)
		}
	}
	clock.Advance(9 * time.Second)
	retain(0)
	clock.Advance(time.Millisecond)
	retain(2)
}

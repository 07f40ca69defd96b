package partlog

import (
	"testing"

	"kserver/engine/index"
	"kserver/protocol/recordbatch"
)

// A log without appends between two checkpoints releases the state that it can reload, and keeps working.
func TestTrimmedLogGoesOn(t *testing.T) {
	cfg := DefaultLogConfig()
	cfg.FlushMessages = 1 << 40
	cfg.SegmentBytes, cfg.SegmentIndexBytes, cfg.IndexIntervalBytes = 1<<20, 1<<20, 100
	l := newTestLog(t, cfg)
	present := func() map[TopicPartition]bool { return map[TopicPartition]bool{l.tp: true} }
	indexEntries := func() int64 {
		bytes, _, err := l.segments[0].IndexBytes()
		must(t, err)
		return bytes / index.OffsetEntryBytes
	}
	const buffered = 64               // index entries are written in groups of this size
	const batchesEach = buffered + 10 // some entries are in the file, some are not
	check := func(n int) {
		t.Helper()
		got := 0
		must(t, l.Replay(NoOffset, func(recordbatch.Batch) error { got++; return nil }))
		if got != n {
			t.Fatalf("%d batches, want %d", got, n)
		}
		for offset := range int64(n) {
			info, err := l.Read(offset, 1, int64(n), true)
			if err != nil || info.StartOffset != offset {
				t.Fatalf("read of %d: %+v, %v", offset, info, err)
			}
			info.Range.Release()
		}
	}
	for round := 1; round <= 2; round++ {
		for range batchesEach {
			appendValue(t, l, 200)
		}
		entries := indexEntries()
		for checkpoint := range 3 {
			must(t, l.dir().Checkpoint(false, present))
			if trimmed := l.recent.ring == nil; trimmed != (checkpoint > 0) {
				t.Errorf("round %d, checkpoint %d: trimmed %v", round, checkpoint, trimmed)
			}
			check(round * batchesEach)
		}
		if n := indexEntries(); n != entries || n <= buffered {
			t.Errorf("%d entries, were %d", n, entries)
		}
	}
	must(t, l.dir().Checkpoint(true, present))
}

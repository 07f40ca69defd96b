package partlog_test

import (
	"bytes"
	"testing"

	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// TestRangeBatches checks that a range lists its complete batches, and can be narrowed to some of them.
func TestRangeBatches(t *testing.T) {
	mem, clock := vfs.NewMem(), newManualClock()
	m, l := compactedLog(t, mem, clock, compactedConfig())
	defer m.Close()
	for range 3 {
		appendKeyed(t, l, one("a", "1"))
	}
	settle(t, l)
	info, err := l.Read(0, 1<<20, 3, true)
	if err != nil {
		t.Fatal(err)
	}
	r := info.Range
	defer r.Release()
	all, err := readRange(r)
	if err != nil {
		t.Fatal(err)
	}
	var sizes []int
	if err := r.Batches(func(h recordbatch.Batch, n int) bool {
		if h.BaseOffset() != int64(len(sizes)) {
			t.Errorf("batch %d begins at offset %d", len(sizes), h.BaseOffset())
		}
		sizes = append(sizes, n)
		return true
	}); err != nil || len(sizes) != 3 {
		t.Fatalf("%d batches, %v", len(sizes), err)
	}
	r.Cut(sizes[0], sizes[1])
	if got, err := readRange(r); err != nil || !bytes.Equal(got, all[sizes[0]:sizes[0]+sizes[1]]) {
		t.Errorf("after the cut %d bytes are left, %v", len(got), err)
	}
	r.Cut(0, sizes[1]-1)
	if err := r.Batches(func(recordbatch.Batch, int) bool { t.Error("half a batch is told"); return true }); err != nil {
		t.Error(err)
	}
}

package engine

import (
	"testing"

	"kserver/engine/vfs"
)

// Truncating within a batch puts the log end below the requested offset. The recovery point must
// follow, whenever the power fails, or the log would appear to have lost durable records.
func TestCrashInTruncationWithinABatch(t *testing.T) {
	for n := 0; ; n++ {
		mem := vfs.NewMem()
		fault := vfs.NewFault(mem)
		m := openManager(t, Config{FS: fault, Stepped: true})
		l := create(t, m, testTP, testLogConfig())
		for range 3 {
			appendBatch(t, l, batchSpec{Records: 3})
		}
		m.Step()
		if err := m.Checkpoint(); err != nil {
			t.Fatal(err)
		}
		fault.CrashAfter(n)
		err := l.TruncateTo(4)
		finished := err == nil && !fault.Crashed()
		fault.CrashAfter(0)
		_ = m.Close() // refused
		for seed := range uint64(8) {
			again := openManager(t, Config{FS: mem.Crash(seed), Stepped: true})
			l, _ := again.Log(testTP)
			if err := l.Load(); err != nil {
				t.Fatalf("operation %d, seed %d: %v", n, seed, err)
			}
			if end := l.LogEndOffset(); end != 9 && end != 3 || finished && end != 3 {
				t.Fatalf("operation %d, seed %d: ends at %d", n, seed, end)
			}
			if err := again.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if finished {
			return
		}
	}
}

// A crash may lose any subset of the unsynced file names, but must not lose the first segment and keep
// later ones.
func TestCrashKeepsNoSecondSegmentAlone(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	defer m.Close()
	l := create(t, m, testTP, testLogConfig())
	for len(segmentsOf(l)) < 3 {
		appendBatch(t, l, batchSpec{PadBytes: 300})
	}
	for seed := range uint64(200) {
		after := openManager(t, Config{FS: mem.Crash(seed), Stepped: true})
		if l, found := after.Log(testTP); found && l.LogStartOffset() != 0 {
			t.Fatalf("seed %d: the log begins at %d", seed, l.LogStartOffset())
		}
		if err := after.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

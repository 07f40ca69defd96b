package engine

import (
	"testing"

	"kserver/engine/vfs"
)

// A deleted log that was never synced must not return without its topic id: the next topic of that name would adopt its records.
func TestDeletedLogDoesNotReturnWithoutItsID(t *testing.T) {
	mem, cfg := vfs.NewMem(), testLogConfig()
	cfg.FlushMessages = 1000
	m := openManager(t, Config{FS: mem, Stepped: true})
	appendBatch(t, create(t, m, testTP, cfg), batchSpec{})
	if err := m.Delete(testTP); err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(64) {
		if _, err := mem.Crash(seed).Stat("/data/" + testTP.String()); err == nil {
			t.Fatalf("seed %d: the directory is back", seed)
		}
	}
}

// The same holds while the first commit round of the log is in progress.
func TestLogDeletedDuringFirstCommitDoesNotReturn(t *testing.T) {
	mem := vfs.NewMem()
	fsys := &watchedFS{FS: mem}
	m := openManager(t, Config{FS: fsys, Stepped: true})
	l := create(t, m, testTP, testLogConfig())
	appendBatch(t, l, batchSpec{})
	fsys.once(vfs.OpSync, ".log", func() {
		must(t, m.Delete(testTP))
		for seed := range uint64(64) {
			if _, err := mem.Crash(seed).Stat("/data/" + testTP.String()); err == nil {
				t.Fatalf("seed %d: the directory is back", seed)
			}
		}
	})
	if m.Step(); l.Err() == nil {
		t.Error("no round has run")
	}
}

package engine

import (
	"os"
	"path/filepath"
	"testing"

	"kserver/internal/testkit/heaptest"
)

// The heap limits for a partition of three segments, in bytes. On a large node, nearly all partitions
// are unused between two starts.
const (
	maxUnusedLogBytes = 900  // unused since startup, after a clean or unclean shutdown
	maxLoadedLogBytes = 2900 // has been read, and its files are still open
)

func TestMemoryPerLog(t *testing.T) {
	if testing.Short() || heaptest.Race {
		t.Skip("writes thousands of files, and the race detector makes objects larger")
	}
	const logs = 300
	dir := t.TempDir()
	clean, killed := filepath.Join(dir, "clean"), filepath.Join(dir, "killed")
	m := openManager(t, Config{Dirs: []string{clean}, Stepped: true})
	cfg := testLogConfig()
	cfg.FlushMessages = 1 << 40 // no sync per append
	cfg.SegmentBytes = 1500
	for i := range logs {
		l := create(t, m, TopicPartition{Topic: "m", Partition: int32(i)}, cfg)
		for n := range int32(6) {
			appendBatch(t, l, batchSpec{PID: 4, Seq: n, PadBytes: 500})
		}
		if n := len(segmentsOf(l)); n != 3 {
			t.Fatalf("%d segments", n)
		}
	}
	if err := m.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(killed, os.DirFS(clean)); err != nil {
		t.Fatal(err)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ name, dir string }{{"clean stop", clean}, {"kill", killed}} {
		before := heaptest.InUse()
		m := openManager(t, Config{Dirs: []string{tc.dir}, Stepped: true})
		m.Step()
		if d := m.Dirs()[0]; d.UnrecoveredLogs != 0 || d.RecoveredLogs != 0 && tc.dir == clean || d.RecoveredLogs != logs && tc.dir == killed {
			t.Fatalf("%s: %+v", tc.name, d)
		}
		for _, l := range m.Logs() {
			l.SetConfig(cfg)
		}
		unused := (heaptest.InUse() - before) / logs
		for _, l := range m.Logs() {
			if got := batches(t, readAll(t, l, 0)); len(got) != 6 {
				t.Fatalf("%s: %d batches", tc.name, len(got))
			}
		}
		loaded := (heaptest.InUse() - before) / logs
		t.Logf("after a %s: %d bytes each unused, %d loaded", tc.name, unused, loaded)
		if unused > maxUnusedLogBytes || loaded > maxLoadedLogBytes {
			t.Errorf("after a %s a log takes %d bytes, %d once it is loaded", tc.name, unused, loaded)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

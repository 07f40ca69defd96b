package engine

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// cutCounter is the real file system. It counts the truncations of deleted files.
type cutCounter struct {
	vfs.FS
	vfs.Shrinker
	cuts *int
}

func (c cutCounter) OpenUnshared(path string) (vfs.File, bool) {
	f, ok := c.Shrinker.OpenUnshared(path)
	return countedCuts{f, c.cuts}, ok
}

type countedCuts struct {
	vfs.File
	cuts *int
}

func (f countedCuts) Truncate(n int64) error {
	*f.cuts++
	return f.File.Truncate(n)
}

// A segment whose deletion delay had not expired at shutdown is freed in steps after the next start.
func TestRemovalOfSegmentsLeftAtAStop(t *testing.T) {
	cuts, tp := 0, TopicPartition{Topic: "t"}
	cfg := Config{FS: cutCounter{vfs.OS, vfs.OS.(vfs.Shrinker), &cuts}, Dirs: []string{t.TempDir()}, Stepped: true}
	m := openManager(t, cfg)
	l := create(t, m, tp, testLogConfig())
	appendBatch(t, l, batchSpec{})
	left := filepath.Join(pathOf(l), ondisk.OffsetFileName(0)+".log"+ondisk.DeletedFileSuffix)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	must(t, errors.Join(os.WriteFile(left, nil, 0o600), os.Truncate(left, 3*disk.ShrinkStep)))
	m = openManager(t, cfg)
	defer m.Close()
	l, _ = m.Log(tp)
	if err := l.Load(); err != nil {
		t.Fatal(err)
	}
	m.Step()
	if _, err := os.Stat(left); !errors.Is(err, fs.ErrNotExist) || cuts != 3 {
		t.Errorf("after %d cuts, want 3, the file: %v", cuts, err)
	}
}

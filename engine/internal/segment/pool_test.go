package segment

import (
	"testing"

	"kserver/engine/vfs"
)

// openPinned creates n segments, and returns them pinned.
func openPinned(t testing.TB, pool *Pool, n int) []*Segment {
	t.Helper()
	segments := make([]*Segment, n)
	for i := range segments {
		segments[i] = pool.New("/", int64(pool.created.Load()), 0)
		if _, err := segments[i].AcquireToWrite(); err != nil {
			t.Fatal(err)
		}
	}
	return segments
}

// While too few files are idle, the cost of an open does not grow with the open files. The pool still returns to its limit.
func TestOpenInACrowdedPool(t *testing.T) {
	const limit, busy = 100, 2000
	pool := NewPool(vfs.NewMem(), limit, 0, nil)
	segments := openPinned(t, pool, busy)
	for _, s := range segments {
		s.AcquireIfOpen() // sets used, which the pool clears when it looks at the segment
		s.Release()
	}
	openPinned(t, pool, 1)[0].Release()
	visited := 0
	for _, s := range segments {
		if !s.used {
			visited++
		}
	}
	if visited == 0 || visited > busy/10 || !pool.Crowded() || pool.OpenFiles() <= busy {
		t.Errorf("one open looked at %d of %d segments, and left %d files open; crowded: %v", visited, busy, pool.OpenFiles(), pool.Crowded())
	}

	for _, s := range segments {
		s.Release()
	}
	for range busy / 10 {
		openPinned(t, pool, 1)[0].Release()
	}
	if pool.Crowded() || pool.OpenFiles() != limit {
		t.Errorf("%d idle files stay open, want %d; crowded: %v", pool.OpenFiles(), limit, pool.Crowded())
	}
}

func BenchmarkOpenInACrowdedPool(b *testing.B) {
	pool := NewPool(vfs.NewMem(), 4096, 0, nil)
	openPinned(b, pool, 10_000)
	for b.Loop() {
		openPinned(b, pool, 1)[0].Release()
	}
}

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

// While too few files are idle, an open looks at a constant number of segments on average.
func TestOpensInACrowdedPoolShareASearch(t *testing.T) {
	const busy, opens = 2000, 200
	pool := NewPool(vfs.NewMem(), 100, 0, nil)
	segments, visits := openPinned(t, pool, busy), 0
	for range opens {
		use(segments)
		openPinned(t, pool, 1)[0].Release()
		for _, s := range segments {
			if !s.used { // the pool clears it
				visits++
			}
		}
	}
	if visits == 0 || visits > 100*opens || !pool.Crowded() {
		t.Errorf("%d opens looked at %d segments; crowded: %v", opens, visits, pool.Crowded())
	}
}

// More segments than the limit are written all the time. Their index files must not pile up, and all return to the limit when idle.
func TestCrowdedPoolClosesTheIndexesOfBusySegments(t *testing.T) {
	const limit, busy = 900, 1000
	pool := NewPool(vfs.NewMem(), limit, 0, nil)
	segments := openPinned(t, pool, busy)
	for _, s := range segments {
		s.dirty.Store(true)
		s.Release()
	}
	for _, s := range segments {
		use(segments)
		s.AcquireIfOpen()
		if _, err := s.file(offsetIndexFile, true); err != nil {
			t.Fatal(err)
		}
		if s.Release(); pool.OpenFiles() > busy+busy/50 {
			t.Fatalf("%d files are open for %d segments", pool.OpenFiles(), busy)
		}
	}
	for _, s := range segments {
		s.dirty.Store(false)
	}
	for range busy / 50 {
		openPinned(t, pool, 1)[0].Release()
	}
	if pool.Crowded() || pool.OpenFiles() > limit {
		t.Errorf("%d idle files stay open, want %d; crowded: %v", pool.OpenFiles(), limit, pool.Crowded())
	}
}

func use(segments []*Segment) {
	for _, s := range segments {
		s.AcquireIfOpen()
		s.Release()
	}
}

func BenchmarkOpenInACrowdedPool(b *testing.B) {
	pool := NewPool(vfs.NewMem(), 4096, 0, nil)
	openPinned(b, pool, 10_000)
	for b.Loop() {
		openPinned(b, pool, 1)[0].Release()
	}
}

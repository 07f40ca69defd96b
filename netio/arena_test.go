package netio

import (
	"bytes"
	"fmt"
	"log/slog"
	"reflect"
	"testing"
	"time"
)

// receive fills a block piece by piece, as a connection's input does, until it holds a frame of n bytes.
func receive(a *arena, n int) []byte {
	b, used := a.get(lengthBytes), lengthBytes
	for i := range used {
		b[i] = byte(i)
	}
	for used < n {
		next := min(used+4096, n)
		if next > len(b) {
			b = a.grow(b, used, min(max(next, 2*len(b)), n), n)
		}
		for i := used; i < next; i++ {
			b[i] = byte(i)
		}
		used = next
	}
	return b
}

// A large frame reuses the block of the previous large frame, and moves into it in one step.
func TestArenaLargeFramesReuseMemory(t *testing.T) {
	const n = 270_000
	want := make([]byte, n)
	for i := range want {
		want[i] = byte(i)
	}
	a := newArena()
	defer a.close()
	first := receive(&a, n)
	at := &first[0]
	a.put(first)
	for range 3 {
		b := receive(&a, n)
		if &b[0] != at {
			t.Fatal("the next frame got memory of its own")
		}
		if !bytes.Equal(b[:n], want) {
			t.Fatal("bytes were lost on the way")
		}
		if a.inUse != int64(len(b)) || a.bigN != 0 {
			t.Fatalf("%d bytes in use, %d kept, beside a block of %d", a.inUse, a.bigN, len(b))
		}
		a.put(b)
	}
	if a.inUse != 0 || a.bigN != len(first) {
		t.Fatalf("%d bytes in use and %d kept, want 0 and %d", a.inUse, a.bigN, len(first))
	}
}

// A frame that declares a length far above a cached block's size does not get that block: memory grows
// with the bytes received.
func TestArenaHugeFramesFollowTheirBytes(t *testing.T) {
	a := newArena()
	defer a.close()
	a.put(a.get(1 << 20))
	b := a.grow(a.get(lengthBytes), lengthBytes, 8<<10, 100<<20)
	if len(b) != 8<<10 {
		t.Fatalf("a block of %d bytes for 4 that arrived of 100 MiB", len(b))
	}
	a.put(b)
	// A frame that declares a much smaller length does not get the block either.
	if b = a.grow(a.get(lengthBytes), lengthBytes, 8<<10, 100<<10); len(b) != 8<<10 {
		t.Fatalf("a block of %d bytes for a frame of 100 KiB", len(b))
	}
	a.put(b)
}

// eachPageSize runs f with the page sizes of amd64 and arm64 kernels.
func eachPageSize(t *testing.T, f func(t *testing.T, pageBytes int)) {
	for _, kib := range []int{4, 16, 64} {
		t.Run(fmt.Sprintf("%d KiB", kib), func(t *testing.T) { f(t, kib<<10) })
	}
}

// simulatePages makes the arena discard memory as a kernel with the given page size does: madvise
// rejects an unaligned address, and rounds the length up.
func simulatePages(t *testing.T, a *arena, pageBytes int) {
	a.pageBytes = pageBytes
	a.discard = func(b []byte) {
		for _, slab := range a.slabs {
			switch at := int(reflect.ValueOf(b).Pointer() - reflect.ValueOf(slab).Pointer()); {
			case at < 0 || at >= len(slab):
			case at%pageBytes != 0:
				t.Errorf("discarded %d bytes at offset %d of a page", len(b), at%pageBytes)
			default:
				clear(slab[at : at+(len(b)+pageBytes-1)/pageBytes*pageBytes])
			}
		}
	}
}

// Releasing a block never changes its neighbours. Blocks of whole pages are returned to the kernel.
func TestArenaDiscardsWholePages(t *testing.T) {
	eachPageSize(t, func(t *testing.T, pageBytes int) {
		a := newArena()
		defer a.close()
		simulatePages(t, &a, pageBytes)
		for size := minBlockBytes; size <= slabBlockBytes; size *= 2 {
			want := pattern(size, size)
			blocks := make([][]byte, 4*hotClassBytes/size)
			for i := range blocks {
				blocks[i] = a.get(size)
				copy(blocks[i], want)
			}
			for i := 0; i < len(blocks); i += 2 {
				a.put(blocks[i])
				if !bytes.Equal(blocks[i+1], want) {
					t.Fatalf("releasing a block of %d bytes changed the next block", size)
				}
			}
			if n := len(a.cold[classOf(size)]); (n > 0) != (size >= pageBytes) {
				t.Errorf("%d blocks of %d bytes were discarded", n, size)
			}
		}
	})
}

// Kept frames stay intact while the frames around them are released.
func TestFramesSurviveDiscardedPages(t *testing.T) {
	const frames, size = 4 * hotClassBytes / (4 << 10), 4000
	eachPageSize(t, func(t *testing.T, pageBytes int) {
		eachBackend(t, func(t *testing.T, b transport) {
			var kept []*Request
			s := serve(t, b, Config{MaxPendingRequests: frames}, &testHandler{request: func(r *Request) {
				r.Keep()
				if kept = append(kept, r); len(kept) < frames {
					return
				}
				for i := 0; i < frames; i += 2 {
					kept[i].NoResponse()
				}
				for i := 1; i < frames; i += 2 {
					echo(kept[i])
				}
			}})
			onLoop(t, s.loops[0], func() { simulatePages(t, &s.loops[0].mem, pageBytes) })
			c := s.dial()
			for i := range frames {
				c.send(pattern(i, size))
			}
			for i := 1; i < frames; i += 2 {
				c.expect(pattern(i, size))
			}
		})
	})
}

// The cache of big blocks follows the sizes in use, and only its bytes limit it.
func TestArenaEvictsBigBlocks(t *testing.T) {
	a := newArena()
	defer a.close()
	// burst takes as many blocks as the cache can hold, releases them, and returns how many were new mappings.
	burst := func(size int) (mapped int) {
		blocks := make([][]byte, keptBigBytes/size)
		for i := range blocks {
			cached := a.bigN
			if blocks[i] = a.get(size); a.bigN == cached {
				mapped++
			}
		}
		for _, b := range blocks {
			a.put(b)
		}
		return mapped
	}
	for _, size := range []int{1 << 20, 128 << 10, 320 << 10} {
		burst(size)
		a.put(a.get(2 * keptBigBytes)) // too large to be cached, so it evicts nothing
		if n := burst(size); n != 0 || a.bigN > keptBigBytes {
			t.Errorf("second burst of %d KiB blocks: %d new mappings, %d bytes cached", size>>10, n, a.bigN)
		}
	}
}

// A loop returns the blocks of a burst and keeps those that it still uses. Once it is idle, it returns them too, and has no timer left.
func TestIdleBlocksAreReturned(t *testing.T) {
	eachPageSize(t, func(t *testing.T, pageBytes int) {
		const small, big = slabBlockBytes, 1 << 20
		l, err := newLoop(&Server{cfg: Config{Logger: slog.New(slog.DiscardHandler)}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer l.mail.close()
		defer l.mem.close()
		discarded := 0
		l.mem.pageBytes, l.mem.discard = pageBytes, func(b []byte) { discarded += len(b) }
		// run uses n blocks of each size at once, every second for two trim intervals.
		run := func(n, wantCached, wantDiscarded int) {
			t.Helper()
			for range 2 * trimInterval / time.Second {
				var blocks [][]byte
				for range n {
					blocks = append(blocks, l.mem.get(pageBytes/2), l.mem.get(small), l.mem.get(big))
				}
				for _, b := range blocks {
					l.mem.put(b)
				}
				l.watchMemory()
				l.nowNs += int64(time.Second)
				l.runTimers()
				l.watchMemory()
			}
			wantCached += 4 * pageBytes / 2 // these share their pages
			if cached := l.stats.cachedMemory.Load(); cached != int64(wantCached) || discarded != wantDiscarded {
				t.Errorf("%d blocks: %d bytes cached, %d discarded; want %d and %d", n, cached, discarded, wantCached, wantDiscarded)
			}
		}
		run(4, 4*(small+big), 0)
		run(1, small+big, 3*small)
		run(0, 0, 4*small)
		if len(l.timers) != 0 {
			t.Error("an idle loop keeps waking up")
		}
		run(4, 4*(small+big), 4*small)
	})
}

// A running loop reports the block of a finished request, and has scheduled its return.
func TestLoopWatchesFreeBlocks(t *testing.T) {
	eachBackend(t, func(t *testing.T, b transport) {
		s := serve(t, b, Config{}, &testHandler{})
		c := s.dial()
		c.send(pattern(0, 1<<20))
		c.expect(pattern(0, 1<<20))
		l := s.loops[0]
		eventually(t, "the blocks are released", func() bool { return s.Stats().ArenaBytes == 0 })
		eventually(t, "they are counted", func() bool { return s.Stats().ArenaCached >= 1<<20 })
		eventually(t, "they are returned", func() bool {
			onLoop(t, l, func() {
				if l.trimTimer.Stop() {
					l.trimTimer.Start(0)
				}
			})
			return s.Stats().ArenaCached < 1<<20
		})
	})
}

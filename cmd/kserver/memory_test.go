package main

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"kserver/internal/testkit"
)

func TestHeapLimit(t *testing.T) {
	for _, tc := range []struct{ memory, requests, want int64 }{
		{4 << 30, 128 << 20, 3<<30 - 128<<20},
		{256 << 20, 128 << 20, minHeap},
		{1 << 20, 1 << 30, minHeap},
		{16 << 30, math.MaxInt64, 4 << 30},
	} {
		if got := heapLimit(tc.memory, tc.requests); got != tc.want {
			t.Errorf("%d bytes, %d for requests: %d, want %d", tc.memory, tc.requests, got, tc.want)
		}
	}
}

// The memory limit is low while the live heap is small, leaves at least a third for garbage, and follows
// the live heap.
func TestHeapFollows(t *testing.T) {
	h := &heap{most: 100 * minHeap}
	for _, tc := range []struct{ live, beside, want int64 }{
		{0, 0, minHeap},
		{minHeap / 2, minHeap / 12, minHeap},
		{2 * minHeap, minHeap / 3, 4 * minHeap},
		{minHeap * 1000, 0, h.most},
	} {
		if got := h.limit(tc.live, tc.beside); got != tc.want {
			t.Errorf("%d bytes alive, %d beside: limit %d, want %d", tc.live, tc.beside, got, tc.want)
		}
	}
	for live := int64(0); live < 50*minHeap; live += minHeap / 10 {
		if room := h.limit(live, 0) - live; room < minHeap/3-1 {
			t.Fatalf("%d bytes alive, room for %d", live, room)
		}
	}
}

// A small live heap still gets a minimum allowance for garbage. Above that, the allowance equals the live heap.
func TestGarbagePercent(t *testing.T) {
	for _, tc := range []struct {
		live int64
		want int
	}{{0, 100 * minGarbage / minLive}, {minLive, 100 * minGarbage / minLive}, {minGarbage / 4, 400}, {minGarbage, collectPercent}, {1 << 40, collectPercent}} {
		if got := new(heap).garbagePercent(tc.live); got != tc.want {
			t.Errorf("%d bytes alive: %d %%, want %d", tc.live, got, tc.want)
		}
	}
}

func TestGarbageFollowsTheLoad(t *testing.T) {
	h, now := &heap{most: 1 << 40, scale: 8}, time.Unix(1, 0)
	for _, tc := range []struct{ perSecond, want int64 }{
		{minGarbage, minGarbage}, {20 * minGarbage, 5 * minGarbage}, {100 * minGarbage, 8 * minGarbage}, {1 << 20, minGarbage},
	} {
		allowed := func() int64 { return int64(h.garbagePercent(minLive)) * minLive / 100 }
		for range 3 {
			now = now.Add(time.Duration(allowed() * int64(time.Second) / tc.perSecond))
			h.followLoad(now)
		}
		if allowed() != tc.want || h.limit(minLive, 0) < minLive+tc.want {
			t.Errorf("%d bytes a second: %d of garbage within %d, want %d", tc.perSecond, allowed(), h.limit(minLive, 0), tc.want)
		}
	}
}

// Every garbage collection updates the limit, not only the first.
func TestHeapWatched(t *testing.T) {
	h := &heap{most: 1 << 40}
	h.watch() // keeps running, so the limit also adapts during the other tests
	for range 3 {
		debug.SetMemoryLimit(math.MaxInt64)
		testkit.Quick.WaitFor(t, "a new limit", func() bool {
			runtime.GC()
			return debug.SetMemoryLimit(-1) <= h.most
		})
	}
}

func TestProcs(t *testing.T) {
	for _, tc := range []struct {
		processors, sleepers int
		told                 bool
		want                 int
	}{{2, 3, false, 5}, {1, 2, false, 3}, {1, 4, true, 2}, {8, 4, true, 8}} {
		if got := procs(tc.processors, tc.sleepers, tc.told); got != tc.want {
			t.Errorf("%+v: %d", tc, got)
		}
	}
}

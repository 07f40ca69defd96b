package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"kserver/cluster/configs"
	"kserver/internal/machine"
)

// minHeap is the lowest soft memory limit, in bytes.
const minHeap = 84 << 20

// minGarbage is how many bytes of garbage may accumulate between collections, however small the live
// heap is. A broker's live heap is only a few megabytes. At Go's default ratio, one stream of large
// requests caused fifty collections a second, and event loops spent up to 44 ms in GC assists.
const minGarbage = minHeap / 3

// collectEvery is the time between collections that a larger machine buys with more garbage, up to machine.Scale times as much.
const collectEvery = 250 * time.Millisecond

// collectPercent is Go's default GOGC.
const collectPercent = 100

// limitMemory sets Go's soft memory limit, unless GOMEMLIMIT does. The request buffers of the event
// loops are outside the Go heap.
func limitMemory(b *configs.Broker) {
	if os.Getenv("GOMEMLIMIT") == "" {
		memory, _ := machine.Memory()
		h := &heap{most: heapLimit(memory, b.Network.RequestMemoryBytes), pace: os.Getenv("GOGC") == "", scale: machine.Scale()}
		h.adjust()
		h.watch()
	}
}

// heapLimit returns the highest soft memory limit: three quarters of memory, minus the bytes reserved
// for requests (at most half of memory). With this limit, the garbage from a burst is collected before
// the kernel kills the process.
func heapLimit(memory, requests int64) int64 {
	return max(minHeap, memory/4*3-min(requests, memory/2))
}

// heap keeps the soft memory limit close to the live heap. With GOGC alone, a burst of large requests
// that is live during one collection raises the next heap target by twice the size of the burst. A
// fixed low limit would make the collector run continuously once the live heap is large.
type heap struct {
	most    int64 // the highest limit
	pace    bool  // whether to set GOGC too
	percent int   // the current GOGC

	scale     int
	extra     int64 // the garbage that may accumulate beyond minGarbage
	collected time.Time
}

// watched is an object that becomes garbage in every GC cycle. Its pointer field keeps the allocator
// from packing it with other tiny objects.
type watched struct{ _ *watched }

// watch adjusts the limit after every collection.
func (h *heap) watch() {
	runtime.AddCleanup(new(watched), func(h *heap) {
		h.adjust()
		h.watch()
	}, h)
}

// adjust sets the limit from the live heap of the last collection.
func (h *heap) adjust() {
	s := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/memory/classes/heap/unused:bytes"},
	}
	metrics.Read(s)
	overhead := s[1].Value.Uint64() // stacks and the runtime's own memory
	for _, part := range s[2:] {
		overhead -= min(overhead, part.Value.Uint64())
	}
	live := int64(s[0].Value.Uint64())
	h.followLoad(time.Now())
	debug.SetMemoryLimit(h.limit(live, int64(overhead)))
	if p := h.garbagePercent(live); h.pace && p != h.percent {
		h.percent = p
		debug.SetGCPercent(p)
	}
}

// followLoad fits the allowance for garbage to the time that the last one has lasted.
func (h *heap) followLoad(now time.Time) {
	wanted := (minGarbage + h.extra) * collectEvery.Milliseconds() / max(1, now.Sub(h.collected).Milliseconds())
	h.extra, h.collected = max(0, min(wanted, int64(h.scale)*minGarbage)-minGarbage), now
}

// garbagePercent returns the GOGC for a live heap of the given size: Go's default, or more if that
// allows too little garbage.
func (h *heap) garbagePercent(live int64) int {
	return max(collectPercent, int(100*(minGarbage+h.extra)/max(live, minLive)))
}

// minLive is the smallest heap size to which Go applies GOGC. It is used if the live heap is smaller
// or unknown.
const minLive = 4 << 20

// limit returns the soft memory limit for the given live heap and runtime overhead. The limit is
// minHeap for a small live heap, where that leaves a third for garbage. Above that it grows twice as
// fast as the live heap, up to h.most.
func (h *heap) limit(live, overhead int64) int64 {
	return min(h.most, h.extra+max(minHeap, overhead+2*live-minHeap/3))
}

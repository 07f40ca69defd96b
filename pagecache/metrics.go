package pagecache

import (
	"sync/atomic"
	"time"
)

// counters holds a Warmer's cumulative counters.
type counters struct {
	resident, warmed, stalled, failures, missed   atomic.Uint64
	loadedBytes, aheadBytes, droppedBytes, yields atomic.Uint64
	yielded                                       atomic.Int64 // ns
}

// Stats holds a Warmer's statistics. Fields marked "now" are gauges; the others only grow.
type Stats struct {
	Resident uint64 // ranges that were ready at once
	Warmed   uint64 // ranges that had to wait for a disk read
	Stalled  uint64 // ranges reported ready without a guarantee: the probe failed, or the queue was full
	Missed   uint64 // times that a file tracked as cached was found evicted
	Errors   uint64 // failed reads; the sender hits the same error itself

	WarmedBytes  uint64 // read from devices
	AheadBytes   uint64 // queued as read-ahead, before a reader asked for them
	DroppedBytes uint64 // evicted after readers had passed them

	VerifiedBytes uint64 // read to be verified, because they had no mark
	Unwatched     uint64 // files that got marks without a watch

	Commits uint64        // commits reported to the samplers
	Yields  uint64        // reads that waited for commits
	Yielded time.Duration // total time of those waits

	Queued        int   // now: pieces of 256 KiB that wait to be read
	InFlightBytes int64 // now: being read
	MostInFlight  int64 // peak of the bytes in flight on one device
	Readers       int   // now: tracked readers of cold files
}

// Stats returns the counters. Any goroutine may call it.
func (w *Warmer) Stats() Stats {
	s := Stats{
		Resident: w.resident.Load(), Warmed: w.warmed.Load(), Stalled: w.stalled.Load(), Missed: w.missed.Load(),
		Errors: w.failures.Load(), WarmedBytes: w.loadedBytes.Load(), AheadBytes: w.aheadBytes.Load(),
		DroppedBytes: w.droppedBytes.Load(), Yields: w.yields.Load(), Yielded: time.Duration(w.yielded.Load()),
		VerifiedBytes: w.watcher.verifiedBytes.Load(), Unwatched: w.watcher.unwatched.Load(),
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, d := range w.devices {
		s.Queued += d.queued
		s.InFlightBytes += d.inFlight
		s.Commits += d.sampler.Commits()
		s.MostInFlight = max(s.MostInFlight, d.most)
	}
	s.Readers = w.streams.recent.Len()
	return s
}

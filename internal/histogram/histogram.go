// Package histogram counts durations in buckets whose bounds are powers of two. Recording takes two
// atomic additions and does not allocate, so it is cheap enough for hot paths.
package histogram

import (
	"iter"
	"math/bits"
	"sync/atomic"
	"time"
)

// The first bucket ends at 16 us, and each further bound doubles, up to 33.6 s. An overflow bucket
// counts longer durations.
const (
	first   = 4 // 2^4 us
	last    = 25
	buckets = last - first + 1
)

// Histogram counts durations. Its zero value is empty and ready. It may be used from any goroutine.
type Histogram struct {
	counts [buckets + 1]atomic.Int64
	nanos  atomic.Int64
}

// Observe counts d. A negative duration, which a cached clock can cause, counts as 0.
func (h *Histogram) Observe(d time.Duration) {
	d = max(d, 0)
	h.counts[bucket(d)].Add(1)
	h.nanos.Add(int64(d))
}

// bucket is the index of the first bucket whose bound is not below d.
func bucket(d time.Duration) int {
	if d == 0 {
		return 0
	}
	return min(max(bits.Len64(uint64((d-1)/time.Microsecond)), first)-first, buckets)
}

// Snapshot holds a copy of the counts of one or more Histograms. Its zero value is empty.
type Snapshot struct {
	counts [buckets + 1]int64
	sum    time.Duration
}

// Add adds the current counts of h. The counters are read one by one, not atomically.
func (s *Snapshot) Add(h *Histogram) {
	for i := range s.counts {
		s.counts[i] += h.counts[i].Load()
	}
	s.sum += time.Duration(h.nanos.Load())
}

// Merge adds the counts of another snapshot.
func (s *Snapshot) Merge(other *Snapshot) {
	for i := range s.counts {
		s.counts[i] += other.counts[i]
	}
	s.sum += other.sum
}

// Since returns what was counted after an earlier snapshot of the same histograms.
func (s *Snapshot) Since(earlier *Snapshot) Snapshot {
	later := *s
	for i := range later.counts {
		later.counts[i] -= earlier.counts[i]
	}
	later.sum -= earlier.sum
	return later
}

// Quantile estimates a quantile, assuming that durations are distributed evenly within each bucket.
// ok is false if the snapshot is empty.
func (s *Snapshot) Quantile(share float64) (d time.Duration, ok bool) {
	all := s.Count()
	if all == 0 {
		return 0, false
	}
	wanted := share * float64(all)
	var below time.Duration
	var n int64
	for bound, within := range s.Buckets() {
		if in := within - n; in > 0 && float64(within) >= wanted {
			return below + time.Duration(float64(bound-below)*(wanted-float64(n))/float64(in)), true
		}
		below, n = bound, within
	}
	return below, true // longer than the last bound
}

// Count is how many durations were counted.
func (s *Snapshot) Count() (n int64) {
	for _, c := range s.counts {
		n += c
	}
	return n
}

// Sum is the total of all durations.
func (s *Snapshot) Sum() time.Duration { return s.sum }

// Buckets yields the upper bounds in ascending order, each with its cumulative count. Durations
// above the last bound are included only in Count.
func (s *Snapshot) Buckets() iter.Seq2[time.Duration, int64] {
	return func(yield func(time.Duration, int64) bool) {
		var n int64
		for i := range buckets {
			n += s.counts[i]
			if !yield(time.Microsecond<<(first+i), n) {
				return
			}
		}
	}
}

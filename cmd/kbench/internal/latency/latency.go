// Package latency collects latencies in HDR histograms. Each worker has a Recorder, and the
// recorders are merged when they are read.
//
// Values range from 1 microsecond to MaxTrackable with two significant digits, so percentiles are
// accurate to 1%. Longer values count as MaxTrackable.
//
// Concurrency: a Recorder is safe for concurrent use, but one per goroutine is cheaper.
package latency

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// MaxTrackable is the longest latency that is recorded accurately.
const MaxTrackable = 24 * time.Hour

const (
	lowest            = int64(time.Microsecond)
	significantDigits = 2
)

func newHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(lowest, int64(MaxTrackable), significantDigits)
}

// Recorder records latencies. Rotate returns those since the last Rotate, and Total returns all.
type Recorder struct {
	mu      sync.Mutex
	current *hdrhistogram.Histogram
	total   *hdrhistogram.Histogram // without current
	samples int64                   // calls of Record
}

// NewRecorder returns an empty recorder.
func NewRecorder() *Recorder {
	return &Recorder{current: newHistogram(), total: newHistogram()}
}

// Record counts d for n records.
func (r *Recorder) Record(d time.Duration, n int64) {
	d = min(max(d, 0), MaxTrackable)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.samples++
	if err := r.current.RecordValues(int64(d), n); err != nil {
		panic(err) // d is within the histogram's range
	}
}

// Set is the recorders of all workers of a run.
type Set []*Recorder

// NewSet returns n empty recorders.
func NewSet(n int) Set {
	s := make(Set, n)
	for i := range s {
		s[i] = NewRecorder()
	}
	return s
}

// Rotate returns the percentiles of what was recorded since the last Rotate.
func (s Set) Rotate() Summary {
	sum := newHistogram()
	for _, r := range s {
		r.mu.Lock()
		sum.Merge(r.current)
		r.total.Merge(r.current)
		r.current.Reset()
		r.mu.Unlock()
	}
	return summarise(sum)
}

// Total returns a summary of everything recorded.
func (s Set) Total() Summary {
	sum := newHistogram()
	var samples int64
	for _, r := range s {
		r.mu.Lock()
		sum.Merge(r.total)
		sum.Merge(r.current)
		samples += r.samples
		r.mu.Unlock()
	}
	return mergeable(sum, samples)
}

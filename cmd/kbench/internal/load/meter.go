package load

import (
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cmd/kbench/internal/latency"
	"kserver/cmd/kbench/internal/pace"
)

// Window is the time of a run, in nanoseconds of pace.Now: load from Start, measured in [From, End).
type Window struct {
	Start, From, End int64
}

// NewWindow returns a window that starts now, measures after warmUp and lasts for measured.
func NewWindow(warmUp, measured time.Duration) Window { return WindowAt(pace.Now(), warmUp, measured) }

// WindowAt is NewWindow with another start.
func WindowAt(start int64, warmUp, measured time.Duration) Window {
	return Window{Start: start, From: start + int64(warmUp), End: start + int64(warmUp+measured)}
}

func (w Window) contains(t int64) bool { return t >= w.From && t < w.End }

// maxErrorKinds limits the number of distinct error messages that are counted separately.
const maxErrorKinds = 32

// Meter collects what workers did. It is safe for concurrent use. Each worker number has recorders of
// its own, which the workers of several topics share.
type Meter struct {
	Window Window
	// Latency counts from the scheduled send time, and Service from the time that the client
	// accepted the record. Their difference is how far the client lagged behind its schedule.
	Latency, Service latency.Set

	records, bytes       atomic.Int64 // completed within the window
	allRecords, allBytes atomic.Int64 // completed at any time
	failed, unsent       atomic.Int64
	unanswered           atomic.Int64 // part of failed
	lastAnswer           atomic.Int64
	course               []interval // time series of the measured window; nil if the window is too long

	mu     sync.Mutex
	errors map[string]int64
}

// CourseInterval is the resolution of a Meter's time series.
const CourseInterval = 200 * time.Millisecond

// maxIntervals limits the time series; longer windows have none.
const maxIntervals = 20_000

// interval is one point of the time series.
type interval struct{ bytes, worst atomic.Int64 }

// NewMeter returns a meter for n workers.
func NewMeter(w Window, n int) *Meter {
	m := &Meter{Window: w, Latency: latency.NewSet(n), Service: latency.NewSet(n), errors: make(map[string]int64)}
	if length := (w.End - w.From + int64(CourseInterval) - 1) / int64(CourseInterval); length <= maxIntervals {
		m.course = make([]interval, max(length, 0))
	}
	return m
}

// Course returns the time series so far: the bytes and the maximum latency of each interval. It is empty if the window is too long.
func (m *Meter) Course() (bytes []int64, worst []time.Duration) {
	for i := range m.course {
		bytes = append(bytes, m.course[i].bytes.Load())
		worst = append(worst, time.Duration(m.course[i].worst.Load()))
	}
	return bytes, worst
}

// at returns the interval of t, or nil.
func (m *Meter) at(t int64) *interval {
	if i := (t - m.Window.From) / int64(CourseInterval); t >= m.Window.From && i < int64(len(m.course)) {
		return &m.course[i]
	}
	return nil
}

// late updates the maximum latency of the interval that contains now.
func (m *Meter) late(now int64, took int64) {
	in := m.at(now)
	if in == nil {
		return
	}
	for {
		worst := in.worst.Load()
		if took <= worst || in.worst.CompareAndSwap(worst, took) {
			return
		}
	}
}

// Done counts n records with a total size of bytes. They were scheduled for due, accepted by the client at sent, and acknowledged at now.
func (m *Meter) Done(worker int, due, sent, now int64, n, bytes int64) {
	m.Count(now, n, bytes)
	m.late(now, now-due)
	if m.Window.contains(due) {
		m.Latency[worker].Record(time.Duration(now-due), n)
		m.Service[worker].Record(time.Duration(now-sent), n)
	}
}

// Took records the latency of one request sent at sent and answered at now, without counting records.
func (m *Meter) Took(worker int, sent, now int64) {
	m.late(now, now-sent)
	if m.Window.contains(sent) {
		m.Latency[worker].Record(time.Duration(now-sent), 1)
	}
}

// Count counts n records with a total size of bytes that arrived at now, without a latency.
func (m *Meter) Count(now int64, n, bytes int64) {
	m.allRecords.Add(n)
	m.allBytes.Add(bytes)
	if m.Window.contains(now) {
		m.records.Add(n)
		m.bytes.Add(bytes)
		if in := m.at(now); in != nil {
			in.bytes.Add(bytes)
		}
	}
	if n > 0 {
		m.lastAnswer.Store(now)
	}
}

// Fail counts n records that failed with err.
func (m *Meter) Fail(n int64, err error) {
	m.failed.Add(n)
	if errors.Is(err, errUnanswered) {
		m.unanswered.Add(n)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	text := err.Error()
	if _, known := m.errors[text]; !known && len(m.errors) >= maxErrorKinds {
		text = "other errors"
	}
	m.errors[text] += n
}

// Unsent counts n records that were scheduled within the window but never passed to the client, because it lagged.
func (m *Meter) Unsent(n int64) { m.unsent.Add(n) }

// Counts is what a Meter counted.
type Counts struct {
	Records, Bytes       int64 // completed within the window
	AllRecords, AllBytes int64 // completed at any time
	Failed, Unsent       int64
	Unanswered           int64 // those of Failed that had no response when the run stopped waiting
	Last                 int64 // time of the last response; 0 if there was none
	Errors               map[string]int64
}

// Counts returns the counts so far.
func (m *Meter) Counts() Counts {
	m.mu.Lock()
	defer m.mu.Unlock()
	return Counts{
		Records: m.records.Load(), Bytes: m.bytes.Load(),
		AllRecords: m.allRecords.Load(), AllBytes: m.allBytes.Load(),
		Failed: m.failed.Load(), Unsent: m.unsent.Load(), Unanswered: m.unanswered.Load(),
		Last:   m.lastAnswer.Load(),
		Errors: maps.Clone(m.errors),
	}
}

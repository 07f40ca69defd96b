package clock

import (
	"container/heap"
	"math"
	"sync"
	"time"
)

// Manual is a Clock that moves only when Advance is called. Timer functions run on the goroutine that
// calls Advance, ordered by their due time and then by their creation.
type Manual struct {
	start time.Time

	mu     sync.Mutex
	now    time.Duration // since start
	set    uint64        // number of timers created so far
	timers timers
}

// NewManual returns a clock that is set to start.
func NewManual(start time.Time) *Manual { return &Manual{start: start} }

// Now implements Clock.
func (m *Manual) Now() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.start.Add(m.now)
}

// in returns the elapsed time plus d, or the maximum duration on overflow. mu is held.
func (m *Manual) in(d time.Duration) time.Duration {
	if d > math.MaxInt64-m.now {
		return math.MaxInt64
	}
	return m.now + d
}

// AfterFunc implements Clock. f never runs before the next Advance, not even for a d of 0.
func (m *Manual) AfterFunc(d time.Duration, f func()) (stop func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.set++
	t := &timer{due: m.in(max(d, 0)), number: m.set, f: f}
	heap.Push(&m.timers, t)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if t.index >= 0 {
			heap.Remove(&m.timers, t.index)
		}
	}
}

// Advance moves the time forward by d and runs the timers that become due, including timers that they
// create. While a timer's function runs, Now returns its due time.
func (m *Manual) Advance(d time.Duration) {
	m.mu.Lock()
	end := m.in(d)
	m.mu.Unlock()
	for m.step(end) {
	}
}

// Pause moves the time forward by d without running timers, as in a frozen process. The next Advance
// runs the overdue timers.
func (m *Manual) Pause(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now = m.in(d)
}

// Step advances to the next timer that is due at or before end, and runs it. If there is none, it
// advances to end and returns false.
func (m *Manual) Step(end time.Time) bool { return m.step(end.Sub(m.start)) }

func (m *Manual) step(end time.Duration) bool {
	m.mu.Lock()
	if len(m.timers) == 0 || m.timers[0].due > end {
		m.now = max(m.now, end)
		m.mu.Unlock()
		return false
	}
	t := heap.Pop(&m.timers).(*timer)
	m.now = max(m.now, t.due)
	m.mu.Unlock()
	t.f()
	return true
}

// Due returns when the next function is due; ok is false when none is set.
func (m *Manual) Due() (at time.Time, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.timers) == 0 {
		return time.Time{}, false
	}
	return m.start.Add(m.timers[0].due), true
}

// timer is a function to call.
type timer struct {
	due    time.Duration // as Manual.now
	number uint64        // orders timers that are due at the same time
	f      func()
	index  int // position in timers; -1 after removal
}

// timers is a heap, the next due timer first.
type timers []*timer

func (t timers) Len() int { return len(t) }

func (t timers) Less(i, j int) bool {
	if t[i].due != t[j].due {
		return t[i].due < t[j].due
	}
	return t[i].number < t[j].number
}

func (t timers) Swap(i, j int) {
	t[i], t[j] = t[j], t[i]
	t[i].index, t[j].index = i, j
}

// Push implements heap.Interface.
func (t *timers) Push(x any) {
	n := x.(*timer)
	n.index = len(*t)
	*t = append(*t, n)
}

// Pop implements heap.Interface.
func (t *timers) Pop() any {
	last := len(*t) - 1
	n := (*t)[last]
	(*t)[last] = nil
	*t = (*t)[:last]
	n.index = -1
	return n
}

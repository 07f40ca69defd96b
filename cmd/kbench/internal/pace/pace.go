// Package pace schedules the requests of an open-loop workload.
//
// The schedule is fixed before the run: event i of a worker is due at start + offset + i *
// interval, regardless of earlier events. A worker that lags sends immediately until it has caught
// up, and latency counts from the due time. A broker stall therefore shows in every event that was
// due during it (no coordinated omission).
//
// Concurrency: a Pacer belongs to one goroutine.
package pace

import (
	"context"
	"math"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// base is the zero of the clock.
var base = time.Now()

// Now returns monotonic time in nanoseconds since the process started. All times of a run use this clock.
func Now() int64 { return int64(time.Since(base)) }

// At returns the time of Now's clock at which the wall clock shows t.
func At(t time.Time) int64 { return Now() + int64(time.Until(t)) }

// Wall returns what the wall clock shows at a time of Now's clock.
func Wall(t int64) time.Time { return time.Now().Add(time.Duration(t - Now())) }

// SleepUntil waits until t with the precision of Go's timers, or until ctx ends.
func SleepUntil(ctx context.Context, t int64) error {
	timer := time.NewTimer(time.Duration(t - Now()))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// Sleep is SleepUntil for a duration.
func Sleep(ctx context.Context, d time.Duration) error { return SleepUntil(ctx, Now()+int64(d)) }

// Schedule is when events are due, in nanoseconds of Now's clock.
type Schedule struct {
	Start    int64
	Interval float64 // nanoseconds between events; 0 means every event is due at once
}

// Split returns the schedule of worker i of n. Together, the workers generate perSecond evenly spaced events, beginning at start.
func Split(start int64, perSecond float64, i, n int) Schedule {
	if perSecond <= 0 {
		return Schedule{Start: start}
	}
	gap := 1e9 / perSecond
	return Schedule{Start: start + int64(gap*float64(i)), Interval: gap * float64(n)}
}

// Due returns when event i (from 0) is due.
func (s Schedule) Due(i int64) int64 { return s.Start + int64(float64(i)*s.Interval) }

// Clock is a Pacer's source of time.
type Clock interface {
	Now() int64
	// SleepUntil returns at about time t or earlier; callers must check Now again.
	SleepUntil(t int64)
}

// Pacer walks a schedule.
type Pacer struct {
	schedule Schedule
	clock    Clock
	next     int64
}

// New returns a pacer on clock.
func New(s Schedule, clock Clock) *Pacer { return &Pacer{schedule: s, clock: clock} }

// maxSleep bounds one sleep, so that a cancelled run ends soon.
const maxSleep = 20 * time.Millisecond

// Wait waits until the next event is due, and returns the due time, from which latency counts. With an interval of 0, that is the current
// time. It returns false if ctx has ended or the next event is due at or after end.
func (p *Pacer) Wait(ctx context.Context, end int64) (due int64, ok bool) {
	if p.schedule.Interval == 0 {
		now := p.clock.Now()
		return now, now < end && ctx.Err() == nil
	}
	due = p.schedule.Due(p.next)
	if due >= end {
		return due, false
	}
	for {
		if ctx.Err() != nil {
			return due, false
		}
		now := p.clock.Now()
		if now >= due {
			p.next++
			return due, true
		}
		p.clock.SleepUntil(min(due, now+int64(maxSleep)))
	}
}

// Left returns how many events are due before end, and have not been returned by Wait.
func (p *Pacer) Left(end int64) int64 {
	if p.schedule.Interval == 0 {
		return 0
	}
	return max(0, int64(math.Ceil(float64(end-p.schedule.Start)/p.schedule.Interval))-p.next)
}

// ThreadClock is the real clock, and sleeps with the kernel's precision. Go's own timers round up to about a millisecond when the process
// is idle, which would show in every latency. LockThread returns one.
type ThreadClock struct{ raised bool }

// maxProcs is the most that LockThread raises GOMAXPROCS to.
const maxProcs = 256

var procsMu sync.Mutex

// LockThread locks the calling goroutine to its thread, which then exits with the goroutine, and minimizes the thread's timer slack. It
// also raises GOMAXPROCS by one, until Release. A thread that sleeps in the kernel keeps its P until the scheduler retakes it, which can
// take 10 ms in a mostly idle process. With as many producers as CPUs, the consumers would otherwise run only once every 10 ms.
func LockThread() ThreadClock {
	runtime.LockOSThread()
	procsMu.Lock()
	n := runtime.GOMAXPROCS(0)
	if n < maxProcs {
		runtime.GOMAXPROCS(n + 1)
	}
	procsMu.Unlock()
	const nanosecond = 1
	// A failure only costs about 50 us of precision, so it is not an error.
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, nanosecond, 0, 0, 0)
	return ThreadClock{raised: n < maxProcs}
}

// Release lowers GOMAXPROCS again.
func (c ThreadClock) Release() {
	procsMu.Lock()
	defer procsMu.Unlock()
	if c.raised {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) - 1)
	}
}

// Now implements Clock.
func (ThreadClock) Now() int64 { return Now() }

// SleepUntil implements Clock with one clock_nanosleep(2); a signal ends it early.
func (ThreadClock) SleepUntil(t int64) {
	ts := unix.NsecToTimespec(max(0, t-Now()))
	_ = unix.ClockNanosleep(unix.CLOCK_MONOTONIC, 0, &ts, nil) // the caller checks the time
}

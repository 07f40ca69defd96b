package background

import (
	"container/heap"
	"sync"
	"sync/atomic"
	"time"

	"kserver/internal/clock"
)

// Janitor runs periodic and delayed tasks, one at a time and with one timer. Work that must not wait for them needs a Janitor of
// its own. Its lock is a leaf lock.
type Janitor struct {
	clock clock.Clock
	loop  Loop

	mu      sync.Mutex
	tasks   taskHeap
	seq     uint64        // of the newest task, to order tasks with the same due time
	timed   atomic.Uint64 // the task for which the timer runs, or 0
	cancel  func()        // stops the timer
	stopped bool
}

type task struct {
	at  time.Time
	seq uint64
	run func()
}

type taskHeap []task

func (h taskHeap) Len() int { return len(h) }
func (h taskHeap) Less(i, j int) bool {
	if !h[i].at.Equal(h[j].at) {
		return h[i].at.Before(h[j].at)
	}
	return h[i].seq < h[j].seq
}
func (h taskHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *taskHeap) Push(x any)   { *h = append(*h, x.(task)) }
func (h *taskHeap) Pop() any {
	old := *h
	n := len(old) - 1
	t := old[n]
	old[n] = task{}
	*h = old[:n]
	return t
}

// NewJanitor returns a janitor that collects tasks until Start.
func NewJanitor(r Runner, c clock.Clock) *Janitor {
	j := &Janitor{clock: c, cancel: func() {}}
	j.loop = r.NewLoop(j.step)
	return j
}

// Start begins to run the tasks.
func (j *Janitor) Start() { j.loop.Start() }

// After runs f once after delay d. It does nothing after Stop: the next startup finds any work left over.
func (j *Janitor) After(d time.Duration, f func()) {
	now := j.clock.Now()
	at := now.Add(d)
	if d > 0 && at.Before(now) { // overflow: never
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.stopped {
		return
	}
	j.seq++
	heap.Push(&j.tasks, task{at, j.seq, f})
	if j.tasks[0].seq == j.seq {
		j.loop.Wake()
	}
}

// Every runs f repeatedly, waiting d before each run.
func (j *Janitor) Every(d time.Duration, f func()) {
	j.After(d, func() {
		f()
		j.Every(d, f)
	})
}

// Coalesce returns a function that schedules f after d, unless an earlier call has done so and f has not begun.
func (j *Janitor) Coalesce(d time.Duration, f func()) (schedule func()) {
	var queued atomic.Bool
	return func() {
		if !queued.Load() && !queued.Swap(true) {
			j.After(d, func() {
				queued.Store(false)
				f()
			})
		}
	}
}

func (j *Janitor) step() bool {
	f := j.next()
	if f != nil {
		f()
	}
	return f != nil
}

// next removes and returns a due task, or else sets the timer.
func (j *Janitor) next() func() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.stopped || len(j.tasks) == 0 {
		return nil
	}
	first := &j.tasks[0]
	wait := first.at.Sub(j.clock.Now())
	if wait <= 0 {
		return heap.Pop(&j.tasks).(task).run
	}
	if j.timed.Swap(first.seq) != first.seq {
		j.cancel()
		j.cancel = j.clock.AfterFunc(wait, func() {
			j.timed.Store(0) // the clock may have been set back
			j.loop.Wake()
		})
	}
	return nil
}

// Stop waits for the current task to finish.
func (j *Janitor) Stop() {
	j.mu.Lock()
	j.stopped = true
	j.cancel()
	j.mu.Unlock()
	j.loop.Stop()
}

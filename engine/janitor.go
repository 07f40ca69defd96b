package engine

import (
	"container/heap"
	"sync"
	"time"
)

// janitor runs the engine's periodic and delayed tasks (checkpoints, retention, file removal), one at
// a time on one goroutine with one timer. Its lock is a leaf lock.
type janitor struct {
	clock Clock
	due   func() // called when a task may be due

	mu      sync.Mutex
	tasks   taskHeap
	seq     uint64 // sequence number, to order tasks with the same due time
	cancel  func() // stops the timer
	stopped bool
	wake    chan struct{} // capacity 1
	done    chan struct{}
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

func newJanitor(clock Clock, due func()) *janitor {
	return &janitor{clock: clock, due: due, wake: make(chan struct{}, 1), done: make(chan struct{})}
}

// after runs f once after delay d. It does nothing after stop: the next startup finds any work left
// over.
func (j *janitor) after(d time.Duration, f func()) {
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
		j.wakeUp()
	}
}

// every runs f repeatedly, waiting d before each run.
func (j *janitor) every(d time.Duration, f func()) {
	j.after(d, func() {
		f()
		j.every(d, f)
	})
}

func (j *janitor) wakeUp() {
	select {
	case j.wake <- struct{}{}:
	default:
	}
	j.due()
}

func (j *janitor) run() {
	defer close(j.done)
	for {
		f, wait, stopped := j.next()
		switch {
		case stopped:
			return
		case f != nil:
			f()
			continue
		case wait >= 0:
			j.setTimer(wait)
		}
		<-j.wake
	}
}

// next removes and returns a due task, or else returns the time until the next one (-1 if there is
// none).
func (j *janitor) next() (f func(), wait time.Duration, stopped bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.stopped || len(j.tasks) == 0 {
		return nil, -1, j.stopped
	}
	if wait = j.tasks[0].at.Sub(j.clock.Now()); wait > 0 {
		return nil, wait, false
	}
	return heap.Pop(&j.tasks).(task).run, 0, false
}

func (j *janitor) setTimer(d time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.cancel != nil {
		j.cancel()
	}
	j.cancel = j.clock.AfterFunc(d, j.wakeUp)
}

// stop waits for the current task to finish and the goroutine to exit.
func (j *janitor) stop() {
	j.mu.Lock()
	j.stopped = true
	if j.cancel != nil {
		j.cancel()
	}
	j.mu.Unlock()
	j.wakeUp()
	<-j.done
}

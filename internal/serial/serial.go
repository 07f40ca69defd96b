// Package serial runs functions one at a time, in the order in which they were posted. State that
// only one executor accesses needs no lock, and a simulation can control the work by passing its
// own executor.
package serial

import (
	"slices"
	"sync"
)

// Executor runs functions one at a time, in the order of Post.
type Executor interface {
	// Post schedules f and never calls it inline. Any goroutine may call Post, including a posted
	// function. It does not block, and the queue is unbounded, so callers must limit the functions
	// that they post.
	Post(f func())
}

// New returns an executor that has a goroutine only while there are functions to run.
func New() Executor { return NewWith(func(run func()) { go run() }) }

// NewWith is like New. start begins each goroutine of the executor, so that its owner can wait for it.
func NewWith(start func(run func())) Executor {
	q := &queue{}
	run := q.run // allocated once
	q.start = func() { start(run) }
	return q
}

// queue implements Executor.
type queue struct {
	start func() // calls run on a new goroutine

	mu      sync.Mutex
	posted  []func()
	running bool // run has a goroutine, or Begin is calling a function
}

// keptFunctions is the largest list capacity that an idle queue keeps for reuse.
const keptFunctions = 64

// Post implements Executor.
func (q *queue) Post(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.posted = append(q.posted, f)
	if !q.running {
		q.running = true
		q.start()
	}
}

// Run is like e.Post, but calls f on the caller's goroutine if e is from New and has nothing to run.
// That saves starting and waking a goroutine. The caller must hold no lock that f may take.
func Run(e Executor, f func()) {
	Begin(e, func() func() {
		f()
		return nil
	})
}

// Begin is like Run for a caller that must not wait. first may return the rest of its work, which then runs on e's goroutine, before any
// other function.
func Begin(e Executor, first func() (rest func())) {
	q, ok := e.(*queue)
	if !ok || !q.claim() {
		e.Post(func() {
			if rest := first(); rest != nil {
				rest()
			}
		})
		return
	}
	rest := first()
	q.mu.Lock()
	defer q.mu.Unlock()
	if rest != nil {
		q.posted = slices.Insert(q.posted, 0, rest)
	}
	q.running = len(q.posted) > 0
	if q.running {
		q.start()
	}
}

// claim marks an idle queue as running, and reports whether it was idle.
func (q *queue) claim() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	idle := !q.running
	q.running = true
	return idle
}

// run calls the posted functions, and returns when the queue is empty.
func (q *queue) run() {
	var batch []func()
	for {
		if batch = q.take(batch); len(batch) == 0 {
			return
		}
		for i, f := range batch {
			batch[i] = nil
			f()
		}
	}
}

// take returns all posted functions. done is the previous list, now empty, which is reused.
func (q *queue) take(done []func()) []func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.posted) == 0 {
		q.running = false
		if cap(q.posted) > keptFunctions {
			q.posted = nil
		}
		return nil
	}
	batch := q.posted
	q.posted = done[:0]
	return batch
}

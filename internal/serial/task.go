package serial

import (
	"fmt"
	"iter"
	"runtime/debug"
	"slices"
	"time"

	"kserver/internal/clock"
)

// Tasks runs functions that can wait without blocking their executor, so that a long exchange of requests reads from top to
// bottom. A task is a coroutine: it runs only within a function of the executor, and others run only while it waits. All
// methods must be called on the executor, which includes its tasks.
type Tasks struct {
	Clock    clock.Clock
	Executor Executor

	running []*Task
	stopped bool
}

// Task is the handle with which a task waits.
type Task struct {
	of     *Tasks
	resume func() (struct{}, bool)
	stop   func()
	yield  func(struct{}) bool
}

// stopped unwinds a task.
type stopped struct{}

// Go schedules a new task, unless Stop was called.
func (ts *Tasks) Go(run func(*Task)) {
	if ts.stopped {
		return
	}
	t := &Task{of: ts}
	t.resume, t.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			ts.running = slices.DeleteFunc(ts.running, func(other *Task) bool { return other == t })
			if r := recover(); r != nil && r != (stopped{}) {
				panic(fmt.Sprintf("%v\n\n%s", r, debug.Stack())) // iter.Pull would lose the stack
			}
		}()
		t.yield = yield
		run(t)
	})
	ts.running = append(ts.running, t)
	ts.Executor.Post(func() { t.resume() })
}

// Stop ends all tasks where they wait, and runs their deferred calls. None of them may call it.
func (ts *Tasks) Stop() {
	running := ts.running
	ts.running, ts.stopped = nil, true
	for _, t := range running {
		t.stop()
	}
}

// Await calls start, and waits for the first call of done, which any goroutine may make.
func Await[T any](t *Task, start func(done func(T))) T {
	var result *T
	start(func(v T) {
		t.of.Executor.Post(func() {
			if result == nil {
				result = &v
				t.resume()
			}
		})
	})
	if !t.yield(struct{}{}) {
		panic(stopped{})
	}
	return *result
}

// Within is like Await, but returns late after the timeout.
func Within[T any](t *Task, timeout time.Duration, late T, start func(done func(T))) T {
	var stop func()
	defer func() { stop() }()
	return Await(t, func(done func(T)) {
		stop = t.of.Clock.AfterFunc(timeout, func() { done(late) })
		start(done)
	})
}

// Sleep waits for d, if that is positive.
func (t *Task) Sleep(d time.Duration) {
	if d > 0 {
		Within(t, d, struct{}{}, func(func(struct{})) {})
	}
}

// Each calls run for all items, in up to width tasks at a time, and waits for them. It returns the first error, after
// which it begins no further item.
func Each[T any](t *Task, width int, items []T, run func(*Task, T) error) (first error) {
	if width = min(width, len(items)); width == 0 {
		return nil
	}
	return Await(t, func(done func(error)) {
		for range width {
			t.of.Go(func(t *Task) {
				for len(items) > 0 && first == nil {
					item := items[0]
					items = items[1:]
					if err := run(t, item); first == nil {
						first = err
					}
				}
				if width--; width == 0 {
					done(first)
				}
			})
		}
	})
}

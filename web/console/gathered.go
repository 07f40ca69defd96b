package console

import (
	"context"
	"net/http"
	"sync"
	"time"
)

const (
	// gatherPatience is how long a page waits for an answer that it can do without.
	gatherPatience = 75 * time.Millisecond
	// gatherTimeout is how long an answer may take. As a patience it means to wait for the answer.
	gatherTimeout = 30 * time.Second
	// gatherOldest is the age up to which an answer stands in for a new one.
	gatherOldest = 2 * time.Minute
)

var errGathering = problem(http.StatusServiceUnavailable, "The cluster has not answered yet. Load the page again in a moment.")

// gathered keeps an answer about the whole cluster for all pages. One question is under way at a time.
type gathered[T any] struct {
	mu      sync.Mutex
	value   T
	at      time.Time    // of the value; zero without one
	running *question[T] // nil when none is under way
}

// question is one call of ask. value and err are set when answered is closed.
type question[T any] struct {
	answered chan struct{}
	value    T
	err      error
}

// get returns the last answer if it is younger than age. Otherwise it calls ask in a goroutine and
// waits. When the patience is over it returns the last answer, or errGathering without one.
func (g *gathered[T]) get(ctx context.Context, age, patience time.Duration, ask func(context.Context) (T, error)) (none T, _ error) {
	g.mu.Lock()
	last, old := g.value, time.Since(g.at)
	if old >= age && g.running == nil {
		g.running = &question[T]{answered: make(chan struct{})}
		go g.run(g.running, ask)
	}
	q := g.running
	g.mu.Unlock()
	if old < age {
		return last, nil
	}
	select {
	case <-q.answered:
		return q.value, q.err
	case <-ctx.Done():
		return none, ctx.Err()
	case <-time.After(patience):
	}
	if old > gatherOldest {
		return none, errGathering
	}
	return last, nil
}

func (g *gathered[T]) run(q *question[T], ask func(context.Context) (T, error)) {
	defer close(q.answered)
	ctx, cancel := context.WithTimeout(context.Background(), gatherTimeout)
	defer cancel()
	q.value, q.err = ask(ctx)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.running != q {
		return // it was asked before a change
	}
	if g.running = nil; q.err == nil {
		g.value, g.at = q.value, time.Now()
	}
}

// forget has the next get ask, after a change.
func (g *gathered[T]) forget() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.at, g.running = time.Time{}, nil
}

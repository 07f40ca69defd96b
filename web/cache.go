package web

import (
	"context"
	"errors"
	"sync"
	"time"

	"kserver/internal/lifetime"
)

const (
	// LoadTimeout is the timeout of one load of a Cache. Pass it as maxWait to make Get wait for the
	// result.
	LoadTimeout = 30 * time.Second
	// maxStaleAge is the age up to which Get returns a stale value while a load is in progress.
	maxStaleAge = 2 * time.Minute
	// maxOverdue is how long loads may hang or fail before Get withholds the stale value, which would look current.
	maxOverdue = 10 * time.Second
)

// ErrPending means that a load is still in progress and there is no earlier value to return.
var ErrPending = errors.New("the cluster has not responded yet")

// Cache holds the result of an expensive request. Concurrent callers share one load. The zero value
// is empty and ready to use.
type Cache[T any] struct {
	mu       sync.Mutex
	value    T
	loadedAt time.Time // zero if there is no value
	dueAt    time.Time // when the first load after loadedAt began
	running  *call[T]  // nil if no load is in progress
}

// call is one load. value and err are set before done is closed.
type call[T any] struct {
	done  chan struct{}
	value T
	err   error
}

// Get returns the cached value if it is younger than maxAge. Otherwise it starts load in the
// background and waits for it. After maxWait it returns the stale value, or ErrPending if there is
// none. Errors are not cached.
func (c *Cache[T]) Get(ctx context.Context, maxAge, maxWait time.Duration, load func(context.Context) (T, error)) (zero T, _ error) {
	c.mu.Lock()
	last, age := c.value, time.Since(c.loadedAt)
	if age >= maxAge && c.running == nil {
		started := &call[T]{done: make(chan struct{})}
		c.running = started
		scope, _ := ctx.Value(scopeKey{}).(*lifetime.Scope) // the load may outlast the request, but not the Server
		scope.Go(func() { c.run(scope.Context(), started, load) })
		if !c.dueAt.After(c.loadedAt) {
			c.dueAt = time.Now()
		}
	}
	running, dueAt := c.running, c.dueAt
	c.mu.Unlock()
	if age < maxAge {
		return last, nil
	}
	select {
	case <-running.done:
		return running.value, running.err
	case <-ctx.Done():
		return zero, ctx.Err()
	case <-time.After(maxWait):
	}
	if age > maxStaleAge || time.Since(dueAt) > maxOverdue {
		return zero, ErrPending
	}
	return last, nil
}

func (c *Cache[T]) run(ctx context.Context, r *call[T], load func(context.Context) (T, error)) {
	defer close(r.done)
	ctx, cancel := context.WithTimeout(ctx, LoadTimeout)
	defer cancel()
	r.value, r.err = load(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running != r {
		return // invalidated during the load
	}
	if c.running = nil; r.err == nil {
		c.value, c.loadedAt = r.value, time.Now()
	}
}

// Invalidate discards the cached value. The result of a load in progress will not be cached.
func (c *Cache[T]) Invalidate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.loadedAt, c.running = time.Time{}, nil
}

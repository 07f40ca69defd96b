// Package lifetime keeps goroutines and timers from outliving their owner, such as a node.
//
// A component cancels its own work when it is closed. It then either waits for that work itself, or has started it through the
// owner's [Scope], which the owner closes last. In tests, closing a Scope also proves that no goroutine has escaped both ways: see
// [Scope.Check].
package lifetime

import (
	"context"
	"fmt"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// closeTimeout limits the wait of Close. Only a call that cannot be canceled takes this long, such as one to a hung
// file system or to a KDC.
const closeTimeout = 5 * time.Second

// Scope counts the running work of one owner. It implements clock.Clock. All methods are safe for concurrent use.
type Scope struct {
	id     string
	ctx    context.Context // has id as a profiler label, which a goroutine passes on to those that it starts
	cancel context.CancelFunc

	mu      sync.Mutex
	running int
	closing bool
	closed  bool          // no timer fires any more
	idle    chan struct{} // closed when closed is set
}

const labelKey = "scope"

var lastID atomic.Int64

// New returns an open Scope.
func New() *Scope {
	s := &Scope{id: strconv.FormatInt(lastID.Add(1), 10), idle: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancel(pprof.WithLabels(context.Background(), pprof.Labels(labelKey, s.id)))
	return s
}

// Context returns a context that ends when Close begins. That of a nil Scope never ends.
func (s *Scope) Context() context.Context {
	if s == nil {
		return context.Background()
	}
	return s.ctx
}

// Run calls f. The goroutines that f starts, and theirs, belong to the Scope for Check, but Close waits only for those of Go.
func (s *Scope) Run(f func()) {
	pprof.SetGoroutineLabels(s.ctx)
	defer pprof.SetGoroutineLabels(context.Background())
	f()
}

// Go calls f on a new goroutine, for which Close waits. With a nil Scope, it is a plain go statement.
func (s *Scope) Go(f func()) {
	if s == nil {
		go f()
		return
	}
	s.Enter()
	go s.runEntered(f)
}

func (s *Scope) runEntered(f func()) {
	defer s.Leave()
	pprof.SetGoroutineLabels(s.ctx)
	f()
}

// Now implements clock.Clock.
func (*Scope) Now() time.Time { return time.Now() }

// AfterFunc implements clock.Clock. Close waits for a call of f that has begun, and f is never called after Close has returned.
func (s *Scope) AfterFunc(d time.Duration, f func()) (stop func()) {
	t := time.AfterFunc(d, func() {
		if s.enterUnlessClosed() {
			s.runEntered(f)
		}
	})
	return func() { t.Stop() }
}

// Enter makes Close wait for a matching call of Leave. It is for the goroutines that a library starts.
func (s *Scope) Enter() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running++
}

func (s *Scope) enterUnlessClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.running++
	return true
}

// Leave ends the work that Enter has begun.
func (s *Scope) Leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	if s.closing && s.running == 0 {
		s.closeLocked()
	}
}

func (s *Scope) closeLocked() {
	if !s.closed {
		s.closed = true
		close(s.idle)
	}
}

// Close waits for the first moment at which nothing runs. Until then, timers still fire and Go still counts, because running work
// may wait for either. After closeTimeout, Close gives up, and returns the stacks of what still runs as its error.
func (s *Scope) Close() error {
	s.cancel()
	s.mu.Lock()
	s.closing = true
	if s.running == 0 {
		s.closeLocked()
	}
	s.mu.Unlock()
	select {
	case <-s.idle:
		return nil
	case <-time.After(closeTimeout):
	}
	s.mu.Lock()
	s.closeLocked()
	s.mu.Unlock()
	return fmt.Errorf("still running after %v:\n%s", closeTimeout, strings.Join(s.stacks(), "\n"))
}

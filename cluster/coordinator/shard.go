package coordinator

import (
	"sync"
	"sync/atomic"
	"time"

	"kserver/internal/clock"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// status is a shard's lifecycle state; see the diagram in the package comment.
type status int32

const (
	statusLoading status = iota
	statusActive
	statusFailed // replay failed, or the log is gone; waits for the next Load
	statusClosed // unloaded or replaced; its timers and events do nothing
)

// shard is one partition's state machine. A closed shard is never reopened: the Runtime replaces it
// with a new shard.
type shard struct {
	topic     string
	partition int32
	storage   Storage
	codec     recordbatch.Codec
	timer     Timer
	clock     clock.Clock
	majority  *clock.Majority
	// onFailure notifies the Runtime, once, that a write failed to become durable. It must not lock
	// the shard, because it may be called within one of the shard's events.
	onFailure func(sh *shard, err error)

	responses responseQueue

	epoch atomic.Int32 // leader epoch of the partition

	mu     sync.Mutex
	status atomic.Int32 // holds a value of type status; changes under mu
	state  State        // guarded by mu; nil unless active
}

// statusError returns the error code that rejects events in the current status, or NONE if events may
// run; called with mu held.
func (sh *shard) statusError() protocol.ErrorCode {
	switch sh.getStatus() {
	case statusLoading:
		return protocol.CoordinatorLoadInProgress
	case statusActive:
		if sh.responses.failure() != protocol.None {
			return protocol.CoordinatorLoadInProgress // the shard is about to be replaced
		}
		return protocol.None
	default:
		return protocol.NotCoordinator
	}
}

// do runs fn as an event, or returns the error code that rejects it. If limited is set, the event
// is also rejected while the response queue is full.
func (sh *shard) do(limited bool, fn func(ev *Event, s State)) protocol.ErrorCode {
	code := sh.locked(limited, fn)
	sh.responses.drain()
	return code
}

func (sh *shard) locked(limited bool, fn func(ev *Event, s State)) protocol.ErrorCode {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if code := sh.statusError(); code != protocol.None {
		return code
	}
	if limited && sh.responses.full() {
		return protocol.CoordinatorNotAvailable
	}
	sh.run(func(ev *Event) { fn(ev, sh.state) })
	return protocol.None
}

// step runs a timer's function as an event. It does nothing unless the shard is active.
func (sh *shard) step(f func(ev *Event)) {
	sh.stepLocked(f)
	sh.responses.drain()
}

func (sh *shard) stepLocked(f func(ev *Event)) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.statusError() == protocol.None {
		sh.run(f)
	}
}

// run runs one event; called with mu held. The caller drains afterwards.
func (sh *shard) run(f func(ev *Event)) {
	ev := Event{sh: sh, now: sh.clock.Now()}
	f(&ev)
	sh.responses.finish(ev.entry, ev.responses, ev.now)
}

// fail fails all queued and future responses and reports the failure to the Runtime. It may be
// called inside an event or from any other goroutine.
func (sh *shard) fail(err error) {
	if sh.responses.fail(AppendError(err)) {
		sh.onFailure(sh, err)
	}
}

// close shuts the shard down. It fails the requests parked in the state, and then all queued
// responses, with code.
func (sh *shard) close(to status, code protocol.ErrorCode) {
	sh.mu.Lock()
	if sh.getStatus() == statusActive {
		sh.run(func(ev *Event) { sh.state.Unloaded(ev, code) })
	}
	sh.status.Store(int32(to))
	sh.state = nil
	sh.mu.Unlock()
	sh.responses.fail(code)
	sh.responses.drain()
}

// activate installs a replayed state and starts to accept events. It returns false if the shard was
// closed during the load.
func (sh *shard) activate(s State) bool {
	sh.mu.Lock()
	if sh.getStatus() != statusLoading {
		sh.mu.Unlock()
		return false
	}
	sh.state = s
	sh.status.Store(int32(statusActive))
	sh.run(s.Loaded)
	sh.mu.Unlock()
	sh.responses.drain()
	return true
}

// hasFailed reports whether the shard has failed, or is about to be closed because of a failure.
func (sh *shard) hasFailed() bool {
	return sh.getStatus() == statusFailed || sh.responses.failure() != protocol.None
}

// getStatus may be called without the lock, but the result may then be stale.
func (sh *shard) getStatus() status { return status(sh.status.Load()) }

// newResponseQueue returns an empty response queue.
func newResponseQueue(clock clock.Clock, timer Timer, timeout time.Duration, limit int) responseQueue {
	return responseQueue{clock: clock, timer: timer, timeout: timeout, limit: limit}
}

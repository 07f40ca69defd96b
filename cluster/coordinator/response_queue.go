package coordinator

import (
	"slices"
	"sync"
	"time"

	"kserver/internal/clock"
	"kserver/protocol"
)

// response is a response callback. It gets NONE when the event's writes are durable, or else the error code.
type response func(code protocol.ErrorCode)

// entry is one event in the queue: its response callbacks and the number of its pending writes. The
// event itself counts as one more pending write while it runs.
type entry struct {
	waits     int
	running   bool // the event has not ended, so its callbacks are not known yet
	responses []response
	deadline  time.Time
}

// responseQueue is a shard's queue of deferred responses. It holds each response until the preceding
// writes are durable, and releases responses in event order. Events are queued under the shard's
// mutex, so their order is the order of the log.
type responseQueue struct {
	clock   clock.Clock
	timer   Timer
	timeout time.Duration
	limit   int

	mu       sync.Mutex
	entries  []*entry           // guarded by mu; oldest first
	draining bool               // guarded by mu; only one goroutine runs callbacks at a time
	failed   protocol.ErrorCode // guarded by mu; set once, final
	armed    bool               // guarded by mu; a timeout check is pending
}

// full reports whether the queue is at its limit.
func (q *responseQueue) full() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.entries) >= q.limit
}

// failure returns the code the queue failed with, or NONE.
func (q *responseQueue) failure() protocol.ErrorCode {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.failed
}

// push queues an entry with one pending wait. The entry is for an event at its first write (running is
// true), or for a load.
func (q *responseQueue) push(now time.Time, running bool) *entry {
	e := &entry{waits: 1, running: running, deadline: now.Add(q.timeout)}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.entries = append(q.entries, e)
	return e
}

// hold adds one pending write to e.
func (q *responseQueue) hold(e *entry) {
	q.mu.Lock()
	e.waits++
	q.mu.Unlock()
}

// settle marks one pending write of e as complete and releases the responses that are now ready.
func (q *responseQueue) settle(e *entry) {
	q.mu.Lock()
	e.waits--
	q.mu.Unlock()
	q.drain()
}

// finish ends an event and attaches its callbacks to e, which is nil if the event wrote nothing.
// The caller must call drain after it unlocks the shard.
func (q *responseQueue) finish(e *entry, list []response, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if e == nil {
		if len(list) == 0 {
			return
		}
		e = &entry{waits: 1, deadline: now.Add(q.timeout)}
		q.entries = append(q.entries, e)
	}
	e.responses, e.running = list, false
	e.waits--
	if e.waits > 0 || q.entries[0] != e {
		q.arm(q.timeout)
	}
}

// drain runs the callbacks of the ready entries at the front of the queue. Callbacks run without a
// lock and may start further events.
func (q *responseQueue) drain() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.draining {
		return // the draining goroutine also sees the new entries
	}
	q.draining = true
	q.releaseReady()
	q.draining = false
}

// releaseReady is drain's loop; called with mu held and draining set.
func (q *responseQueue) releaseReady() {
	for len(q.entries) > 0 && !q.entries[0].running && (q.entries[0].waits == 0 || q.failed != protocol.None) {
		e := q.entries[0]
		q.entries[0] = nil
		q.entries = q.entries[1:]
		q.release(e, q.failed)
	}
	if len(q.entries) == 0 {
		q.entries = nil
	}
}

// release runs e's callbacks with mu unlocked. mu is held on entry and on return.
func (q *responseQueue) release(e *entry, code protocol.ErrorCode) {
	list := e.responses
	e.responses = nil
	q.mu.Unlock()
	defer q.mu.Lock()
	for _, f := range list {
		f(code)
	}
}

// fail fails all queued and future responses with code. It reports whether this was the first failure.
func (q *responseQueue) fail(code protocol.ErrorCode) bool {
	q.mu.Lock()
	first := q.failed == protocol.None
	if first {
		q.failed = code
	}
	q.mu.Unlock()
	return first
}

// arm schedules a timeout check unless one is pending; called with mu held.
func (q *responseQueue) arm(d time.Duration) {
	if q.armed {
		return
	}
	q.armed = true
	q.timer.After(d, q.expire)
}

// expire fails the responses whose writes have timed out. Their entries stay in the queue, because
// the writes may still succeed and later responses depend on them.
func (q *responseQueue) expire() {
	code := AppendError(&protocol.Error{Code: protocol.RequestTimedOut})
	q.mu.Lock()
	defer q.mu.Unlock()
	q.armed = false
	if q.draining { // the releasing goroutine is making progress
		if len(q.entries) > 0 {
			q.arm(q.timeout)
		}
		return
	}
	q.draining = true
	now := q.clock.Now()
	for _, e := range slices.Clone(q.entries) { // release unlocks mu
		if now.Before(e.deadline) {
			q.arm(e.deadline.Sub(now))
			break
		}
		q.release(e, code)
	}
	q.releaseReady()
	q.draining = false
}

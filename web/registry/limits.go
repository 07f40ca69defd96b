package registry

import (
	"context"
	"net/http"
	"sync"

	"kserver/internal/machine"
	"kserver/web"
)

const (
	// maxHeldBytes limits the memory that all requests hold while they wait. One caller may have half.
	maxHeldBytes = 128 << 20
	// freeBytes of each request are not counted, so that ordinary requests are served while large ones
	// are refused.
	freeBytes = 32 << 10
)

var (
	errNoMemory = refusal(http.StatusServiceUnavailable, "Too many large requests or responses are in progress: try again later.")
	errNoSlot   = refusal(http.StatusServiceUnavailable, "Too many requests are being processed: try again later.")
)

// work is a kind of computation. Each has its own slots, so that reads do not wait for parsers.
type work int

const (
	parsing work = iota // decodes a body or parses schemas, which can take seconds
	reading             // searches the catalog and encodes the result
)

// quota is what the server, or one caller, is using.
type quota struct {
	slots [2]chan struct{} // by work; each has an element for a request that is doing it
	held  int              // bytes; guarded by limits.mu
}

func newQuota(parsers, readers int) quota {
	return quota{slots: [...]chan struct{}{parsing: make(chan struct{}, parsers), reading: make(chan struct{}, readers)}}
}

// share is the quota of a caller. It is smaller than the server's, so that one caller cannot starve the others.
type share struct {
	quota
	requests int // between join and leave; guarded by limits.mu
}

// limits bounds the memory of all requests together: see the package comment.
type limits struct {
	mu     sync.Mutex
	total  quota
	shares map[web.Caller]*share
}

func newLimits() *limits {
	cores := machine.Cores() // half are left to the broker
	return &limits{total: newQuota(max(2, cores/2), max(4, cores/2)), shares: map[web.Caller]*share{}}
}

// join gives a request the share of its caller. The request must leave when it ends.
func (r *request) join() {
	l := r.limits
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.share = l.shares[r.caller]; r.share == nil {
		r.share = &share{quota: newQuota(cap(l.total.slots[parsing])-1, cap(l.total.slots[reading])-1)}
		l.shares[r.caller] = r.share
	}
	r.share.requests++
}

func (r *request) leave() {
	_ = r.hold(0)
	r.limits.mu.Lock()
	defer r.limits.mu.Unlock()
	if r.share.requests--; r.share.requests == 0 {
		delete(r.limits.shares, r.caller)
	}
}

// hold sets the number of bytes that the request may keep. It fails only for more than before.
func (r *request) hold(size int) error {
	more := max(0, size-freeBytes) - r.held
	if more == 0 {
		return nil
	}
	l := r.limits
	l.mu.Lock()
	defer l.mu.Unlock()
	// A request that is alone may exceed the limits. Otherwise a huge deletion could never succeed.
	alone := l.total.held == r.held
	if more > 0 && !alone && (l.total.held+more > maxHeldBytes || r.share.held+more > maxHeldBytes/2) {
		return errNoMemory
	}
	l.total.held += more
	r.share.held += more
	r.held += more
	return nil
}

// acquire waits until the caller's share and then the server have a free slot.
func (r *request) acquire(ctx context.Context, w work) error {
	select {
	case r.share.slots[w] <- struct{}{}:
	case <-ctx.Done():
		return errNoSlot
	}
	select {
	case r.limits.total.slots[w] <- struct{}{}:
		return nil
	case <-ctx.Done():
		<-r.share.slots[w]
		return errNoSlot
	}
}

func (r *request) release(w work) {
	<-r.limits.total.slots[w]
	<-r.share.slots[w]
}

// inSlot runs f in a slot. f must not wait for anything.
func (r *request) inSlot(w work, f func() error) error {
	if err := r.acquire(r.ctx, w); err != nil {
		return err
	}
	defer r.release(w)
	return f()
}

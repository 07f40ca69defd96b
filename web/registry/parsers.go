package registry

import (
	"net/http"
	"sync"

	"kserver/web"
)

// parserShares limits the parsers that one caller may use or wait for, so that it cannot starve the others.
type parserShares struct {
	mu sync.Mutex
	of map[web.Caller]*parserShare
}

type parserShare struct {
	slots    chan struct{}
	requests int // between join and leave
}

// join returns the size slots of a caller. They are forgotten when its last request leaves.
func (p *parserShares) join(caller web.Caller, size int) (slots chan struct{}, leave func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	share := p.of[caller]
	if share == nil {
		if p.of == nil {
			p.of = make(map[web.Caller]*parserShare)
		}
		share = &parserShare{slots: make(chan struct{}, size)}
		p.of[caller] = share
	}
	share.requests++
	return share.slots, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if share.requests--; share.requests == 0 {
			delete(p.of, caller)
		}
	}
}

// withParser runs work when the caller's share and then the server have a free slot.
func (r *request) withParser(work func() error) error {
	share, leave := r.shares.join(r.caller, cap(r.parsers)-1)
	defer leave()
	return r.withSlot(share, func() error { return r.withSlot(r.parsers, work) })
}

func (r *request) withSlot(slots chan struct{}, work func() error) error {
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
		return work()
	case <-r.ctx.Done():
		return refusal(http.StatusServiceUnavailable, "Too many schemas are being parsed: try again later.")
	}
}

package main

import (
	"context"
	"sync"
)

// promises decides which acknowledged records must survive. Usually all of them must. A single node with
// Kafka's flush setting may lose what was not synced, so its acknowledgements count only from the next sync.
// All methods are safe for concurrent use.
type promises struct {
	lossy bool

	mu      sync.Mutex
	period  context.Context // ends with the next fault
	end     context.CancelFunc
	pending []func() // the acknowledgements of this period that wait for a sync
}

func newPromises(o *options) *promises {
	p := &promises{lossy: o.lossy()}
	p.period, p.end = context.WithCancel(context.Background())
	return p
}

// current returns a context that ends with the next fault.
func (p *promises) current() context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.period
}

// fault starts a new period. It is called when the broker can no longer write.
func (p *promises) fault() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.end()
	p.period, p.end = context.WithCancel(context.Background())
	p.pending = nil
}

// acked calls promise once an acknowledged record must survive, which may be never. sent is the period in
// which the record was sent: the acknowledgement of a lost record can reach the client after the fault.
func (p *promises) acked(sent context.Context, promise func()) {
	if !p.lossy {
		promise()
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if sent == p.period {
		p.pending = append(p.pending, promise)
	}
}

// sync calls flush, and then promises the records that were acknowledged before. No fault may happen meanwhile.
func (p *promises) sync(flush func() error) error {
	p.mu.Lock()
	pending := p.pending
	p.pending = nil
	p.mu.Unlock()
	if err := flush(); err != nil {
		return err
	}
	for _, promise := range pending {
		promise()
	}
	return nil
}

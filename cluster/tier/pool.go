package tier

import (
	"sync"

	"kserver/internal/serial"
)

// pool runs functions that block on a limited number of executors, and starts them in the order of post.
type pool struct {
	executor func() serial.Executor

	mu      sync.Mutex
	size    int
	idle    []serial.Executor
	running int
	queue   []func()
	drained func() // set by whenIdle
}

func newPool(size int, executor func() serial.Executor) *pool {
	p := &pool{executor: executor}
	p.resize(size)
	return p
}

// resize sets how many functions run at once. It interrupts none.
func (p *pool) resize(size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.size = max(size, 1); len(p.idle)+p.running < p.size; {
		p.idle = append(p.idle, p.executor())
	}
	p.dispatch()
}

// post schedules f. The queue is unbounded: a partition has at most one function in it.
func (p *pool) post(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queue = append(p.queue, f)
	p.dispatch()
}

// dispatch starts the functions that can run now. mu is held.
func (p *pool) dispatch() {
	for len(p.queue) > 0 && p.running < p.size {
		e, f := p.idle[len(p.idle)-1], p.queue[0]
		p.idle = p.idle[:len(p.idle)-1]
		p.queue[0], p.queue = nil, p.queue[1:]
		p.running++
		e.Post(func() {
			f()
			if drained := p.finish(e); drained != nil {
				drained()
			}
		})
	}
}

// finish returns e to the pool. If that leaves the pool idle, it returns the argument of whenIdle.
func (p *pool) finish(e serial.Executor) (drained func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, e)
	p.running--
	if p.dispatch(); p.running == 0 {
		drained, p.drained = p.drained, nil
	}
	return drained
}

// whenIdle calls done once, as soon as no function is running or queued.
func (p *pool) whenIdle(done func()) {
	p.mu.Lock()
	idle := p.running == 0
	if !idle {
		p.drained = done
	}
	p.mu.Unlock()
	if idle {
		done()
	}
}

package tier

import (
	"sync"

	"kserver/internal/serial"
)

// pool runs functions that block on a fixed number of executors, and starts them in the order of post.
type pool struct {
	mu      sync.Mutex
	idle    []serial.Executor
	running int
	queue   []func()
	drained func() // set by whenIdle
}

func newPool(size int, executor func() serial.Executor) *pool {
	p := &pool{}
	for range max(size, 1) {
		p.idle = append(p.idle, executor())
	}
	return p
}

// post schedules f. The queue is unbounded: a partition has at most one function in it.
func (p *pool) post(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		p.queue = append(p.queue, f)
		return
	}
	e := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	p.running++
	p.start(e, f)
}

func (p *pool) start(e serial.Executor, f func()) {
	e.Post(func() {
		f()
		if drained := p.next(e); drained != nil {
			drained()
		}
	})
}

// next gives e its next function. If that leaves the pool idle, it returns the argument of whenIdle.
func (p *pool) next(e serial.Executor) (drained func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) > 0 {
		p.start(e, p.queue[0])
		p.queue[0], p.queue = nil, p.queue[1:]
		return nil
	}
	p.idle = append(p.idle, e)
	if p.running--; p.running == 0 {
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

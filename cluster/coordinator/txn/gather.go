package txn

import "sync/atomic"

// gather calls f once, when all parts of a response are complete.
type gather struct {
	left atomic.Int64
	f    func()
}

// newGather waits for n parts. If n is 0, it calls f immediately.
func newGather(n int, f func()) *gather {
	g := &gather{f: f}
	g.left.Store(int64(n) + 1)
	g.done()
	return g
}

func (g *gather) done() {
	if g.left.Add(-1) == 0 {
		g.f()
	}
}

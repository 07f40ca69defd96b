package netio

import (
	"net/netip"
	"slices"
	"sync"
)

// placement chooses the loop of each connection. A connection never moves, and its load is not known
// in advance. But heavy connections come in groups: the fetchers of one follower, or the followers on
// one listener. So each group is spread over the loops. Any goroutine may use a placement.
type placement struct {
	mu     sync.Mutex
	counts map[placed]int64 // guarded by mu; has no zero values
}

// placed names the connections of a listener on one loop: those from one address, or all if from is zero.
type placed struct {
	loop *Loop
	ln   *listener
	from netip.Addr
}

// place counts a new connection on the loop with the fewest connections from its address, then of its
// listener, and then in total. In a tie it prefers the accepting loop, which needs no wake-up.
func (p *placement) place(loops []*Loop, ln *listener, from netip.Addr) *Loop {
	p.mu.Lock()
	defer p.mu.Unlock()
	load := func(l *Loop) [3]int64 {
		return [...]int64{p.counts[placed{l, ln, from}], p.counts[placed{loop: l, ln: ln}], l.open.Load()}
	}
	best, least := ln.loop, load(ln.loop)
	for _, l := range loops {
		if n := load(l); slices.Compare(n[:], least[:]) < 0 && !l.lost.Load() {
			best, least = l, n
		}
	}
	p.add(best, ln, from, 1)
	return best
}

// remove undoes place.
func (p *placement) remove(l *Loop, ln *listener, from netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.add(l, ln, from, -1)
}

func (p *placement) add(l *Loop, ln *listener, from netip.Addr, n int64) {
	l.open.Add(n)
	for _, group := range [...]placed{{l, ln, from}, {loop: l, ln: ln}} {
		if p.counts[group] += n; p.counts[group] == 0 {
			delete(p.counts, group)
		}
	}
}

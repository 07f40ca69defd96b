package netio

import (
	"sync/atomic"
	"time"
)

// inputBudget tracks, over all loops, the memory of received bytes, of what handlers allocate for
// requests, and of unsent responses. It limits growth and reserves nothing, so usage can exceed it:
// by the data already in receive buffers when it ran out, by one frame per loop (see Loop.pass) and
// by the responses to delivered requests. Loops update it in batches (see Loop.charge).
type inputBudget struct {
	limit int64
	used  atomic.Int64
}

func (b *inputBudget) spent() bool { return b.used.Load() >= b.limit }

// begun reports whether an eighth of the budget is in use. Above that level, unread responses and
// queued requests must not accumulate.
func (b *inputBudget) begun() bool { return b.used.Load() >= b.limit/8 }

// spentFor reports whether the budget is exhausted for a connection that buffers held bytes. The
// last quarter is reserved for connections that buffer little, so that a few large senders do not
// block all others.
func (b *inputBudget) spentFor(held int) bool {
	if held <= modestBytes {
		return b.spent()
	}
	return b.used.Load() >= b.limit-b.limit/4
}

const (
	// modestBytes is how much a connection may buffer and still use the last quarter of the budget.
	modestBytes = 1 << 20
	// chargeStep is the change in a loop's usage, in bytes, at which it updates the shared budget.
	chargeStep = 64 << 10
	// unreadPatience is how long a connection's output may stall while usage is at 150% of the
	// budget or more. After that the connection is closed.
	unreadPatience = time.Second
)

// charge adds n bytes to the loop's memory usage. A negative n releases bytes.
func (l *Loop) charge(n int64) {
	l.charged += n
	if l.charged >= chargeStep || l.charged <= -chargeStep {
		l.settleCharge()
	}
}

// settleCharge applies the loop's pending charges to the shared budget. If that frees memory, it
// wakes the loops that wait for memory.
func (l *Loop) settleCharge() {
	n := l.charged
	if n == 0 {
		return
	}
	l.charged = 0
	s := l.srv
	after := s.budget.used.Add(n)
	if n < 0 && after < s.budget.limit && after-n >= s.budget.limit-s.budget.limit/4 {
		for _, other := range s.loops {
			if other.hungry.CompareAndSwap(true, false) {
				other.Post(other.feed)
			}
		}
	}
	if n > 0 && after >= s.budget.limit {
		l.watchBudget()
	}
}

// watchBudget schedules onFeedTick, which repeats until the budget is no longer exhausted.
func (l *Loop) watchBudget() {
	if l.feedTick == nil {
		l.feedTick = l.After(feedRetry, l.onFeedTick)
	}
}

// HasMemory reports whether a waiting request may keep n bytes: either the input budget is not
// exhausted, or n is at most the budget divided by the number of connections. Any goroutine may
// call it.
func (l *Loop) HasMemory(n int64) bool {
	b := &l.srv.budget
	if !b.spent() {
		return true
	}
	var conns int64
	for _, other := range l.srv.loops {
		conns += other.open.Load()
	}
	return n <= b.limit/max(1, conns)
}

// feedRetry is how often a loop retries its starved connections and checks for stalled frames.
const feedRetry = 100 * time.Millisecond

// takeBlock allocates a block for received bytes or a response and charges it to the budget.
func (l *Loop) takeBlock(n int) []byte {
	b := l.mem.get(n)
	l.charge(int64(len(b)))
	return b
}

// giveBlock releases a block and its charge.
func (l *Loop) giveBlock(b []byte) {
	if b == nil {
		return
	}
	n := int64(len(b))
	l.mem.put(b)
	l.charge(-n)
}

// starve reports whether the connection must stop reading because it buffers input and the budget
// is exhausted; if so, it adds the connection to Loop.starved. One connection per loop (Loop.pass)
// is exempt. Otherwise incomplete frames could fill the budget and none would ever complete.
func (c *Conn) starve() bool {
	l, in := c.loop, &c.input
	if in.starving {
		return true
	}
	if in.buf == nil || !l.srv.budget.spentFor(len(in.buf)) || l.pass == c {
		return false
	}
	if l.pass == nil && !c.blocked() {
		l.pass = c
		return false
	}
	in.starving = true
	l.starved = append(l.starved, c)
	l.stats.budgetPauses.Add(1)
	l.hungry.Store(true)
	l.watchBudget()
	return true
}

// leaveStarved ends the connection's starvation or exemption. It is called when the connection no
// longer buffers any input.
func (c *Conn) leaveStarved() {
	l := c.loop
	if l.pass == c {
		l.pass = nil
		if len(l.starved) > 0 {
			l.feedOne()
		}
	}
	if !c.input.starving {
		return
	}
	c.input.starving = false
	for i, o := range l.starved {
		if o == c {
			l.starved = append(l.starved[:i], l.starved[i+1:]...)
			break
		}
	}
	l.enqueue(c)
}

// feedOne resumes reading on the connection that has been starved longest.
func (l *Loop) feedOne() {
	c := l.starved[0]
	l.starved[0] = nil
	l.starved = l.starved[1:]
	l.fed(c)
}

func (l *Loop) fed(c *Conn) {
	c.input.starving = false
	c.touch() // the pause was not the client's fault
	if c.links[listFrames].in {
		c.input.window = 0
		l.frames.touch(c, l.nowNs)
	}
	l.enqueue(c)
}

// feed resumes reading on as many starved connections as the free budget allows, assuming that each
// will use readAheadBytes.
func (l *Loop) feed() {
	b := &l.srv.budget
	room := b.limit - b.used.Load()
	kept := l.starved[:0]
	for _, c := range l.starved {
		if room <= 0 || b.spentFor(len(c.input.buf)) {
			kept = append(kept, c)
			continue
		}
		l.fed(c)
		room -= readAheadBytes
	}
	clear(l.starved[len(kept):])
	l.starved = kept
	l.hungry.Store(len(l.starved) > 0)
}

// onFeedTick runs periodically while the budget is exhausted or connections are starved. It hands
// out free memory that caused no wake-up, and tells every loop to shed memory and close stalled
// connections.
func (l *Loop) onFeedTick() {
	l.feedTick = nil
	l.feed()
	b := &l.srv.budget
	if b.used.Load() >= b.limit+b.limit/2 {
		for _, other := range l.srv.loops {
			other.Post(func() { other.closeUnread(unreadPatience) })
		}
	}
	if b.spent() {
		for _, other := range l.srv.loops {
			other.Post(other.shedMemory)
		}
	}
	if len(l.starved) == 0 {
		if b.spent() {
			l.watchBudget()
		}
		return
	}
	if l.pass == nil || l.pass.blocked() {
		// No connection is exempt, or the exempt connection is blocked on a response that may
		// itself depend on a frame of a starved connection.
		l.pass = nil
		l.feedOne()
	}
	for _, other := range l.srv.loops {
		other.Post(other.closeInputStalled)
		other.Post(func() { other.closeUnread(other.srv.cfg.InputStallTimeout) })
	}
	if len(l.starved) > 0 {
		l.watchBudget()
	}
}

// shedMemory asks the handler to release the memory of waiting requests, for as long as the budget
// is exhausted.
func (l *Loop) shedMemory() {
	for _, c := range l.conns {
		if !l.srv.budget.spent() {
			return
		}
		if c != nil && c.state == connOpen && c.input.held != nil {
			l.handler.ShedMemory(c)
			l.settleCharge()
		}
	}
}

// closeInputStalled closes connections that have an incomplete frame, are free to send the rest,
// and have sent nothing for Config.InputStallTimeout.
func (l *Loop) closeInputStalled() {
	limit := int64(l.srv.cfg.InputStallTimeout)
	for c := l.idle.head; c != nil && c.links[listIdle].at+limit <= l.nowNs; c = c.links[listIdle].next {
		if c.state == connOpen && c.input.buf != nil && !c.input.starving && !c.blocked() {
			l.stats.stallClosed.Add(1)
			c.Close(ErrInputStalled)
		}
	}
}

// closeUnread closes connections whose output has stalled for at least limit, longest stall first,
// for as long as the budget is exhausted.
func (l *Loop) closeUnread(limit time.Duration) {
	for c := l.stalled.head; c != nil && l.srv.budget.spent() && c.links[listStalled].at+int64(limit) <= l.nowNs; c = l.stalled.head {
		l.stalled.remove(c)
		l.stats.stallClosed.Add(1)
		l.stats.outputStalled.Add(1)
		c.Close(ErrOutputStalled)
	}
}

package netio

import (
	"sync/atomic"
	"time"
)

// inputBudget tracks memory use over all loops: received bytes, handlers' allocations for requests,
// and unsent responses. It limits growth but reserves nothing, so usage can exceed the budget. The
// excess is the data already in receive buffers when the budget ran out, one frame per loop (see
// Loop.budgetExempt), and the responses to delivered requests. Loops update it in batches (see
// Loop.charge).
type inputBudget struct {
	limit int64
	used  atomic.Int64
}

func (b *inputBudget) exhausted() bool { return b.used.Load() >= b.limit }

// underPressure reports whether an eighth of the budget is in use. Above that level, unread responses and
// queued requests must not accumulate.
func (b *inputBudget) underPressure() bool { return b.used.Load() >= b.limit/8 }

// exhaustedFor reports whether the budget is exhausted for a connection that buffers held bytes. The
// last quarter is reserved for connections that buffer little, so that a few large senders do not
// block all others.
func (b *inputBudget) exhaustedFor(held int) bool {
	if held <= smallBufferBytes {
		return b.exhausted()
	}
	return b.used.Load() >= b.limit-b.limit/4
}

const (
	// smallBufferBytes is how much a connection may buffer and still use the last quarter of the budget.
	smallBufferBytes = 1 << 20
	// chargeStep is the change in a loop's usage, in bytes, at which it updates the shared budget.
	chargeStep = 64 << 10
	// unreadTimeout is how long a connection's output may stall while usage is at 150% of the
	// budget or more. After that the connection is closed.
	unreadTimeout = time.Second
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
			if other.wantsMemory.CompareAndSwap(true, false) {
				other.Post(other.resumeStarved)
			}
		}
	}
	if n > 0 && after >= s.budget.limit {
		l.watchBudget()
	}
}

// watchBudget schedules onBudgetTimer, which repeats until the budget is no longer exhausted.
func (l *Loop) watchBudget() {
	if l.budgetTimer == nil {
		l.budgetTimer = l.After(budgetRetry, l.onBudgetTimer)
	}
}

// HasMemory reports whether a waiting request may keep n bytes: either the input budget is not
// exhausted, or n is at most the budget divided by the number of connections. Any goroutine may
// call it.
func (l *Loop) HasMemory(n int64) bool {
	b := &l.srv.budget
	if !b.exhausted() {
		return true
	}
	var conns int64
	for _, other := range l.srv.loops {
		conns += other.open.Load()
	}
	return n <= b.limit/max(1, conns)
}

// budgetRetry is how often a loop retries its starved connections and checks for stalled frames.
const budgetRetry = 100 * time.Millisecond

// takeBlock allocates a block for received bytes or a response and charges it to the budget.
func (l *Loop) takeBlock(n int) []byte {
	b := l.mem.get(n)
	l.charge(int64(len(b)))
	return b
}

// releaseBlock releases a block and its charge.
func (l *Loop) releaseBlock(b []byte) {
	if b == nil {
		return
	}
	n := int64(len(b))
	l.mem.put(b)
	l.charge(-n)
}

// starve reports whether the connection must stop reading because it buffers input and the budget
// is exhausted; if so, it adds the connection to Loop.starved. One connection per loop (Loop.budgetExempt)
// is exempt. Otherwise incomplete frames could fill the budget and none would ever complete.
func (c *Conn) starve() bool {
	l, in := c.loop, &c.input
	if in.starving {
		return true
	}
	if in.buf == nil || !l.srv.budget.exhaustedFor(len(in.buf)) || l.budgetExempt == c {
		return false
	}
	if l.budgetExempt == nil && !c.blocked() {
		l.budgetExempt = c
		return false
	}
	in.starving = true
	l.starved = append(l.starved, c)
	l.stats.budgetPauses.Add(1)
	l.wantsMemory.Store(true)
	l.watchBudget()
	return true
}

// leaveStarved ends the connection's starvation or exemption. It is called when the connection no
// longer buffers any input.
func (c *Conn) leaveStarved() {
	l := c.loop
	if l.budgetExempt == c {
		l.budgetExempt = nil
		if len(l.starved) > 0 {
			l.resumeOldest()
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

// resumeOldest resumes reading on the connection that has been starved longest.
func (l *Loop) resumeOldest() {
	c := l.starved[0]
	l.starved[0] = nil
	l.starved = l.starved[1:]
	l.resumeReading(c)
}

func (l *Loop) resumeReading(c *Conn) {
	c.input.starving = false
	c.touch() // the pause was not the client's fault
	if c.links[listFrames].in {
		c.input.window = 0
		l.frames.touch(c, l.nowNs)
	}
	l.enqueue(c)
}

// resumeStarved resumes reading on as many starved connections as the free budget allows, assuming that each
// will use readAheadBytes.
func (l *Loop) resumeStarved() {
	b := &l.srv.budget
	free := b.limit - b.used.Load()
	kept := l.starved[:0]
	for _, c := range l.starved {
		if free <= 0 || b.exhaustedFor(len(c.input.buf)) {
			kept = append(kept, c)
			continue
		}
		l.resumeReading(c)
		free -= readAheadBytes
	}
	clear(l.starved[len(kept):])
	l.starved = kept
	l.wantsMemory.Store(len(l.starved) > 0)
}

// onBudgetTimer runs periodically while the budget is exhausted or connections are starved. It
// resumes starved connections if memory was freed without a wake-up. It also tells every loop to
// shed memory and close stalled connections.
func (l *Loop) onBudgetTimer() {
	l.budgetTimer = nil
	l.resumeStarved()
	b := &l.srv.budget
	if b.used.Load() >= b.limit+b.limit/2 {
		for _, other := range l.srv.loops {
			other.Post(func() { other.closeUnread(unreadTimeout) })
		}
	}
	if b.exhausted() {
		for _, other := range l.srv.loops {
			other.Post(other.shedMemory)
		}
	}
	if len(l.starved) == 0 {
		if b.exhausted() {
			l.watchBudget()
		}
		return
	}
	if l.budgetExempt == nil || l.budgetExempt.blocked() {
		// No connection is exempt, or the exempt connection is blocked on a response that may
		// itself depend on a frame of a starved connection.
		l.budgetExempt = nil
		l.resumeOldest()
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
		if !l.srv.budget.exhausted() {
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
	for c := l.stalled.head; c != nil && l.srv.budget.exhausted() && c.links[listStalled].at+int64(limit) <= l.nowNs; c = l.stalled.head {
		c.closeStalled()
	}
}

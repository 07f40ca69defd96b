package netio

import (
	"encoding/binary"
	"time"
)

const (
	// lengthBytes is the size of a frame's length prefix.
	lengthBytes = 4
	// readAheadBytes is how much a connection may buffer before it stops reading, while delivery is
	// blocked (for example by Hold or by too many pending requests). It is small enough to bound
	// memory, and large enough that a short pause needs no system call.
	readAheadBytes = 64 << 10
	// minReadAheadBytes replaces readAheadBytes while the peer is slow to read its responses, because
	// reading more of its requests would not help that peer. It also applies to all connections while an
	// eighth of the budget is in use.
	minReadAheadBytes = 4 << 10
	// directBytes is a threshold: if at least this many bytes of a frame are missing, epoll and TLS read
	// directly into the frame's buffer.
	directBytes = 16 << 10
)

// input is the receiving side of a connection.
//
// Complete frames are delivered directly from the back-end's receive buffer. Only data that cannot
// be delivered at once is copied into buf: the start of a frame, or frames that arrive while
// delivery is blocked. An incomplete frame is filled to exactly its length, so that Request.Keep
// can take over the buffer instead of copying it.
type input struct {
	buf        []byte // block of the arena, charged to the budget, nil when empty
	start, end int    // bytes not delivered yet: buf[start:end]

	window     int      // bytes received since the last rate check of the incomplete frame
	held       *Request // blocks delivery until it is answered or calls Proceed
	delivering bool     // inside Handler.Request
	whole      bool     // the frame being delivered is the entire content of buf
	starving   bool     // in loop.starved: not reading for lack of budget
	eof        bool     // the peer has closed its side
}

func (in *input) buffered() int { return in.end - in.start }

// blocked reports whether the delivery of frames is currently blocked.
func (c *Conn) blocked() bool {
	return c.state != connOpen || c.ending || c.input.held != nil || c.input.delivering || c.loop.shuttingDown ||
		c.slots.len >= c.loop.srv.cfg.MaxPendingRequests || c.unread()
}

// Limits that keep a loop fair between connections. A connection's share is the number of requests
// it may deliver in one turn: at most shareRequests, and for about shareTime, which is checked
// every shareStep requests.
//
// When more than fullShares connections are postponed, shareRequests is divided among them. Once a
// turn has served fullShares connections and lasted turnTime, a share is one request. A lightly
// loaded connection therefore waits for about one request of each busy connection.
//
// A connection with at most typicalInFlight frames ready may deliver them all. Otherwise each of its
// requests would have to wait for one request of every busy connection.
const (
	shareRequests   = 64
	shareStep       = 4
	shareTime       = 500 * time.Microsecond
	fullShares      = 4
	turnTime        = fullShares * shareTime
	typicalInFlight = 5 // the clients' default limit of in-flight requests
)

// shareExhausted reports whether the connection has used up its share of this turn.
func (c *Conn) shareExhausted() bool {
	return c.turn == c.loop.turnNo && c.delivered >= c.share
}

// mayDeliver reports whether a frame may be delivered now.
func (c *Conn) mayDeliver() bool { return !c.blocked() && !c.late && !c.shareExhausted() }

// beginShare computes the connection's share, once per turn. b holds the connection's undelivered
// input, starting at its next frame.
func (c *Conn) beginShare(b []byte) {
	l := c.loop
	if c.turn == l.turnNo {
		return
	}
	c.turn, c.delivered, c.share = l.turnNo, 0, shareRequests
	switch waiting, long := len(l.later), l.long(); {
	case waiting <= fullShares && !long:
	case fewRequests(b):
		c.share = typicalInFlight
	case long:
		c.share = 1
	default:
		c.share = max(1, min(shareStep, shareRequests/waiting))
	}
}

// fewRequests reports whether b holds at most typicalInFlight frames.
func fewRequests(b []byte) bool {
	for range typicalInFlight {
		if len(b) < lengthBytes {
			return true
		}
		n := int(binary.BigEndian.Uint32(b))
		if n > len(b)-lengthBytes {
			return true
		}
		b = b[lengthBytes+n:]
	}
	return len(b) == 0
}

// takeShare counts a delivery against the share of the turn.
func (c *Conn) takeShare() {
	l := c.loop
	if c.delivered++; c.delivered%shareStep != 0 {
		return
	}
	now := time.Since(l.start)
	if c.delivered == shareStep {
		c.shareEnd = now + shareTime
	} else if now >= c.shareEnd {
		c.share = min(c.share, c.delivered)
	}
}

// frameLen reads the length prefix at the start of b, which holds at least lengthBytes. If the
// length is out of range, it calls Finish and returns ok = false.
func (c *Conn) frameLen(b []byte) (n int, ok bool) {
	v, most := int32(binary.BigEndian.Uint32(b)), c.loop.srv.cfg.MaxFrameBytes
	if c.maxFrame > 0 {
		most = min(most, c.maxFrame)
	}
	if v < 0 || int(v) > most || c.admit != nil && !c.admit(int(v)) {
		if !c.ending {
			c.loop.stats.frameLengths.Add(1)
		}
		c.Finish(FrameLengthError(v))
		return 0, false
	}
	return int(v), true
}

// onReceived processes bytes from the back-end. p is valid only during the call.
func (c *Conn) onReceived(p []byte) {
	c.loop.stats.bytesReceived.Add(int64(len(p)))
	if c.state != connOpen {
		return
	}
	c.touch()
	c.input.window += len(p)
	if c.tls != nil {
		c.decrypt(p)
	} else {
		c.accept(p)
	}
}

// accept delivers or buffers received plaintext. p is valid only during the call.
func (c *Conn) accept(p []byte) {
	for len(p) > 0 && c.mayDeliver() {
		switch {
		case c.input.buffered() == 0:
			p = c.deliverFrom(p)
		default:
			p = c.topUp(p)
		}
	}
	if c.state != connOpen {
		return
	}
	if len(p) > 0 && !c.ending {
		c.stash(p)
	}
	c.settle()
	c.yield()
}

// deliverFrom delivers the complete frames at the start of p and buffers a trailing incomplete
// frame. If delivery becomes blocked, it returns the unprocessed bytes.
func (c *Conn) deliverFrom(p []byte) []byte {
	for c.mayDeliver() {
		if len(p) < lengthBytes {
			break
		}
		n, ok := c.frameLen(p)
		if !ok {
			return nil
		}
		if len(p)-lengthBytes < n {
			break
		}
		c.beginShare(p)
		c.deliver(p[lengthBytes:lengthBytes+n:lengthBytes+n], false)
		p = p[lengthBytes+n:]
	}
	if len(p) > 0 && c.mayDeliver() {
		c.stash(p)
		return nil
	}
	return p
}

// topUp appends bytes from p to the incomplete frame in the buffer, and delivers the frame once it
// is complete. It returns the rest of p.
func (c *Conn) topUp(p []byte) []byte {
	in := &c.input
	if have := in.buffered(); have < lengthBytes {
		k := min(lengthBytes-have, len(p))
		c.stash(p[:k])
		p = p[k:]
		if in.buffered() < lengthBytes {
			return p
		}
	}
	n, ok := c.frameLen(in.buf[in.start:])
	if !ok {
		return nil
	}
	k := min(max(lengthBytes+n-in.buffered(), 0), len(p))
	c.stash(p[:k])
	c.deliverBuffered()
	return p[k:]
}

// deliverBuffered delivers the complete frames in the buffer until delivery is blocked.
func (c *Conn) deliverBuffered() {
	in := &c.input
	for in.buffered() >= lengthBytes && c.mayDeliver() {
		n, ok := c.frameLen(in.buf[in.start:])
		if !ok {
			return
		}
		if in.buffered() < lengthBytes+n {
			return
		}
		c.beginShare(in.buf[in.start:in.end])
		from := in.start + lengthBytes
		whole := in.start == 0 && in.end == from+n
		in.start = from + n
		c.deliver(in.buf[from:from+n:from+n], whole)
		if in.start == in.end {
			c.releaseInput() // unless Keep took it
		}
	}
}

// frameWaiting reports whether the buffer holds a complete frame.
func (c *Conn) frameWaiting() bool {
	in := &c.input
	if in.buffered() < lengthBytes {
		return false
	}
	n, ok := c.frameLen(in.buf[in.start:])
	return ok && in.buffered() >= lengthBytes+n
}

// deliver reserves the next response slot and passes one frame to the handler.
func (c *Conn) deliver(frame []byte, whole bool) {
	l := c.loop
	r := l.newRequest(c, frame)
	c.slots.push(r)
	l.stats.frames.Add(1)
	if c.links[listFrames].in {
		l.unwatchFrame(c)
	}
	c.takeShare()
	c.input.delivering, c.input.whole = true, whole
	l.handler.Request(r)
	c.input.delivering, c.input.whole = false, false
	if r.kept == nil {
		r.frame = nil // answered requests are reused only between callbacks
	}
}

// stash appends p to the buffer, growing the buffer as needed.
func (c *Conn) stash(p []byte) {
	copy(c.space(len(p)), p)
	c.input.end += len(p)
}

// space returns n bytes of free space after the buffered bytes.
func (c *Conn) space(n int) []byte {
	in, l := &c.input, c.loop
	if in.buf == nil {
		in.start, in.end = 0, 0
		in.buf = l.takeBlock(max(n, minBlockBytes))
	}
	if in.start > 0 && in.end+n > len(in.buf) {
		copy(in.buf, in.buf[in.start:in.end])
		in.start, in.end = 0, in.end-in.start
	}
	if need := in.end + n; need > len(in.buf) {
		size := max(need, 2*len(in.buf))
		most := size
		if want := c.frameEnd(); want >= need {
			size, most = min(size, want), want // no more than the frame needs
		}
		before := len(in.buf)
		in.buf = l.mem.grow(in.buf, in.end, size, most)
		l.charge(int64(len(in.buf) - before))
	}
	return in.buf[in.end : in.end+n]
}

// frameEnd returns the offset at which the first buffered frame will end. It returns 0 if the
// length is not known yet or the frame does not start at offset 0.
func (c *Conn) frameEnd() int {
	in := &c.input
	if in.start != 0 || in.buffered() < lengthBytes {
		return 0
	}
	return lengthBytes + int(binary.BigEndian.Uint32(in.buf))
}

// directSpace returns buffer space for more of a large incomplete frame, or nil. The back-end may
// read into the space and must then call onDirect.
func (c *Conn) directSpace() []byte {
	in := &c.input
	if c.blocked() || in.start != 0 {
		return nil
	}
	rest := c.frameEnd() - in.end
	if rest < directBytes {
		return nil
	}
	// At most double the buffer, so that memory grows with the bytes actually received.
	return c.space(min(rest, max(in.end, directBytes)))
}

// onDirect processes n bytes that the back-end read into directSpace.
func (c *Conn) onDirect(n int) {
	c.loop.stats.bytesReceived.Add(int64(n))
	c.touch()
	c.input.window += n
	c.filled(n)
}

// filled processes n bytes of plaintext that were written into directSpace.
func (c *Conn) filled(n int) {
	c.input.end += n
	c.deliverBuffered()
	c.settle()
	c.yield()
}

// onReadEnd handles the end of the input. err is nil if the peer closed its side cleanly.
func (c *Conn) onReadEnd(err error) {
	if c.state != connOpen || c.input.eof {
		return
	}
	if err != nil {
		c.Close(err)
		return
	}
	c.input.eof = true
	c.settle()
	if c.state == connOpen {
		c.armGrace()
	}
}

// readAhead is how much the connection may buffer while its frames are not delivered.
func (c *Conn) readAhead() int {
	if c.unread() || c.loop.srv.budget.underPressure() {
		return minReadAheadBytes
	}
	return readAheadBytes
}

// limitsReadAhead reports whether to receive only one small buffer at a time: an eighth of the budget is
// in use, and no large frame is in progress.
func (c *Conn) limitsReadAhead() bool {
	return c.loop.srv.budget.underPressure() && c.frameEnd()-c.input.end < directBytes
}

// updateReading tells the driver whether to read.
func (c *Conn) updateReading() {
	in := &c.input
	ahead := !c.mayDeliver() && in.buffered() >= c.readAhead() || c.tls != nil && len(c.tls.wire.notices) >= noticeBytes
	want := !in.eof && !c.ending && !ahead && !c.starve()
	if want != c.io.reading {
		c.io.reading = want
		if !want {
			c.loop.stats.readPauses.Add(1)
		}
		c.loop.drv.setRead(c, want)
	}
}

// releaseInput releases the input buffer.
func (c *Conn) releaseInput() {
	in := &c.input
	c.loop.releaseBlock(in.buf)
	in.buf, in.start, in.end = nil, 0, 0
	c.leaveStarved()
}

package netio

import (
	"cmp"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// connState is the lifecycle state of a connection:
//
//	open     --Close-->     closing   no new requests, no new output
//	closing  --teardown-->  detached  responses released, handler notified, waiting for the kernel
//	detached --onDetached-> closed    descriptor closed, table slot free
//
// Close may be called from any callback. teardown runs outside the callbacks, at the end of the
// same turn.
type connState uint8

const (
	connOpen connState = iota
	connClosing
	connDetached
	connClosed
)

// Conn is one accepted connection. It is served by one loop for its whole life;
// unless a method says otherwise only that loop's thread may use it. A Conn is
// not reused: keeping one after Closed is safe, its methods then do nothing.
//
// An idle connection owns no buffer.
type Conn struct {
	// Attachment is for the handler's own use; netio ignores it.
	Attachment any

	loop   *Loop
	ln     *listener
	id     uint64
	remote netip.AddrPort
	local  netip.AddrPort
	fd     int
	handle handle
	state  connState
	queued bool   // in loop.ready or loop.later
	late   bool   // in loop.later
	lateAt uint64 // the turn in which it was added to loop.later
	ending bool   // Finish was called: close once all delivered requests are answered
	silent bool   // CloseOutput was called
	oneWay bool   // the latest request got no response
	err    error  // the first reason to close

	authenticated bool  // see Authenticated
	openedNs      int64 // loop time
	answeredNs    int64 // loop time at which the connection last ran out of work

	io    connIO
	tls   *tlsSession // nil: plaintext
	links [numLists]connLink

	turn      uint64        // the loop turn to which the next three fields apply
	delivered int           // requests delivered in that turn
	share     int           // requests allowed in that turn
	shareEnd  time.Duration // loop time at which the share expires

	maxFrame int                   // bytes; 0 is Config.MaxFrameBytes
	admit    func(length int) bool // see AdmitFrames

	input    input
	slots    slotQueue
	output   output
	grace    *Timer // closes a half-closed or finishing connection after halfCloseGrace
	ackCheck *Timer // the next checkAcknowledged, once all output is in the socket
}

// ID returns an identifier that is unique for the lifetime of the server. Any goroutine may call it.
func (c *Conn) ID() uint64 { return c.id }

// Loop is the loop that serves the connection. Any goroutine may call it.
func (c *Conn) Loop() *Loop { return c.loop }

// RemoteAddr is the peer's address. Any goroutine may call it.
func (c *Conn) RemoteAddr() netip.AddrPort { return c.remote }

// LocalAddr is the address the peer connected to. Any goroutine may call it.
func (c *Conn) LocalAddr() netip.AddrPort { return c.local }

// Listener is the name given to Server.Listen. Any goroutine may call it.
func (c *Conn) Listener() string { return c.ln.name }

// LimitFrames lowers the maximum length of the connection's next frames to most bytes. It cannot
// raise the limit above Config.MaxFrameBytes. 0 removes the connection's own limit.
func (c *Conn) LimitFrames(most int) { c.maxFrame = most }

// AdmitFrames sets a function that checks the declared length of each following frame before the
// server waits for its body. The function may be called several times per frame. A rejected frame
// counts as too large. nil admits all frames.
func (c *Conn) AdmitFrames(admit func(length int) bool) { c.admit = admit }

// Closed reports whether Close was called or the connection has ended.
func (c *Conn) Closed() bool { return c.state != connOpen }

// Close closes the connection. Unsent output is dropped, and pending requests get no response.
// Handler.Closed is called with err after the current callback has returned. Later calls do
// nothing.
func (c *Conn) Close(err error) {
	if c.state != connOpen {
		return
	}
	c.state = connClosing
	c.err = cmp.Or(c.err, err)
	c.loop.dying = append(c.loop.dying, c)
}

// Finish closes the connection gracefully. Nothing more is read or delivered, but requests already
// delivered still get their responses. The connection closes with err when the peer has received
// the last response, or after 30 seconds. Later calls of Finish or Close do not replace err.
func (c *Conn) Finish(err error) {
	if c.state != connOpen || c.ending {
		return
	}
	c.ending, c.err = true, cmp.Or(c.err, err)
	c.loop.unwatchFrame(c)
	c.armGrace()
	c.loop.enqueue(c)
}

// CloseOutput asks the peer to close the connection: it ends the output once the requests so far have their responses. Later requests
// are still delivered, and must get no response. The connection closes with err when the peer has closed it, or after 30 seconds.
func (c *Conn) CloseOutput(err error) {
	if c.state != connOpen || c.silent {
		return
	}
	c.silent, c.err = true, cmp.Or(c.err, err)
	c.armGrace()
	c.loop.enqueue(c)
}

// work serves the connection for one turn. It sends output, delivers buffered frames, then decides
// whether to keep reading and whether to close.
func (c *Conn) work() {
	if c.state != connOpen {
		return
	}
	c.pump()
	if c.input.buffered() > 0 {
		c.deliverBuffered()
		c.pump()
	}
	c.settle()
	c.yield()
}

// yield postpones the connection to a later turn if it has used up its share of this turn and has
// more to deliver.
func (c *Conn) yield() {
	if c.state == connOpen && c.input.buffered() > 0 && c.shareExhausted() {
		c.loop.postpone(c)
	}
}

// settle turns reading on or off as the limits require. It ends a finishing, half-closed or
// connection that has nothing left to do in a shutdown.
func (c *Conn) settle() {
	if c.state != connOpen {
		return
	}
	if c.tls != nil {
		c.settleTLS()
	}
	c.updateReading()
	c.watchFrame()
	if c.inUse() {
		return
	}
	c.answeredNs = c.loop.nowNs
	switch peerDone := c.input.eof && !c.frameWaiting(); {
	case c.ending:
		c.end()
	case peerDone && c.input.buffered() > 0:
		c.Finish(errTruncatedFrame)
	case peerDone:
		c.Finish(nil)
	case c.loop.shuttingDown:
		c.Finish(ErrShutDown)
	case c.silent:
		c.endOutput()
	}
}

// inUse reports whether the connection has a pending request or unsent output.
func (c *Conn) inUse() bool { return c.slots.len > 0 || c.output.busy() }

// teardown releases the requests and responses of a closing connection, calls Handler.Closed and
// detaches the connection from the driver.
func (c *Conn) teardown() {
	l := c.loop
	c.state = connDetached
	l.idle.remove(c)
	l.stalled.remove(c)
	l.unwatchFrame(c)
	for _, t := range []*Timer{c.grace, c.ackCheck} {
		if t != nil {
			t.Stop()
		}
	}
	c.releaseInput()
	c.endTLS()
	c.slots.abandon(l)
	c.output.abandon(c)
	l.handler.Closed(c, c.err)
	l.drv.detach(c)
}

// onDetached closes the socket and frees the connection's slot. The driver calls it when no kernel
// operation refers to the connection any more.
func (l *Loop) onDetached(c *Conn) {
	c.state = connClosed
	c.output.release(l)
	if err := unix.Close(c.fd); err != nil {
		l.log.Error("cannot close a socket", "conn", c.id, "err", err)
	}
	c.fd = -1
	slot := c.handle.slot
	l.conns[slot] = nil
	l.gens[slot] = (l.gens[slot] + 1) & genMask
	l.freeSlots = append(l.freeSlots, slot)
	l.nconns--
	l.srv.placement.remove(l, c.ln, c.remote.Addr())
	l.srv.leave(c.ln, c.remote.Addr())
}

// conn returns the connection for a handle, or nil if the connection no longer exists.
func (l *Loop) conn(h handle) *Conn {
	if int(h.slot) >= len(l.conns) || l.gens[h.slot] != h.gen {
		return nil
	}
	return l.conns[h.slot]
}

// adopt creates the connection for an admitted socket. It runs on the loop that will serve the
// connection; the caller has already placed it there. t is nil for plaintext.
func (l *Loop) adopt(ln *listener, a arrival, t *tlsSession) {
	c := &Conn{
		loop: l, ln: ln, id: l.srv.nextID.Add(1), remote: a.remote, local: a.local, fd: a.fd, tls: t, openedNs: l.nowNs,
	}
	if k := len(l.freeSlots); k > 0 {
		c.handle.slot = l.freeSlots[k-1]
		l.freeSlots = l.freeSlots[:k-1]
	} else {
		c.handle.slot = uint32(len(l.conns))
		l.conns = append(l.conns, nil)
		l.gens = append(l.gens, 0)
	}
	c.handle.gen = l.gens[c.handle.slot]
	l.conns[c.handle.slot] = c
	l.nconns++
	c.touch()
	l.armIdle()
	c.io.reading = true
	l.handler.Opened(c)
	if err := l.drv.attach(c); err != nil {
		c.Close(err)
	}
	if l.stopping || l.shuttingDown {
		c.Close(ErrServerClosed)
	}
	if t != nil {
		c.decrypt(t.wire.in) // bytes that arrived with the end of the handshake
	}
}

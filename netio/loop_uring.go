package netio

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"kserver/netio/uring"
)

// opKind is the type of a completed operation, stored in the top byte of the user data.
type opKind uint8

const (
	opMail opKind = iota + 1
	opAccept
	opReceive
	opSend
	opPoll
	opCancel
	opFile
	opWatch
)

// Layout of user data: kind (8 bits), generation (24), slot (32).
const (
	kindShift = 56
	genShift  = 32
)

func userData(k opKind, h handle) uint64 {
	return uint64(k)<<kindShift | uint64(h.gen)<<genShift | uint64(h.slot)
}

const (
	ringEntries   = 512
	ringCQEntries = 4096
)

func uringUsable() error { return uring.Available() }

// uringDriver is the io_uring(7) back-end. Each listener has one accept in flight. Each connection
// has one multishot receive into buffers that all connections share. While memory is low, single
// receives are used instead, because a multishot receive empties the socket. Sends are submitted in
// batches by the same system call that waits. io_uring has no sendfile operation, so file ranges
// use direct system calls. A poll operation waits for a full socket.
//
// The driver counts each connection's operations in flight. detach shuts the socket down and
// cancels them, and the connection is released after the last completion. Until then the kernel
// holds the socket open and may access the connection's memory.
type uringDriver struct {
	loop    *Loop
	ring    *uring.Ring
	buffers receiveBuffers
	rearm   []handle // connections whose receive has ended and must be armed again
	accepts int      // accepts armed
	files   fileOps
	mailOn  bool
	before  uring.Counters
	err     error // a submission error; it ends the loop
}

func newUringDriver(l *Loop) (driver, error) {
	ring, err := uring.New(uring.Options{Entries: ringEntries, CQEntries: ringCQEntries})
	if err != nil {
		return nil, fmt.Errorf("netio: %w", err)
	}
	d := &uringDriver{loop: l, ring: ring}
	if err := d.buffers.open(ring, &l.srv.cfg); err != nil {
		return nil, errors.Join(fmt.Errorf("netio: %w", err), ring.Close())
	}
	return d, nil
}

// submitTries is the number of attempts, a millisecond apart, to get an entry from a full ring
// while the kernel lacks memory for new operations.
const submitTries = 1000

// sqe returns a submission entry to fill. If the ring has failed, it returns a dummy entry, and the
// loop ends after this turn.
func (d *uringDriver) sqe() *uring.SQE {
	for range submitTries {
		s, err := d.ring.SQE()
		if err == nil {
			return s
		}
		if !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EBUSY) {
			d.err = errors.Join(d.err, err)
			return &uring.SQE{}
		}
		// Completions free kernel resources. They stay queued for the next dispatch.
		if err := d.ring.Wait(int(ringCQEntries), time.Millisecond); err != nil {
			d.err = errors.Join(d.err, err)
			return &uring.SQE{}
		}
	}
	d.err = errors.Join(d.err, unix.EAGAIN)
	return &uring.SQE{}
}

func (d *uringDriver) wait(timeout time.Duration, raw bool) error {
	if !d.mailOn {
		s := d.sqe()
		s.PrepPollMultishot(d.loop.mail.fd, unix.POLLIN)
		s.UserData = userData(opMail, handle{})
		d.mailOn = true
	}
	d.armReceives()
	switch {
	case len(d.buffers.small.line)+len(d.buffers.large.line) > 0:
		timeout = 0 // the receives just armed may find no data, but those still in line may
	case timeout < 0:
		timeout = uring.NoTimeout
	}
	if d.err == nil {
		d.ring.KeepProc = raw
		d.err = d.ring.Wait(1, timeout)
	}
	if d.err != nil {
		return fmt.Errorf("netio: %w", d.err)
	}
	d.loop.tick()
	for c, ok := d.ring.Next(); ok; c, ok = d.ring.Next() {
		d.dispatch(c)
	}
	d.buffers.publish()
	d.count()
	return d.err
}

// count adds the increase in the ring's counters to the loop's statistics.
func (d *uringDriver) count() {
	now, was, s := d.ring.Counters(), d.before, &d.loop.stats
	s.enters.Add(int64(now.Enters - was.Enters))
	s.submitted.Add(int64(now.Submitted - was.Submitted))
	s.completed.Add(int64(now.Completed - was.Completed))
	if now.Overflow != was.Overflow {
		s.cqOverflow.Add(int64(now.Overflow - was.Overflow))
	}
	d.before = now
}

func (d *uringDriver) dispatch(e uring.CQE) {
	h := handle{slot: uint32(e.UserData), gen: uint32(e.UserData>>genShift) & genMask}
	switch k := opKind(e.UserData >> kindShift); k {
	case opMail:
		d.mailOn = e.More() // the mailbox is checked in every turn
	case opAccept:
		d.accepted(h, e)
	case opReceive:
		d.received(d.conn(h), e)
	case opSend:
		d.sent(d.conn(h), e)
	case opPoll:
		d.polled(d.conn(h), e)
	case opFile:
		d.files.take(h.slot).complete(e.Res)
	case opWatch:
		d.watched(h.slot, e)
	case opCancel: // the cancelled operation has its own completion
	default:
		panic(fmt.Sprintf("netio: completion of unknown kind, user data %#x", e.UserData))
	}
}

// conn returns the connection of a completion. Its slot is not freed before its last operation has ended.
func (d *uringDriver) conn(h handle) *Conn {
	c := d.loop.conn(h)
	if c == nil {
		panic(fmt.Sprintf("netio: completion for closed connection %+v", h))
	}
	return c
}

// errnoOf returns the error of a completion result, or nil if the result is not negative.
func errnoOf(res int32) error {
	if res < 0 {
		return unix.Errno(-res)
	}
	return nil
}

// ended records the final completion of one of the connection's operations.
func (d *uringDriver) ended(c *Conn) {
	c.io.ops--
	if c.io.detaching && c.io.ops == 0 {
		d.loop.onDetached(c)
	}
}

func (d *uringDriver) received(c *Conn, e uring.CQE) {
	if id, ok := e.Buffer(); ok {
		group := c.io.group
		if e.Res > 0 {
			p := group.Bytes(id, int(e.Res))
			c.onReceived(p)
			poison(p)
			if c.fitBuffers(int(e.Res), d.loop.srv.cfg.RingBufferBytes) && e.More() {
				d.endReceive(c)
			}
		}
		group.Put(id)
	}
	if e.More() {
		return
	}
	c.io.receiving, c.io.canceling = false, false
	switch err := errnoOf(e.Res); err {
	case nil:
		if e.Res == 0 {
			c.onReadEnd(nil)
		}
	case unix.ENOBUFS:
		d.loop.stats.bufferExhausted.Add(1)
		d.groupFor(c).join(c)
	case unix.ECANCELED, unix.EINTR, unix.EAGAIN:
	default:
		c.onReadEnd(err)
	}
	if c.needsReceive() {
		// Arm the receive just before the next wait, after the buffers now in use have been returned.
		d.rearm = append(d.rearm, c.handle)
	}
	d.ended(c)
}

// armReceives arms the receives that were deferred during dispatch, and then those that wait in line
// for a buffer. All buffers are free at this point.
func (d *uringDriver) armReceives() {
	for _, h := range d.rearm {
		if c := d.loop.conn(h); c != nil {
			d.receive(c)
		}
	}
	d.rearm = d.rearm[:0]
	d.serveLine(&d.buffers.small)
	d.serveLine(&d.buffers.large)
}

// serveLine arms one single receive per buffer of the group, for the connections that have waited longest.
func (d *uringDriver) serveLine(g *bufferGroup) {
	for free := g.count; free > 0 && len(g.line) > 0; {
		if c := g.leave(); c.needsReceive() {
			d.arm(c, d.groupFor(c), false)
			free--
		}
	}
}

// needsReceive reports whether the connection is reading, but has no receive armed or waiting in line.
func (c *Conn) needsReceive() bool {
	return c.state == connOpen && c.io.reading && !c.io.receiving && !c.io.inLine
}

// receive arms a receive if the connection needs one. It does not overtake connections that wait in line.
func (d *uringDriver) receive(c *Conn) {
	if !c.needsReceive() {
		return
	}
	if g := d.groupFor(c); len(g.line) > 0 {
		g.join(c)
	} else {
		d.arm(c, g, !c.limitsReadAhead())
	}
}

// groupFor chooses the buffers for the connection's next receive.
func (d *uringDriver) groupFor(c *Conn) *bufferGroup {
	if c.io.wantsLargeBuffers && !c.limitsReadAhead() && d.buffers.hasLarge(d.ring, d.loop) {
		return &d.buffers.large
	}
	return &d.buffers.small
}

func (d *uringDriver) arm(c *Conn, g *bufferGroup, multishot bool) {
	s := d.sqe()
	if multishot {
		s.PrepRecvMultishot(c.fd, g.id)
	} else {
		s.PrepRecv(c.fd, g.id)
	}
	s.UserData = userData(opReceive, c.handle)
	c.io.group, c.io.receiving = g, true
	c.io.ops++
}

func (d *uringDriver) setRead(c *Conn, on bool) {
	if on {
		d.receive(c) // does nothing until a cancelled receive has completed
		return
	}
	d.endReceive(c)
}

// endReceive cancels the armed receive. If reading is still on, a new receive is armed afterwards.
func (d *uringDriver) endReceive(c *Conn) {
	if c.io.receiving && !c.io.canceling {
		c.io.canceling = true
		d.cancel(userData(opReceive, c.handle))
	}
}

func (d *uringDriver) cancel(target uint64) {
	s := d.sqe()
	s.PrepCancel(target)
	s.UserData = userData(opCancel, handle{})
}

func (d *uringDriver) attach(c *Conn) error {
	d.receive(c)
	return nil
}

// send submits a send that does not wait for a full socket. The kernel's own retries wake up for
// POLLRDHUP too: after a half-close they spin, and then block one kernel thread per connection.
func (d *uringDriver) send(c *Conn, p []byte) (int, bool, error) {
	s := d.sqe()
	s.PrepSend(c.fd, p, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
	s.UserData = userData(opSend, c.handle)
	c.io.ops++
	return 0, true, nil
}

// sent handles the completion of a send. A short count means that the socket is full.
func (d *uringDriver) sent(c *Conn, e uring.CQE) {
	n, err := max(int(e.Res), 0), errnoOf(e.Res)
	switch {
	case err == unix.EINTR:
		err = nil
	case err == unix.EAGAIN, err == nil && n < len(c.output.buf):
		err = errAgain
	}
	c.onSent(n, err)
	d.ended(c)
}

// awaitWritable arms a multishot poll, which is edge-triggered and stays armed. io_uring adds
// POLLRDHUP to every poll, so a single poll of a half-closed socket would always complete at once.
func (d *uringDriver) awaitWritable(c *Conn) {
	if c.io.polling {
		return
	}
	s := d.sqe()
	s.PrepPollMultishot(c.fd, unix.POLLOUT)
	s.UserData = userData(opPoll, c.handle)
	c.io.polling = true
	c.io.ops++
}

func (d *uringDriver) polled(c *Conn, e uring.CQE) {
	c.onWritable()
	if !e.More() {
		c.io.polling = false
		d.ended(c)
	}
}

// detach ends the connection's operations in flight. The shutdown also notifies the peer at once;
// the socket itself is closed only when the kernel no longer uses it.
func (d *uringDriver) detach(c *Conn) {
	c.io.detaching = true
	if c.io.ops == 0 {
		d.loop.onDetached(c)
		return
	}
	if err := unix.Shutdown(c.fd, unix.SHUT_RDWR); err != nil && err != unix.ENOTCONN {
		d.loop.log.Error("cannot shut down a socket", "conn", c.id, "err", err)
	}
	d.endReceive(c)
	if c.io.polling {
		d.cancel(userData(opPoll, c.handle))
	}
}

func (d *uringDriver) listen(ln *listener) {
	s := d.sqe()
	s.PrepAccept(ln.fd, unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
	s.UserData = userData(opAccept, handle{slot: uint32(ln.index)})
	ln.armed = true
	d.accepts++
}

func (d *uringDriver) unlisten(ln *listener) {
	if !ln.armed {
		d.loop.onUnlistened(ln)
		return
	}
	d.cancel(userData(opAccept, handle{slot: uint32(ln.index)}))
}

// accepted handles the completion of an accept, takes the rest of the turn's share from the backlog,
// and arms the next accept only if the listener is still accepting. A multishot accept would empty
// the backlog into descriptors that a paused listener would have to keep open.
func (d *uringDriver) accepted(h handle, e uring.CQE) {
	ln := d.loop.listeners[h.slot]
	ln.armed = false
	d.accepts--
	switch {
	case e.Res >= 0:
		d.loop.onAccept(ln, int(e.Res), nil)
		d.loop.acceptUpTo(ln, acceptShare-1)
	case !ln.closing:
		d.loop.onAccept(ln, -1, unix.Errno(-e.Res))
	}
	switch {
	case ln.armed:
	case ln.closing:
		d.loop.onUnlistened(ln)
	case ln.accepting:
		d.listen(ln)
	}
}

// watch arms a single poll, which completes at once if the last call has left bytes in the socket.
func (d *uringDriver) watch(fd int, slot uint32) error {
	s := d.sqe()
	s.PrepPoll(fd, unix.POLLIN)
	s.UserData = userData(opWatch, handle{slot: slot})
	return nil
}

func (d *uringDriver) watched(slot uint32, e uring.CQE) {
	w := d.loop.watches[slot]
	if e.Res < 0 || !w.readable() || d.watch(w.fd, slot) != nil {
		d.loop.endWatch(slot)
	}
}

func (d *uringDriver) submit(op fileOp) {
	s := d.sqe()
	if op.data == nil {
		s.PrepDatasync(op.fd)
	} else {
		s.PrepWrite(op.fd, op.data, op.position)
	}
	s.Flags, s.UserData = uring.SQEAsync, userData(opFile, handle{slot: d.files.add(op)})
}

func (d *uringDriver) idle() bool { return d.accepts == 0 && !d.files.inFlight() }

func (d *uringDriver) close() error {
	if d.mailOn {
		// Otherwise the poll would keep the eventfd alive until the kernel has destroyed the ring.
		d.cancel(userData(opMail, handle{}))
		for d.mailOn && d.err == nil {
			d.err = d.ring.Wait(1, time.Second)
			for c, ok := d.ring.Next(); ok; c, ok = d.ring.Next() {
				if opKind(c.UserData>>kindShift) == opMail {
					d.mailOn = c.More()
				}
			}
		}
	}
	d.count()
	d.files.abandon()
	return errors.Join(d.err, d.buffers.close(), d.ring.Close())
}

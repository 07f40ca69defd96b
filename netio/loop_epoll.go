package netio

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"kserver/netio/uring"
)

const (
	// epollEvents is the maximum number of events per wait.
	epollEvents = 256
	// readBytes is the size of the loop's receive buffer.
	readBytes = 64 << 10
	// readShare limits the bytes that one connection receives per turn.
	readShare = 256 << 10

	epollConn = unix.EPOLLIN | unix.EPOLLOUT | unix.EPOLLRDHUP | unix.EPOLLET

	// Slot values for events that do not belong to a connection. The generation field holds the index of the listener or
	// the watch.
	slotMail     = ^uint32(0)
	slotListener = ^uint32(0) - 1
	slotWatch    = ^uint32(0) - 2
)

// epollDriver is the epoll(7) back-end. Sockets are registered once, edge-triggered for both
// directions. Reads, writes and accepts are direct system calls, repeated until they would block.
type epollDriver struct {
	loop    *Loop
	fd      int
	events  []unix.EpollEvent
	scratch []byte      // receive buffer shared by all connections
	reads   []*Conn     // readable and reading is on
	next    []*Conn     // spare slice, swapped with reads
	accepts []*listener // may have connections to accept
	files   fileAIO
}

func newEpollDriver(l *Loop) (driver, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("netio: epoll_create1: %w", err)
	}
	d := &epollDriver{loop: l, fd: fd, events: make([]unix.EpollEvent, epollEvents), files: fileAIO{wake: l.mail.fd}}
	if err := d.add(l.mail.fd, unix.EPOLLIN|unix.EPOLLET, slotMail, 0); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	d.scratch = mapMemory(readBytes)
	return d, nil
}

func (d *epollDriver) add(fd int, events uint32, slot, gen uint32) error {
	ev := unix.EpollEvent{Events: events, Fd: int32(slot), Pad: int32(gen)}
	if err := unix.EpollCtl(d.fd, unix.EPOLL_CTL_ADD, fd, &ev); err != nil {
		return fmt.Errorf("netio: epoll_ctl: %w", err)
	}
	return nil
}

func (d *epollDriver) wait(timeout time.Duration, raw bool) error {
	ms := -1
	switch {
	case timeout == 0 || len(d.reads) > 0 || len(d.accepts) > 0:
		ms = 0
	case timeout > 0:
		// Rounded up: waking before a timer is due would spin.
		ms = int(min((timeout+time.Millisecond-1)/time.Millisecond, 1<<30))
	}
	d.loop.stats.enters.Add(1)
	wait := unix.EpollWait
	if raw {
		wait = uring.RawEpollWait
	}
	n, err := wait(d.fd, d.events, ms)
	if err != nil && err != unix.EINTR {
		return fmt.Errorf("netio: epoll_wait: %w", err)
	}
	d.loop.tick()
	for i := range max(n, 0) {
		d.dispatch(&d.events[i])
	}
	d.loop.stats.completed.Add(int64(max(n, 0)))
	d.acceptAll()
	d.readAll()
	return nil
}

func (d *epollDriver) dispatch(ev *unix.EpollEvent) {
	l := d.loop
	h := handle{uint32(ev.Fd), uint32(ev.Pad)}
	switch h.slot {
	case slotMail:
		d.files.reap() // the mailbox itself is checked in every turn
		return
	case slotListener:
		if int(h.gen) < len(l.listeners) && l.listeners[h.gen] != nil {
			d.queueAccept(l.listeners[h.gen])
		}
		return
	case slotWatch:
		d.watched(h.gen)
		return
	}
	c := l.conn(h)
	if c == nil {
		return
	}
	const hangup = unix.EPOLLHUP | unix.EPOLLERR
	if ev.Events&(unix.EPOLLIN|unix.EPOLLRDHUP|hangup) != 0 {
		c.io.readable = true
		c.io.ending = c.io.ending || ev.Events&(unix.EPOLLRDHUP|hangup) != 0
		d.queueRead(c)
	}
	if ev.Events&(unix.EPOLLOUT|hangup) != 0 {
		c.onWritable()
	}
}

// queueRead schedules a read if the connection is readable. A closing connection is skipped: it is
// never read, not even to EOF, so it would be queued again in every turn.
func (d *epollDriver) queueRead(c *Conn) {
	if c.state == connOpen && c.io.readable && c.io.reading && !c.io.queued {
		c.io.queued = true
		d.reads = append(d.reads, c)
	}
}

// readAll reads up to readShare bytes from every readable connection. Connections with more data
// are queued for the next turn.
func (d *epollDriver) readAll() {
	list := d.reads
	d.reads = d.next
	for i, c := range list {
		list[i] = nil
		c.io.queued = false
		d.read(c)
		d.queueRead(c)
	}
	d.next = list[:0]
}

func (d *epollDriver) read(c *Conn) {
	for got := 0; got < readShare && c.state == connOpen && c.io.reading; {
		var p []byte
		if c.tls == nil {
			p = c.directSpace()
		}
		direct := p != nil
		if !direct {
			p = d.scratch
			if !c.mayDeliver() {
				p = p[:c.readAhead()]
			}
		}
		d.loop.stats.socketCalls.Add(1)
		n, err := readNow(c.fd, p)
		switch {
		case errors.Is(err, errAgain):
			c.io.readable = false
			return
		case err != nil || n == 0:
			c.io.readable = false
			c.onReadEnd(err)
			return
		}
		got += n
		// A short read has emptied the socket, and later data triggers a new edge. Only after a
		// hangup is another read needed, to see the EOF.
		short := n < len(p) && !c.io.ending
		if short {
			c.io.readable = false
		}
		if direct {
			c.onDirect(n)
		} else {
			c.onReceived(p[:n])
			poison(p[:n])
		}
		if short {
			return
		}
	}
}

// queueAccept schedules a listener for the next acceptAll.
func (d *epollDriver) queueAccept(ln *listener) {
	if !ln.queued {
		ln.queued = true
		d.accepts = append(d.accepts, ln)
	}
}

// acceptAll accepts up to acceptShare sockets from every queued listener. Listeners with more are
// queued for the next turn, so that a flood of new connections does not delay other work.
func (d *epollDriver) acceptAll() {
	for n := len(d.accepts); n > 0; n-- {
		ln := d.accepts[0]
		d.accepts = append(d.accepts[:0], d.accepts[1:]...)
		ln.queued = false
		if d.loop.acceptUpTo(ln, acceptShare) {
			d.queueAccept(ln)
		}
	}
}

func (d *epollDriver) listen(ln *listener) {
	if !ln.registered {
		if err := d.add(ln.fd, unix.EPOLLIN|unix.EPOLLET, slotListener, uint32(ln.index)); err != nil {
			d.loop.onAccept(ln, -1, err)
			return
		}
		ln.registered = true
		return // readiness is reported as an edge
	}
	d.queueAccept(ln)
}

func (d *epollDriver) unlisten(ln *listener) { d.loop.onUnlistened(ln) } // close removes the socket from epoll

func (d *epollDriver) attach(c *Conn) error {
	return d.add(c.fd, epollConn, c.handle.slot, c.handle.gen)
}

func (d *epollDriver) setRead(c *Conn, on bool) {
	if on {
		d.queueRead(c)
	}
}

func (d *epollDriver) send(c *Conn, p []byte) (int, bool, error) {
	d.loop.stats.socketCalls.Add(1)
	n, err := sendNow(c.fd, p, 0)
	return n, false, err
}

// awaitWritable does nothing: epoll reports an edge after every EAGAIN.
func (d *epollDriver) awaitWritable(*Conn) {}

// detach completes at once, because closing the socket removes it from the epoll set.
func (d *epollDriver) detach(c *Conn) { d.loop.onDetached(c) }

// watch is level-triggered, because a call may leave bytes in the socket.
func (d *epollDriver) watch(fd int, slot uint32) error {
	return d.add(fd, unix.EPOLLIN, slotWatch, slot)
}

func (d *epollDriver) watched(slot uint32) {
	w := d.loop.watches[slot]
	if w.readable() {
		return
	}
	if err := unix.EpollCtl(d.fd, unix.EPOLL_CTL_DEL, w.fd, nil); err != nil {
		panic(fmt.Sprintf("netio: the watched socket %d was closed: %v", w.fd, err))
	}
	d.loop.endWatch(slot)
}

func (d *epollDriver) submit(op fileOp) { d.files.submit(op) }

func (d *epollDriver) idle() bool { return true }

func (d *epollDriver) close() error {
	d.files.close(d.loop.srv.cfg.Scope)
	unmapMemory(d.scratch)
	if err := unix.Close(d.fd); err != nil {
		return fmt.Errorf("netio: closing epoll: %w", err)
	}
	return nil
}

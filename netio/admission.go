package netio

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Admission decides which accepted sockets become connections; it enforces connection limits and
// rates. The server calls one method at a time, from any goroutine, and no method may block.
//
//	accept --Arrive--> pause --Enter--> Entered: a connection, until Leave
//	                     ^        |---> Full: the listener waits for a Leave
//	                     +--------+---> TooMany, TooFast: closed
type Admission interface {
	// Arrive is called for each accepted socket. It returns how long the listener must pause,
	// accepting nothing, before Enter is called for the socket.
	Arrive(listener string, now time.Time) (pause time.Duration)
	// Enter reserves a connection slot for an accepted socket, or returns the reason for refusing
	// it. With TooFast, wait is how long the socket stays open before it is closed.
	Enter(listener string, from netip.Addr, now time.Time) (e Entrance, wait time.Duration)
	// Leave releases the slot of an admitted connection.
	Leave(listener string, from netip.Addr)
}

// Entrance is the admission decision for an accepted socket.
type Entrance uint8

const (
	// Entered admits the socket as a connection.
	Entered Entrance = iota
	// EnteredOver admits the socket above the limit. To compensate, the server closes the least
	// recently active connection of another listener.
	EnteredOver
	// Full makes the socket and its listener wait until a connection closes or Server.Readmit is called.
	Full
	// Crowded admits the socket to the listener's last slot: Enter must not return it for that listener
	// again before a Leave. Once the client has authenticated, the server frees a slot by closing a
	// connection of the listener that has been idle for Config.CrowdedIdleTimeout.
	Crowded
	// TooMany closes the socket: its IP address has too many open connections.
	TooMany
	// TooFast closes the socket after a delay: its IP address exceeds the connection rate, and
	// without the delay the client would reconnect at once.
	TooFast

	// busyWithTLS is like Full, but the socket waits for a TLS handshake to end. An Admission never
	// returns it.
	busyWithTLS
)

// ErrCrowdedOut closes a connection to free its slot for a new connection.
var ErrCrowdedOut = errors.New("netio: connection limit reached: closed to admit a new connection")

// admitAll is the default Admission. It admits every socket.
type admitAll struct{}

func (admitAll) Arrive(string, time.Time) time.Duration { return 0 }
func (admitAll) Enter(string, netip.Addr, time.Time) (Entrance, time.Duration) {
	return Entered, 0
}
func (admitAll) Leave(string, netip.Addr) {}

// arrival is an accepted socket that is not a connection yet.
type arrival struct {
	fd            int
	remote, local netip.AddrPort
}

// arrive starts the admission of an accepted socket.
func (l *Loop) arrive(ln *listener, fd int) {
	defer l.stats.accepted.Add(1)
	remote, local, err := addrsOf(fd)
	if err != nil || sizeSendBuffer(&l.srv.cfg, fd) != nil {
		closeSocket(l, fd) // already reset
		return
	}
	a := arrival{fd, remote, local}
	pause := l.srv.arrive(ln)
	if pause <= 0 {
		l.enter(ln, a)
		return
	}
	l.stats.acceptPauses.Add(1)
	l.warn("connection creation rate exceeded: pausing the listener", "listener", ln.name, "pause", pause)
	l.hold(ln, a)
	ln.pauseTimer = l.After(pause, func() {
		ln.pauseTimer = nil
		l.readmit(ln)
	})
}

// hold stops accepting on the listener until socket a is admitted or rejected. Further clients wait
// in the kernel's backlog.
func (l *Loop) hold(ln *listener, a arrival) {
	ln.accepting = false
	ln.held = &a
}

// readmit retries the admission of the socket that the listener holds.
func (l *Loop) readmit(ln *listener) {
	if ln.held == nil || ln.pauseTimer != nil || ln.closing {
		return
	}
	a := *ln.held
	ln.held = nil
	l.enter(ln, a)
	if ln.held == nil {
		l.relisten(ln)
	}
}

// readmitAfter calls readmit after d, unless such a call is already due.
func (l *Loop) readmitAfter(ln *listener, d time.Duration) {
	if ln.retrying {
		return
	}
	ln.retrying = true
	l.After(d, func() {
		ln.retrying = false
		l.readmit(ln)
	})
}

// enter applies the admission decision to a socket. An admitted socket goes to its TLS handshake or
// to the loop that will serve it.
func (l *Loop) enter(ln *listener, a arrival) {
	s := l.srv
	e, wait := s.enter(ln, a.remote, l.now)
	if ln.full {
		l.stats.listenersFull.Add(-1)
	}
	if ln.full = e == Full; ln.full {
		l.stats.listenersFull.Add(1)
	}
	switch e {
	case busyWithTLS:
		l.stats.handshakesFull.Add(1)
		l.warn("too many concurrent TLS handshakes: new connections wait", "listener", ln.name)
		l.hold(ln, a)
		l.readmitAfter(ln, s.handshakes.stallTimeout)
		return
	case Full:
		l.stats.acceptsFull.Add(1)
		l.warn("connection limit reached: new connections wait", "listener", ln.name)
		l.hold(ln, a)
		return
	case TooMany:
		l.stats.rejectedPerIP.Add(1)
		l.warn("connection limit per IP address reached: closing the new connection", "remote", a.remote)
		closeSocket(l, a.fd)
		return
	case TooFast:
		l.stats.rejectedRate.Add(1)
		l.warn("connection creation rate per IP address exceeded: closing the new connection", "remote", a.remote, "after", wait)
		l.linger(ln, a.fd, wait)
		return
	case EnteredOver:
		s.evictConnection(0, ln)
	}
	if ln.tls != nil {
		s.handshakes.start(func() { s.handshake(ln, a) })
		return
	}
	if to := s.placement.place(s.loops, ln, a.remote.Addr()); to == l {
		l.adopt(ln, a, nil)
	} else {
		s.assign(to, ln, a, nil)
	}
}

// assign hands a socket to the loop on which it was placed.
func (s *Server) assign(to *Loop, ln *listener, a arrival, t *tlsSession) {
	if !to.post(func() { to.adopt(ln, a, t) }) {
		s.placement.remove(to, ln, a.remote.Addr())
		s.leave(ln, a.remote.Addr())
		closeSocket(to, a.fd)
	}
}

// linger closes a socket after wait, or at once if Config.MaxLingering sockets are already waiting.
func (l *Loop) linger(ln *listener, fd int, wait time.Duration) {
	if len(ln.lingering) >= l.srv.cfg.MaxLingering {
		closeSocket(l, fd)
		return
	}
	if ln.lingering == nil {
		ln.lingering = make(map[int]*Timer)
	}
	ln.lingering[fd] = l.After(wait, func() {
		delete(ln.lingering, fd)
		closeSocket(l, fd)
	})
}

// rejectPending closes the sockets of a closing listener that have not been admitted.
func (l *Loop) rejectPending(ln *listener) {
	if ln.pauseTimer != nil {
		ln.pauseTimer.Stop()
	}
	if ln.held != nil {
		closeSocket(l, ln.held.fd)
		ln.held = nil
	}
	for fd, timer := range ln.lingering {
		timer.Stop()
		closeSocket(l, fd)
	}
	ln.lingering = nil
}

func closeSocket(l *Loop, fd int) {
	if err := unix.Close(fd); err != nil {
		l.log.Error("cannot close a socket", "err", err)
	}
}

func (s *Server) arrive(ln *listener) time.Duration {
	s.admissionMu.Lock()
	defer s.admissionMu.Unlock()
	return s.cfg.Admission.Arrive(ln.name, ln.loop.now)
}

// enter asks Admission for a connection slot, after reserving a handshake slot if the listener uses
// TLS. A listener that has to wait is woken by Readmit.
func (s *Server) enter(ln *listener, from netip.AddrPort, now time.Time) (Entrance, time.Duration) {
	s.admissionMu.Lock()
	defer s.admissionMu.Unlock()
	if ln.tls != nil && !s.handshakes.reserve() {
		s.awaitSlot(ln)
		return busyWithTLS, 0
	}
	e, wait := s.cfg.Admission.Enter(ln.name, from.Addr(), now)
	switch e {
	case Full:
		s.awaitSlot(ln)
	case Crowded:
		ln.newcomer, e = from, Entered
	}
	if ln.tls != nil && e != Entered && e != EnteredOver {
		s.handshakes.release()
	}
	return e, wait
}

// awaitSlot registers a listener for the next Readmit. admissionMu is held.
func (s *Server) awaitSlot(ln *listener) {
	if !slices.Contains(s.full, ln) {
		s.full = append(s.full, ln)
	}
}

// leave releases a connection slot. Any goroutine may call it.
func (s *Server) leave(ln *listener, from netip.Addr) {
	s.admissionMu.Lock()
	s.cfg.Admission.Leave(ln.name, from)
	ln.newcomer = netip.AddrPort{}
	s.admissionMu.Unlock()
	s.Readmit()
}

// Readmit retries admission on the listeners that wait for a free slot. Call it after raising a
// limit of the Admission. Any goroutine may call it.
func (s *Server) Readmit() {
	s.admissionMu.Lock()
	full := s.full
	s.full = nil // a listener adds itself again if there is still no free slot
	s.admissionMu.Unlock()
	for _, ln := range full {
		ln.loop.Post(func() { ln.loop.readmit(ln) })
	}
}

// evictConnection closes the least recently active connection that is not of the given listener or of
// Config.Spared, on the first loop, starting at index i, that has any.
func (s *Server) evictConnection(i int, spared *listener) {
	if i == len(s.loops) {
		return
	}
	l := s.loops[i]
	l.Post(func() {
		for c := l.idle.head; c != nil; c = c.links[listIdle].next {
			if c.state == connOpen && c.ln != spared && !slices.Contains(s.cfg.Spared, c.ln.name) {
				l.stats.evicted.Add(1)
				c.Close(ErrCrowdedOut)
				return
			}
		}
		s.evictConnection(i+1, spared)
	})
}

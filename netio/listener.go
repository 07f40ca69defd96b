package netio

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// acceptShare limits the connections that one listener accepts per turn.
const acceptShare = 16

// acceptBackoff is how long a listener pauses after accept has failed for lack of descriptors or memory.
const acceptBackoff = 100 * time.Millisecond

// Binding is retried every bindRetry for up to bindTimeout while the port is in use. A process
// that was killed during an io_uring accept keeps its port for a few more milliseconds, because the
// kernel tears down the ring after the process has exited. An immediate restart must not fail for
// that reason. A real port conflict is reported a little later.
const (
	bindTimeout = time.Second
	bindRetry   = 2 * time.Millisecond
)

// listener is one listening socket. A single loop accepts from it and assigns each socket to a
// loop (see placement). Accepts are rare, so one loop is enough. Compared with one
// SO_REUSEPORT socket per loop, the load is even regardless of the kernel's wake-ups, the limits
// are checked in one place, and no other process can share the port.
type listener struct {
	name string
	fd   int
	addr net.Addr
	tls  *tls.Config // nil: plaintext
	loop *Loop

	opened bool // guarded by Server.mu; the loop owns the socket and will close it
	// newcomer is the peer that was admitted as Crowded, or zero. Guarded by Server.admissionMu.
	newcomer netip.AddrPort

	// Owned by the loop's thread.
	index      int  // index in loop.listeners; identifies the listener in kernel events
	accepting  bool // the driver reports accepted sockets
	registered bool // added to the epoll set
	armed      bool // an io_uring accept is in flight
	queued     bool // epoll may have more to accept
	closing    bool
	retrying   bool           // readmitAfter has set a timer
	pauseTimer *Timer         // ends a pause in accepting
	held       *arrival       // waits for admission; nothing is accepted meanwhile
	full       bool           // the last admission was Full
	lingering  map[int]*Timer // rejected descriptors that wait for a delayed close
}

// bindListener opens a listening socket.
func bindListener(cfg *Config, network, addr, name string) (*listener, error) {
	tcp, err := net.ResolveTCPAddr(network, addr)
	if err != nil {
		return nil, fmt.Errorf("netio: listen on %s: %w", addr, err)
	}
	fd, err := bindSocket(cfg, network, tcp)
	for end := time.Now().Add(bindTimeout); errors.Is(err, unix.EADDRINUSE) && time.Now().Before(end); {
		time.Sleep(bindRetry)
		fd, err = bindSocket(cfg, network, tcp)
	}
	if err != nil {
		return nil, fmt.Errorf("netio: listen on %s: %w", addr, err)
	}
	sa, err := unix.Getsockname(fd)
	if err != nil {
		return nil, errors.Join(os.NewSyscallError("getsockname", err), unix.Close(fd))
	}
	return &listener{name: name, fd: fd, addr: net.TCPAddrFromAddrPort(addrPort(sa))}, nil
}

// bindSocket binds and listens. An unspecified address listens on IPv6 and IPv4 if the machine has
// IPv6, and on IPv4 otherwise.
func bindSocket(cfg *Config, network string, tcp *net.TCPAddr) (int, error) {
	ip, ok := netip.AddrFromSlice(tcp.IP)
	ip = ip.Unmap()
	if network == "tcp4" || ok && ip.Is4() && !(ip.IsUnspecified() && network == "tcp") {
		sa := &unix.SockaddrInet4{Port: tcp.Port}
		if ok {
			sa.Addr = ip.As4()
		}
		return listenOn(cfg, unix.AF_INET, sa, false)
	}
	sa := &unix.SockaddrInet6{Port: tcp.Port}
	if ok && ip.Is6() {
		sa.Addr = ip.As16()
		if tcp.Zone != "" {
			ifi, err := net.InterfaceByName(tcp.Zone)
			if err != nil {
				return -1, err
			}
			sa.ZoneId = uint32(ifi.Index)
		}
	}
	dual := network == "tcp" && (!ok || ip.IsUnspecified())
	fd, err := listenOn(cfg, unix.AF_INET6, sa, !dual)
	if dual && (errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EADDRNOTAVAIL)) {
		return listenOn(cfg, unix.AF_INET, &unix.SockaddrInet4{Port: tcp.Port}, false)
	}
	return fd, err
}

// listenOn creates the listening socket. Accepted sockets inherit its options.
func listenOn(cfg *Config, family int, sa unix.Sockaddr, v6only bool) (fd int, err error) {
	fd, err = unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, os.NewSyscallError("socket", err)
	}
	type option struct{ level, name, value int }
	options := []option{
		// A restart may bind while connections of the last run linger. On
		// Linux this does not let two sockets listen on one port.
		{unix.SOL_SOCKET, unix.SO_REUSEADDR, 1},
		{unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1},
		{unix.IPPROTO_TCP, unix.TCP_NODELAY, 1},
	}
	if family == unix.AF_INET6 {
		only := 0
		if v6only {
			only = 1
		}
		options = append(options, option{unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, only})
	}
	if cfg.ReceiveBufferBytes > 0 {
		options = append(options, option{unix.SOL_SOCKET, unix.SO_RCVBUF, cfg.ReceiveBufferBytes})
	}
	for _, o := range options {
		if err := unix.SetsockoptInt(fd, o.level, o.name, o.value); err != nil {
			return -1, errors.Join(os.NewSyscallError("setsockopt", err), unix.Close(fd))
		}
	}
	if err := unix.Bind(fd, sa); err != nil {
		return -1, errors.Join(os.NewSyscallError("bind", err), unix.Close(fd))
	}
	if err := unix.Listen(fd, cfg.ListenBacklog); err != nil {
		return -1, errors.Join(os.NewSyscallError("listen", err), unix.Close(fd))
	}
	return fd, nil
}

// sizeSendBuffer applies Config.SendBufferBytes to an accepted socket. The socket does not inherit
// this option, because a fixed size could not be undone for a distant peer.
func sizeSendBuffer(cfg *Config, fd int) error {
	if cfg.SendBufferBytes == 0 {
		return nil
	}
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err == nil && time.Duration(info.Rtt)*time.Microsecond > cfg.SendBufferMaxRTT {
		return nil
	}
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, cfg.SendBufferBytes)
}

// addListener starts accepting on ln. It runs on the loop.
func (l *Loop) addListener(ln *listener) {
	ln.index = len(l.listeners)
	l.listeners = append(l.listeners, ln)
	if l.stopping || l.shuttingDown {
		l.closeListener(ln)
		return
	}
	ln.accepting = true
	l.drv.listen(ln)
}

func (l *Loop) closeListeners() {
	for _, ln := range append([]*listener(nil), l.listeners...) {
		if ln != nil {
			l.closeListener(ln)
		}
	}
}

func (l *Loop) closeListener(ln *listener) {
	if ln.closing {
		return
	}
	ln.closing = true
	l.rejectPending(ln)
	l.drv.unlisten(ln)
}

// onUnlistened closes a listener's socket. The driver calls it when the kernel no longer uses the socket.
func (l *Loop) onUnlistened(ln *listener) {
	if err := unix.Close(ln.fd); err != nil {
		l.log.Error("cannot close a listener", "listener", ln.name, "err", err)
	}
	ln.fd = -1
	l.listeners[ln.index] = nil
	for _, o := range l.listeners {
		if o != nil {
			return
		}
	}
	l.listeners = nil
}

// acceptUpTo accepts at most n waiting sockets with direct system calls, and reports whether more may
// be waiting. It stops when the listener pauses or has an io_uring accept in flight.
func (l *Loop) acceptUpTo(ln *listener, n int) (more bool) {
	for ; ln.accepting && !ln.closing && !ln.armed; n-- {
		if n == 0 {
			return true
		}
		fd, _, err := unix.Accept4(ln.fd, unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
		if err == unix.EAGAIN {
			break
		}
		l.onAccept(ln, fd, err)
	}
	return false
}

// onAccept handles the result of an accept: a socket or an error. After an error, the driver
// accepts nothing until listen is called again.
func (l *Loop) onAccept(ln *listener, fd int, err error) {
	switch {
	case err == nil && ln.closing:
		closeSocket(l, fd)
		return
	case err == nil:
		l.arrive(ln, fd)
		return
	case ln.closing:
		return
	}
	ln.accepting = false
	switch {
	case errors.Is(err, unix.ECONNABORTED), errors.Is(err, unix.EINTR), errors.Is(err, unix.EPROTO):
		l.relisten(ln) // the client gave up first
	default:
		l.stats.acceptErrors.Add(1)
		l.warn("accept failed, pausing", "listener", ln.name, "err", err)
		ln.pauseTimer = l.After(acceptBackoff, func() {
			ln.pauseTimer = nil
			l.relisten(ln)
		})
	}
}

func (l *Loop) relisten(ln *listener) {
	if !ln.closing && !ln.accepting {
		ln.accepting = true
		l.drv.listen(ln)
	}
}

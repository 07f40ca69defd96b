package netio

import (
	"errors"
	"net/netip"

	"golang.org/x/sys/unix"
)

// errAgain means that a socket is full (on send) or empty (on read).
var errAgain = errors.New("netio: would block")

// sendNow sends from memory without waiting. Interrupted calls are repeated.
func sendNow(fd int, p []byte, flags int) (int, error) {
	for {
		n, err := unix.SendmsgN(fd, p, nil, nil, flags|unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
		switch err {
		case nil:
			return n, nil
		case unix.EINTR:
		case unix.EAGAIN:
			return 0, errAgain
		default:
			return 0, err
		}
	}
}

// readNow reads without blocking. It returns errAgain if there is no data, and 0 at EOF.
func readNow(fd int, p []byte) (int, error) {
	for {
		n, err := unix.Read(fd, p)
		switch err {
		case nil:
			return n, nil
		case unix.EINTR:
		case unix.EAGAIN:
			return 0, errAgain
		default:
			return 0, err
		}
	}
}

// discardInput drops the received bytes of a TCP socket without copying them (MSG_TRUNC in tcp(7)).
// It reports whether there were any, and whether more can arrive: the peer has neither closed its side
// nor reset the connection.
func discardInput(fd int) (got, more bool) {
	const most = 8 << 20
	n, _, err := unix.Syscall6(unix.SYS_RECVFROM, uintptr(fd), 0, most, unix.MSG_TRUNC|unix.MSG_DONTWAIT, 0, 0)
	got = err == 0 && n > 0
	return got, got || err == unix.EAGAIN || err == unix.EINTR
}

// addrPort converts a socket address. An IPv4-mapped IPv6 address becomes an IPv4 address.
func addrPort(sa unix.Sockaddr) netip.AddrPort {
	switch a := sa.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr).Unmap(), uint16(a.Port))
	}
	return netip.AddrPort{}
}

// addrsOf returns the two ends of a connected socket.
func addrsOf(fd int) (remote, local netip.AddrPort, err error) {
	sa, err := unix.Getpeername(fd)
	if err != nil {
		return remote, local, err
	}
	remote = addrPort(sa)
	if sa, err = unix.Getsockname(fd); err != nil {
		return remote, local, err
	}
	return remote, addrPort(sa), nil
}

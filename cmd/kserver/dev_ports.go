package main

import (
	"fmt"
	"math"

	"golang.org/x/sys/unix"
)

// portReservations holds ports of 127.0.0.1 for nodes that do not listen yet, or are being restarted.
//
// A reservation is a socket that is bound with SO_REUSEADDR and does not listen. Linux then gives its port to no socket that asks for
// a free one, and to no outgoing connection. A listener with SO_REUSEADDR, such as a node's, can still bind the port by its number.
type portReservations struct{ sockets []int }

// reserve holds a port until release, and returns its address. Port 0 selects a free one. It fails if a program listens on the port.
func (r *portReservations) reserve(port int) (address string, err error) {
	if port > math.MaxUint16 {
		return "", fmt.Errorf("there is no port %d", port)
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	r.sockets = append(r.sockets, fd)
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port}); err != nil {
		return "", fmt.Errorf("bind 127.0.0.1:%d: %w", port, err)
	}
	bound, err := unix.Getsockname(fd)
	if err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	return fmt.Sprint("127.0.0.1:", bound.(*unix.SockaddrInet4).Port), nil
}

// release gives up all the ports.
func (r *portReservations) release() {
	for _, fd := range r.sockets {
		_ = unix.Close(fd) // the socket has no data to lose
	}
	r.sockets = nil
}

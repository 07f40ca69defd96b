package testkit

import (
	"errors"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// DropAllPackets demands a TTL that no packet has. A socket filter would need privileges on some kernels.
func DropAllPackets(t testing.TB, c *net.TCPConn) {
	raw, err := c.SyscallConn()
	if err != nil {
		t.Error(err)
		return
	}
	set := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MINTTL, 255) })
	if err := errors.Join(set, err); err != nil {
		t.Error(err)
	}
}

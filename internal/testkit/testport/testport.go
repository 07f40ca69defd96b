// Package testport reserves ports for tests and benchmarks that must know an address before something listens on it.
//
// Listening on port 0 and closing the listener is not enough: any other socket may get that port next.
package testport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// The range lies below the ephemeral ports, so the kernel never assigns one of them.
const firstPort, portCount = 12_000, 20_000

// Address returns a loopback address that nothing listens on. Until the test ends, no call in any process returns it again.
func Address(t testing.TB) string {
	t.Helper()
	port, lock, err := reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(lock) })
	return address(port)
}

// Port is like Address for a program. The port stays reserved until the process ends.
func Port() (int, error) {
	port, _, err := reserve()
	return port, err
}

func address(port int) string { return fmt.Sprint("127.0.0.1:", port) }

// reserve uses an abstract socket as a lock, which the kernel releases even if the process is killed.
func reserve() (port, lock int, err error) {
	for range 100 {
		port = firstPort + rand.IntN(portCount)
		if lock, err = unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0); err != nil {
			break
		}
		if err = unix.Bind(lock, &unix.SockaddrUnix{Name: "@kserver-test-" + address(port)}); err == nil {
			if err = checkUnused(port); err == nil {
				return port, lock, nil
			}
		}
		err = errors.Join(err, unix.Close(lock))
	}
	return 0, 0, fmt.Errorf("no free port: %w", err)
}

func checkUnused(port int) error {
	l, err := net.Listen("tcp", address(port))
	if err != nil {
		return err
	}
	return l.Close()
}

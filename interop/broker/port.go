package broker

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
)

// FreePort finds an unused port below the kernel's ephemeral port range. Within that range, a client
// that reconnects to a stopped broker could be assigned the broker's port and connect to itself.
// The port stays reserved until the process ends, because the caller may not be listening yet, or any longer.
func FreePort() (int, error) {
	const first, beyond, attempts = 12000, 32000, 100
	var err error
	for range attempts {
		port := first + rand.IntN(beyond-first)
		if err = reserve(loopback(port)); err == nil {
			return port, nil
		}
	}
	return 0, fmt.Errorf("no free port: %w", err)
}

// reserve binds an abstract socket as a lock. The main module's testport package takes the same locks, so its tests
// can run beside these.
func reserve(address string) error {
	lock, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	if err := syscall.Bind(lock, &syscall.SockaddrUnix{Name: "@kserver-test-" + address}); err != nil {
		return errors.Join(err, syscall.Close(lock))
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return errors.Join(err, syscall.Close(lock))
	}
	return l.Close()
}

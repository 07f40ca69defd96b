// Package testport reserves ports for tests that must know an address before something listens on it.
//
// Listening on port 0 and closing the listener is not enough: any other socket may get that port next.
package testport

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// The range lies below the ephemeral ports, so the kernel never assigns one of them.
const firstPort, portCount = 12_000, 20_000

// Address returns a loopback address that nothing listens on. Until the test ends, no call in any process returns it again.
func Address(t testing.TB) string {
	t.Helper()
	var err error
	for range 100 {
		address := fmt.Sprint("127.0.0.1:", firstPort+rand.IntN(portCount))
		if err = reserve(t, address); err == nil {
			return address
		}
	}
	t.Fatalf("no free port: %v", err)
	return ""
}

// reserve uses an abstract socket as a lock, which the kernel releases even if the process is killed.
func reserve(t testing.TB, address string) error {
	lock, err := net.Listen("unix", "@kserver-test-"+address)
	if err != nil {
		return err
	}
	t.Cleanup(func() { _ = lock.Close() })
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return l.Close()
}

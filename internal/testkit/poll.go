package testkit

import (
	"errors"
	"testing"
	"time"
)

// Poll says how long and how often to check a condition. Its methods must be called on the goroutine of the test.
type Poll struct{ Timeout, Interval time.Duration }

// Quick is for conditions that are cheap to check. Its timeout is shorter than the server's timers of 30 seconds and more, so those
// cannot hide a missing event.
var Quick = Poll{Timeout: 20 * time.Second, Interval: time.Millisecond}

// Slow is for conditions that take a request or a command to check.
var Slow = Poll{Timeout: time.Minute, Interval: 50 * time.Millisecond}

// Eventually calls check until it returns nil. After the timeout, it fails the test with the last error.
func (p Poll) Eventually(t testing.TB, what string, check func() error) {
	t.Helper()
	deadline := time.Now().Add(p.Timeout)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			t.Fatalf("waited %v for %s: %v", p.Timeout, what, err)
		}
		time.Sleep(p.Interval)
	}
}

// WaitFor is Eventually for a condition that has no reason to report.
func (p Poll) WaitFor(t testing.TB, what string, holds func() bool) {
	t.Helper()
	p.Eventually(t, what, func() error {
		if holds() {
			return nil
		}
		return errTimedOut
	})
}

var errTimedOut = errors.New("timed out")

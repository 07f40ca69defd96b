// Package clock provides an injectable clock, so that tests and simulations can control time. System is
// the machine's clock. Manual advances only on request.
package clock

import "time"

// Clock provides the current time and timers. All methods are safe for concurrent use.
type Clock interface {
	Now() time.Time
	// AfterFunc calls f after d on another goroutine, so its caller may hold locks that f takes.
	// stop prevents the call if it has not begun; it does not wait for one that has.
	AfterFunc(d time.Duration, f func()) (stop func())
}

// System is the machine's clock.
var System Clock = system{}

type system struct{}

func (system) Now() time.Time { return time.Now() }

func (system) AfterFunc(d time.Duration, f func()) (stop func()) {
	t := time.AfterFunc(d, f)
	return func() { t.Stop() }
}

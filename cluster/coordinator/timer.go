package coordinator

import "time"

// Timer runs functions after a delay. Wheel is the production implementation.
type Timer interface {
	// After schedules f to be called once, after d, on a goroutine of the Timer and never on the
	// caller's. It does not block.
	After(d time.Duration, f func()) Handle
}

// Handle cancels a call that After has scheduled.
type Handle interface {
	// Stop cancels the call and reports whether it succeeded. It returns false if f has been called,
	// is about to be called, or was already stopped.
	Stop() bool
}

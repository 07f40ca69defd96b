package clock

import (
	"context"
	"time"
)

// Sleep blocks until d has passed on c, or until stop is closed.
func Sleep(c Clock, d time.Duration, stop <-chan struct{}) {
	elapsed := make(chan struct{})
	cancel := c.AfterFunc(d, func() { close(elapsed) })
	defer cancel()
	select {
	case <-elapsed:
	case <-stop:
	}
}

// Wait blocks until d has passed on the system's clock. If ctx ends first, it returns the cause.
func Wait(ctx context.Context, d time.Duration) error {
	Sleep(System, d, ctx.Done())
	return context.Cause(ctx)
}

package clock

import "time"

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

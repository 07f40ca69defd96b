package report

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/term"
)

// liveInterval is the update interval of the progress line.
const liveInterval = time.Second

// StartLive shows the text of state on out about once a second, in a line that overwrites itself. state receives the time since its
// last call, and is called from one goroutine, or never if out is not a terminal. stop clears the line, and waits for that.
func StartLive(out *os.File, state func(since time.Duration) string) (stop func()) {
	if !term.IsTerminal(int(out.Fd())) {
		return func() {}
	}
	const clearLine = "\r\x1b[K"
	stopped := make(chan struct{})
	go func() {
		for last, tick := time.Now(), time.Tick(liveInterval); ; {
			select {
			case <-stopped:
				return
			case now := <-tick:
				fmt.Fprint(out, clearLine, state(now.Sub(last))) // a terminal that went away must not end a measurement
				last = now
			}
		}
	}()
	return func() {
		stopped <- struct{}{}
		fmt.Fprint(out, clearLine)
	}
}

package report

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/term"
)

// liveInterval is the update interval of the progress line.
const liveInterval = time.Second

// Live shows a progress line that overwrites itself. It writes nothing unless the output is a
// terminal.
type Live struct {
	out  io.Writer
	stop chan struct{}
	done sync.WaitGroup
}

// StartLive calls state about once a second and shows the returned text on out, until Stop. state
// receives the time since its last call, and is called from one goroutine. It is never called if out
// is not a terminal.
func StartLive(out *os.File, state func(since time.Duration) string) *Live {
	l := &Live{out: out, stop: make(chan struct{})}
	if !term.IsTerminal(int(out.Fd())) {
		return l
	}
	l.done.Go(func() {
		tick := time.NewTicker(liveInterval)
		defer tick.Stop()
		last := time.Now()
		for {
			select {
			case <-l.stop:
				l.print("\r\x1b[K")
				return
			case now := <-tick.C:
				l.print("\r\x1b[K" + state(now.Sub(last)))
				last = now
			}
		}
	})
	return l
}

// print drops errors: a terminal that went away must not end a measurement.
func (l *Live) print(s string) { _, _ = fmt.Fprint(l.out, s) }

// Stop clears the line and waits until nothing is written any more.
func (l *Live) Stop() {
	close(l.stop)
	l.done.Wait()
}

// Package interrupt ends work when the process is asked to stop, by SIGINT (Ctrl-C), SIGTERM or SIGHUP (the terminal was
// closed): in good order at the first signal, at once at the second.
package interrupt

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// sameRequest is how long after the first signal others count as part of the same request to stop: timeout(1) sends a
// signal to its command and then to the command's group, and what runs a command may pass on what the terminal has
// sent to both.
const sameRequest = 500 * time.Millisecond

// Signal is the signal that asked to stop. It is the cause of the context's end after the first one, and the error of
// Run after the second.
type Signal struct{ syscall.Signal }

func (s Signal) Error() string { return fmt.Sprintf("signal: %s", s.Signal) }

// Run calls work with a context that ends at the first signal, and returns its error. After a second signal it returns
// a Signal without waiting for work, which the end of the process cuts off.
func Run(parent context.Context, work func(ctx context.Context) error) error {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as nohup(1) wants it
		signal.Notify(signals, syscall.SIGHUP)
	}
	defer signal.Stop(signals)
	return run(parent, signals, work)
}

func run(parent context.Context, signals <-chan os.Signal, work func(ctx context.Context) error) error {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	done := make(chan error, 1)
	go func() { done <- work(ctx) }()
	var first time.Time
	for {
		select {
		case err := <-done:
			return err
		case s := <-signals:
			asked := Signal{s.(syscall.Signal)}
			if !first.IsZero() && time.Since(first) > sameRequest {
				return asked
			}
			if first.IsZero() {
				first = time.Now()
				cancel(asked)
			}
		}
	}
}

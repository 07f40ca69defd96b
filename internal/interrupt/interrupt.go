// Package interrupt ends work when the process is asked to stop, by SIGINT (Ctrl-C), SIGTERM or SIGHUP (the terminal was
// closed): gracefully at the first signal, immediately at the second.
package interrupt

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// sameRequest is the period after the first signal in which further signals count as the same request
// to stop. timeout(1) signals its command and then the command's process group. A parent process may
// also forward a signal that the terminal has already sent to both processes.
const sameRequest = 500 * time.Millisecond

// Signal is the signal that requested the stop. After the first signal, it is the cause of the
// context's cancellation. After the second signal, Run returns it as the error.
type Signal struct{ syscall.Signal }

func (s Signal) Error() string { return fmt.Sprintf("signal: %s", s.Signal) }

// Run calls work with a context that ends at the first signal, and returns its error. After a second signal it returns
// a Signal without waiting for work, which ends when the process exits.
func Run(parent context.Context, work func(ctx context.Context) error) error {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // under nohup(1), SIGHUP must stay ignored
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

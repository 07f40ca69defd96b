package interrupt

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// TestRun checks that the first signal cancels the context, signals soon after it are ignored, and a
// later signal makes Run return.
func TestRun(t *testing.T) {
	finished := errors.New("finished")
	for _, c := range []struct {
		name  string
		after []time.Duration // delay of each signal after the previous one
		want  error
	}{
		{"none", nil, finished},
		{"one", []time.Duration{0}, finished},
		{"two at once", []time.Duration{0, 0}, finished},
		{"three at once", []time.Duration{0, sameRequest / 2, sameRequest / 2}, finished},
		{"one more later", []time.Duration{0, 0, sameRequest + 1}, Signal{syscall.SIGTERM}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				signals := make(chan os.Signal)
				go func() {
					for _, after := range c.after {
						time.Sleep(after)
						signals <- syscall.SIGTERM
					}
				}()
				ended := make(chan error, 1)
				err := run(t.Context(), signals, func(ctx context.Context) error {
					if len(c.after) > 0 {
						<-ctx.Done()
					}
					ended <- context.Cause(ctx)
					time.Sleep(time.Minute) // a clean shutdown
					return finished
				})
				if err != c.want {
					t.Errorf("%v, want %v", err, c.want)
				}
				if cause := <-ended; len(c.after) > 0 && cause != (Signal{syscall.SIGTERM}) {
					t.Errorf("the context's end has the cause %v", cause)
				}
				time.Sleep(time.Minute) // let the abandoned work finish
			})
		})
	}
}

// TestSignals checks that each termination signal reaches the work.
func TestSignals(t *testing.T) {
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		if s == syscall.SIGHUP && signal.Ignored(s) {
			continue // nohup(1) runs the tests
		}
		err := Run(t.Context(), func(ctx context.Context) error {
			if err := syscall.Kill(os.Getpid(), s); err != nil {
				return err
			}
			<-ctx.Done()
			return context.Cause(ctx)
		})
		if err != (Signal{s}) {
			t.Errorf("%v: %v", s, err)
		}
	}
}

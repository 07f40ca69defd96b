package cli

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
)

const (
	// The pause between two polls of a task starts at minPollPause and doubles up to maxPollPause.
	minPollPause = 50 * time.Millisecond
	maxPollPause = time.Second
	// outageTimeouts is how long polls may keep failing, in multiples of --timeout. A controller
	// failover or the restart of a broker must not end the wait.
	outageTimeouts = 4
)

// task is a long operation that the cluster runs. It continues when the command exits.
type task struct {
	name   string // such as "the reassignment"
	unit   string // what remaining.items counts, such as "partition"
	cancel string // the command that cancels the task, if there is one
	// poll asks the cluster what remains to be done. Its ctx expires after --timeout.
	poll func(ctx context.Context) (remaining, error)
}

// remaining is the work that a task has left. The task is complete when items is 0.
type remaining struct {
	items int
	// size is the size of these items in bytes, and left the part of it that is not copied yet. Both
	// are 0 if the task copies nothing, or the sizes are unknown.
	size, left int64
	// waiting says why some items make no progress.
	waiting []string
}

// await shows the progress of a task until it is complete, however long that takes.
func (s *session) await(t task) error {
	m := newMeter(s.cmd.ErrOrStderr(), s.onTerminal(), t, time.Now())
	defer m.clear()
	answered := time.Now()
	for pause := minPollPause; ; pause = min(2*pause, maxPollPause) {
		began := time.Now()
		ctx, cancel := s.cluster.step()
		r, err := t.poll(ctx)
		cancel()
		switch now := time.Now(); {
		case err == nil && r.items == 0:
			return nil
		case err == nil:
			answered = now
			m.update(now, r)
		case s.signals.Err() != nil:
		case !isTransient(err):
			return err
		case now.Sub(answered) > outageTimeouts*s.conn.Timeout:
			return client.Failf(client.ExitUnreachable, "%w; %s", s.cluster.explain(err), t.resumeHint())
		default:
			m.stall(now, "the cluster does not answer: "+s.cluster.explain(err).Error())
		}
		select {
		case <-s.signals.Done():
			return client.Failf(client.ExitInterrupted, "interrupted; %s%s", t.resumeHint(), t.cancelHint())
		case <-time.After(max(pause, 2*time.Since(began))): // polls of a large cluster are expensive
		}
	}
}

func (t task) resumeHint() string {
	return t.name + " continues: run the same command again to wait for it"
}

func (t task) cancelHint() string {
	if t.cancel == "" {
		return ""
	}
	return "; to cancel it: " + t.cancel
}

// idleTimer returns a function for a poll to call, which reports whether the task has not been active
// for --timeout. A shorter time proves nothing, because the broker's metadata may be behind.
func (cc *clusterClient) idleTimer() func(active bool) (expired bool) {
	var since time.Time
	return func(active bool) bool {
		if active {
			since = time.Time{}
		} else if since.IsZero() {
			since = time.Now()
		}
		return !active && time.Since(since) > cc.conn.Timeout
	}
}

// step returns the context for the next requests of a command that runs longer than --timeout.
func (cc *clusterClient) step() (context.Context, context.CancelFunc) {
	return context.WithTimeout(cc.signals, cc.conn.Timeout)
}

// isTransient reports whether a request may succeed later: the error is neither a final answer of the
// cluster nor a conclusion of the command.
func isTransient(err error) bool {
	if e, ok := errors.AsType[*kerr.Error](client.Cause(err)); ok {
		return e.Retriable
	}
	failure, ok := errors.AsType[*client.Failure](err)
	return !ok || failure.Code == client.ExitUnreachable
}

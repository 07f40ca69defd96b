package cli

import (
	"cmp"
	"context"
	"strings"
	"time"

	"kserver/client/connflags"
)

// waitPause is the time between two checks of --wait.
const waitPause = 250 * time.Millisecond

// ask calls once, which opens the session's client if it is closed. With wait, it repeats the call until there
// are no objections to the result; only an explicit --timeout limits that.
func ask[T any](s *session, wait bool, once func(context.Context) (*T, error), objections func(*T) []string) (result *T, err error) {
	ctx := s.signals
	if !wait || s.cmd.Flags().Changed("timeout") || s.embedded != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.conn.Timeout)
		defer cancel()
	}
	if wait {
		result, err = repeat(ctx, s, once, objections)
	} else {
		result, err = once(ctx)
	}
	return result, cmp.Or(s.signals.Err(), err)
}

// repeat repeats a check until it passes or ctx ends, and returns the last result.
func repeat[T any](
	ctx context.Context, s *session, once func(context.Context) (*T, error), objections func(*T) []string,
) (last *T, lastErr error) {
	bootstrap, shown := s.conn.Bootstrap, ""
	for {
		attempt, cancel := context.WithTimeout(ctx, connflags.DefaultTimeout)
		result, err := once(attempt)
		cancel()
		if err != nil && ctx.Err() != nil && (last != nil || lastErr != nil) {
			return last, lastErr // the attempt was cut short
		}
		last, lastErr = result, err
		var reason string
		switch {
		case err == nil && len(objections(result)) == 0, err != nil && !isTransient(err):
			return result, err
		case err == nil:
			reason = strings.Join(objections(result), "; ")
		default:
			reason = s.cluster.explain(err).Error()
			s.cluster.close() // start again from all bootstrap servers, which may be back
			s.conn.Bootstrap = bootstrap
		}
		if reason != shown {
			s.out.note("waiting: %s", visible(reason))
			shown = reason
		}
		select {
		case <-ctx.Done():
			return last, lastErr
		case <-time.After(waitPause):
		}
	}
}

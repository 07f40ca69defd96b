package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
)

// explain converts the error that ended a command into a client.Failure, where the reason is known.
// It adds what the client library does not know: the signals, the flags and the last connection error.
func (cc *clusterClient) explain(err error) error {
	if _, ok := errors.AsType[*client.Failure](err); ok || err == nil {
		return err
	}
	if errors.Is(cc.signals.Err(), context.Canceled) {
		return client.Failf(client.ExitInterrupted, "interrupted")
	}
	err = client.Explain(client.Cause(err))
	if _, ok := errors.AsType[*kerr.Error](err); ok {
		return err
	}
	if _, eof := errors.AsType[*kgo.ErrFirstReadEOF](err); eof {
		return client.Failf(client.ExitUnreachable, "%s closed the connection immediately: %s", cc.where(), cc.conn.ClosedHint())
	}
	if errors.Is(err, context.DeadlineExceeded) {
		if last := cc.watch.LastError(); last != "" {
			return client.Failf(client.ExitUnreachable, "no response within %s; last error: %s", cc.conn.Timeout, last)
		}
		return client.Failf(client.ExitUnreachable, "%s did not respond within %s (--timeout)", cc.where(), cc.conn.Timeout)
	}
	return err
}

// where names the brokers for a message. The flags say nothing about the client of a Runner's caller.
func (cc *clusterClient) where() string {
	if cc.lent != nil {
		return "a broker"
	}
	return cc.conn.Where()
}

// brokerError is client.ResponseError for the error code and message of a response. It returns nil for code 0.
func brokerError(subject string, code int16, message *string) error {
	return client.ResponseError(subject, kerr.ErrorForCode(code), deref(message))
}

func deref(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}

// tally collects the failures of a command that does several things.
type tally struct{ errs []error }

// add records err if it is not nil. It returns true if err is nil.
func (t *tally) add(err error) bool {
	if err != nil {
		t.errs = append(t.errs, err)
	}
	return err == nil
}

// err returns an error with one line per failure, and the exit code of the first.
func (t *tally) err() error {
	if len(t.errs) < 2 {
		return errors.Join(t.errs...)
	}
	all := &client.Failure{Code: client.ExitCode(t.errs[0]), Cause: t.errs[0]}
	lines := make([]string, len(t.errs))
	for i, err := range t.errs {
		lines[i] = err.Error()
	}
	all.Message = strings.Join(lines, "\nkserver: ")
	return all
}

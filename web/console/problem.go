package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/web"
)

// failure is an error in words for the page.
type failure struct {
	status  int
	message string
	cause   error
}

func (f *failure) Error() string { return f.message }
func (f *failure) Unwrap() error { return f.cause }

// problem makes an error that is shown as it stands: one sentence that says what is wrong and what to do.
func problem(status int, format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	return &failure{status: status, message: err.Error(), cause: errors.Unwrap(err)}
}

// explain puts any error of the cluster into a sentence.
func explain(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	if f, ok := errors.AsType[*client.Failure](err); ok {
		switch cause := errors.Unwrap(f); {
		case f.Code == client.ExitNotFound:
			err = kerr.ResourceNotFound
		case cause != nil:
			err = cause
		}
	}
	err = client.Cause(err)
	say := func(status int, format string, args ...any) *failure {
		return &failure{status: status, message: fmt.Sprintf(format, args...), cause: err}
	}
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		switch e {
		case kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed:
			return say(http.StatusForbidden, "You may not see or do this: the cluster answered %s. An administrator can grant it with kserver acl.", e.Message)
		case kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.GroupIDNotFound, kerr.ResourceNotFound:
			return say(http.StatusNotFound, "There is nothing of this name in the cluster; it may have been deleted meanwhile.")
		}
		return say(http.StatusBadGateway, "The cluster answered %s: %s.", e.Message, strings.TrimSuffix(e.Description, "."))
	}
	if errors.Is(err, web.ErrPending) {
		return say(http.StatusServiceUnavailable, "The cluster has not responded yet. Reload the page in a moment.")
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return say(http.StatusGatewayTimeout, "The cluster did not answer in time. Try again; if it goes on, look at the log of the broker.")
	}
	if _, ok := errors.AsType[*net.OpError](err); ok || errors.Is(err, io.EOF) {
		return say(http.StatusBadGateway, "The connection to the cluster failed: %s.", err)
	}
	return say(http.StatusInternalServerError, "%s", err)
}

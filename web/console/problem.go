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
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/command"
	"kserver/internal/lazy"
	"kserver/web"
)

// failure is an error with an HTTP status and a message for the user.
type failure struct {
	status  int
	message string
	cause   error
}

func (f *failure) Error() string { return f.message }
func (f *failure) Unwrap() error { return f.cause }

// problem returns an error whose message is shown unchanged. It should say what is wrong and what to
// do.
func problem(status int, format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	return &failure{status: status, message: err.Error(), cause: errors.Unwrap(err)}
}

// deniedResources has the kind of resource for each authorization error.
var deniedResources = map[*kerr.Error]string{
	kerr.TopicAuthorizationFailed: "topic", kerr.GroupAuthorizationFailed: "group",
	kerr.ClusterAuthorizationFailed: "cluster", kerr.TransactionalIDAuthorizationFailed: "transactional id",
}

// readError names the permission if reading a topic was denied. The console's other requests need only Describe,
// and commands name their own permissions.
func readError(topic string, err error) error {
	if errors.Is(client.Cause(err), kerr.TopicAuthorizationFailed) {
		return &command.Denied{Needs: "Read on the topic " + topic, Cause: err}
	}
	return err
}

// explain converts any error to an HTTP status and a message for the user.
func explain(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	if d, ok := errors.AsType[*command.Denied](err); ok {
		return &failure{status: http.StatusForbidden, message: d.Error(), cause: client.Cause(err)}
	}
	if f, ok := errors.AsType[*client.Failure](err); ok {
		switch cause := errors.Unwrap(f); {
		case f.Code == client.ExitNotFound:
			return &failure{status: http.StatusNotFound, message: sentence(forPage(f)), cause: err}
		case cause != nil:
			err = cause
		case f.Code == client.ExitFailed || f.Code == client.ExitUnreachable:
			return &failure{status: http.StatusServiceUnavailable, message: forPage(f), cause: err}
		}
	}
	err = client.Cause(err)
	say := func(status int, format string, args ...any) *failure {
		return &failure{status: status, message: fmt.Sprintf(format, args...), cause: err}
	}
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		switch {
		case denied(e):
			return explain(&command.Denied{Needs: "Describe on the " + deniedResources[e], Cause: err})
		case e == kerr.UnknownTopicOrPartition, e == kerr.UnknownTopicID, e == kerr.GroupIDNotFound, e == kerr.ResourceNotFound:
			return say(http.StatusNotFound, "The cluster has no resource with this name. It may have been deleted.")
		}
		return say(http.StatusBadGateway, "The cluster returned %s: %s.", e.Message, strings.TrimSuffix(e.Description, "."))
	}
	if errors.Is(err, web.ErrBusy) {
		return say(http.StatusServiceUnavailable, "Too many logins are in progress. Try again in a moment.")
	}
	if errors.Is(err, web.ErrPending) {
		return say(http.StatusServiceUnavailable, "The cluster has not responded yet. Reload the page in a moment.")
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return say(http.StatusGatewayTimeout, "The cluster did not respond in time. Try again; if this persists, check the broker log.")
	}
	if unreachable(err) {
		return say(http.StatusBadGateway, "A node that is needed cannot be reached. The Health page says which nodes are down, and what to do.")
	}
	return say(http.StatusInternalServerError, "%s", err)
}

// terminalAdvice matches the advice of a command which only lists names, because the console has pages for that, a flag in
// brackets, and the choice of other partitions.
var terminalAdvice = lazy.Regexp(`; kserver \w+ list lists [^;]*| \(--[a-z-]+\)|; use --partition [^;]*`)

// forPage returns the message of a command without what belongs on a terminal.
func forPage(f *client.Failure) string {
	return terminalAdvice().ReplaceAllString(strings.ReplaceAll(f.Message, "\nkserver: ", "; "), "")
}

// unreachable reports whether a request has failed for lack of a connection.
func unreachable(err error) bool {
	_, network := errors.AsType[*net.OpError](err)
	return network || errors.Is(err, io.EOF) || kgo.IsRetryableBrokerErr(err)
}

// unanswered reports whether a command has failed for lack of a response.
func unanswered(err error) bool {
	return client.ExitCode(err) == client.ExitUnreachable || errors.Is(err, context.DeadlineExceeded) || unreachable(err)
}

// formStatus returns the status of a form that shows an error: refused, unless the error comes from an outage.
func formStatus(err error, refused int) int {
	switch cause := client.Cause(err); {
	case unanswered(err):
		return http.StatusGatewayTimeout
	case kerr.IsRetriable(cause) && !errors.Is(cause, kerr.UnknownTopicOrPartition):
		return http.StatusServiceUnavailable
	}
	return refused
}

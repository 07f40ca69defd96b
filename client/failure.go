package client

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/protocol"
)

// The kinds of Failure. Each is also the exit code of a command; package cli lists their meanings.
const (
	ExitFailed      = 1
	ExitUsage       = 2
	ExitUnreachable = 3
	ExitNotFound    = 4
	ExitUnsupported = 5
	ExitDrift       = 6
	ExitInterrupted = 130
)

// Failure is an error that can be shown to a user as it is.
type Failure struct {
	Code    int    // one of the Exit constants
	Message string // one sentence
	Cause   error  // may be nil
	subject string // of ResponseError
}

func (f *Failure) Error() string { return f.Message }
func (f *Failure) Unwrap() error { return f.Cause }

// Failf formats a Failure. An error formatted with %w becomes its cause.
func Failf(code int, format string, args ...any) *Failure {
	err := fmt.Errorf(format, args...)
	return &Failure{Code: code, Message: err.Error(), Cause: errors.Unwrap(err)}
}

// Usagef formats a Failure for invalid input from the user.
func Usagef(format string, args ...any) *Failure { return Failf(ExitUsage, format, args...) }

// description explains an error code that has come without a message, as those of joins and offset commits do.
func description(e *kerr.Error) string {
	if e.Code == kerr.PolicyViolation.Code {
		return "A policy or limit refuses the request; for a group on kserver, raise group.coordinator.max.bytes and repeat the command"
	}
	return strings.TrimSuffix(e.Description, ".")
}

// ResponseError describes the error that a broker returned about a subject, such as "topic orders".
// message is the broker's own error message, if any. The result is nil if err is nil.
func ResponseError(subject string, err error, message string) error {
	if err == nil {
		return nil
	}
	e, ok := errors.AsType[*kerr.Error](err)
	if !ok {
		return fmt.Errorf("%s: %w", subject, err)
	}
	if message == "" || message == e.Message {
		message = description(e)
	}
	message = fmt.Sprintf("%s: %s (%s)", subject, strings.TrimSuffix(message, "."), e.Message)
	return &Failure{Code: exitCode(e), Cause: e, Message: message, subject: subject}
}

// Subject returns the subject of the ResponseError that err wraps, or "".
func Subject(err error) string {
	f, ok := errors.AsType[*Failure](err)
	if !ok {
		return ""
	}
	return cmp.Or(f.subject, Subject(f.Cause))
}

// ExitCode returns the code of the Failure that err wraps, or ExitFailed.
func ExitCode(err error) int {
	if f, ok := errors.AsType[*Failure](err); ok {
		return f.Code
	}
	return ExitFailed
}

// exitCode returns the exit code for a Kafka error.
func exitCode(e *kerr.Error) int {
	switch e {
	case kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.GroupIDNotFound, kerr.ResourceNotFound:
		return ExitNotFound
	case kerr.UnsupportedVersion, kerr.UnsupportedForMessageFormat:
		return ExitUnsupported
	case kerr.RequestTimedOut:
		return ExitUnreachable
	}
	return ExitFailed
}

// InvalidTopicName reports whether no topic can have this name.
func InvalidTopicName(name string) bool { return protocol.ValidateTopicName(name) != nil }

// TopicError is ResponseError for a topic.
func TopicError(name string, err error, message string) error {
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return Failf(ExitNotFound, "there is no topic %s; kserver topic list lists all topics", name)
	}
	return ResponseError("topic "+name, err, message)
}

// Cause unwraps the errors of package kadm. For a request that was split among brokers, it returns the
// error of the first part that failed.
func Cause(err error) error {
	if auth, ok := errors.AsType[*kadm.AuthError](err); ok {
		err = auth.Err
	}
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
		return Cause(shards.Errs[0].Err)
	}
	return err
}

// Explain converts a Kafka error or a network error into a Failure that wraps it. It returns other
// errors unchanged.
func Explain(err error) error {
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		message := fmt.Sprintf("the broker returned %s: %s", e.Message, description(e))
		return &Failure{Code: exitCode(e), Message: message, Cause: err}
	}
	if isNetworkError(err) {
		return &Failure{Code: ExitUnreachable, Message: "lost the connection: " + networkReason(err), Cause: err}
	}
	return err
}

// DialFailure returns the address and the cause if err is a failure to connect.
func DialFailure(err error) (reason string, ok bool) {
	if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "dial" {
		return "", false
	}
	return networkReason(err), true
}

func isNetworkError(err error) bool {
	_, ok := errors.AsType[*net.OpError](err)
	return ok || errors.Is(err, io.EOF)
}

// networkReason reduces a network error to the address and the cause.
func networkReason(err error) string {
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		if dns.IsNotFound {
			return dns.Name + ": no such host"
		}
		return dns.Name + ": " + dns.Err
	}
	op, ok := errors.AsType[*net.OpError](err)
	switch {
	case !ok && errors.Is(err, io.EOF):
		return "closed by the broker"
	case !ok:
		return err.Error()
	}
	reason := op.Err.Error()
	if op.Timeout() {
		reason = "no response"
	}
	if inner := errors.Unwrap(op.Err); inner != nil {
		reason = inner.Error()
	}
	if op.Addr == nil {
		return reason
	}
	return op.Addr.String() + ": " + reason
}

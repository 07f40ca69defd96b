package link

import (
	"errors"
	"fmt"
	"strings"

	"kserver/protocol"
)

// stop is an error that will not pass without an operator. The link still tries again, unless it is final.
type stop struct {
	reason string
	// final means that the evidence may vanish although the harm stays, so it is stored in the metadata.
	final bool
}

func (s stop) Error() string { return s.reason }

func stopf(format string, args ...any) error { return stop{reason: fmt.Sprintf(format, args...)} }

// copyAgain ends the reason of a mirror that cannot continue.
const copyAgain = ": delete the local topic for a new copy, or keep it with kserver link failover"

const skipAdvice = ": to continue without, use kserver link alter --skip-deleted"

func finalf(format string, args ...any) error {
	return stop{fmt.Sprintf(format, args...) + copyAgain, true}
}

func isStop(err error) bool {
	_, ok := errors.AsType[stop](err)
	return ok
}

// sentence returns the text of an error, parts of which the source may have chosen, or "" for nil.
func sentence(err error) string {
	if err == nil {
		return ""
	}
	return strings.ToValidUTF8(fmt.Sprintf("%.400s", err.Error()), "?")
}

// Refusal converts an error of a request to the error for its client. It returns nil for nil.
func Refusal(err error) *protocol.Error {
	if coded, ok := err.(*protocol.Error); ok || err == nil {
		return coded
	}
	return protocol.Errorf(protocol.InvalidRequest, "%s", sentence(err))
}

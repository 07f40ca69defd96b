package protocol

import (
	"errors"
	"fmt"
	"strconv"

	"kserver/protocol/recordbatch"
)

// ErrorCode is a Kafka error code, as sent in responses. The zero value is None.
type ErrorCode int16

// errorInfo describes one error code.
type errorInfo struct {
	name      string
	retriable bool
	message   string
}

func (c ErrorCode) info() (errorInfo, bool) {
	if i := int(c) + 1; i >= 0 && i < len(errorInfos) {
		return errorInfos[i], true
	}
	return errorInfo{}, false
}

// String returns Kafka's name of the code, such as NOT_LEADER_OR_FOLLOWER, or
// the number of a code that has none.
func (c ErrorCode) String() string {
	if info, ok := c.info(); ok {
		return info.name
	}
	return "ERROR_" + strconv.Itoa(int(c))
}

// Message returns the default message of the code, which a client shows if the response has no
// message. It is empty for None.
func (c ErrorCode) Message() string {
	info, _ := c.info()
	return info.message
}

// Retriable reports whether the Java client retries a request after this error.
func (c ErrorCode) Retriable() bool {
	info, _ := c.info()
	return info.retriable
}

// Error is an error with a Kafka error code and a message for the client. An empty Message means
// the code's default message.
type Error struct {
	Code    ErrorCode
	Message string
}

// Error implements error.
func (e *Error) Error() string { return e.Code.String() + ": " + e.Text() }

// Text returns Message, shortened to MaxStringBytes, or the default of the code.
func (e *Error) Text() string {
	if e.Message != "" {
		return shorten(e.Message)
	}
	return e.Code.Message()
}

// Errorf returns an Error with a formatted message.
func Errorf(code ErrorCode, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// CodeOf returns the error code to send for err: None for nil, the Code of an *Error, the Kind of a
// *recordbatch.InvalidError (both may be wrapped), and UnknownServerError for anything else.
func CodeOf(err error) ErrorCode {
	if err == nil {
		return None
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	if e, ok := errors.AsType[*recordbatch.InvalidError](err); ok {
		return ErrorCode(e.Kind)
	}
	return UnknownServerError
}

// MessageOf returns the message to send with CodeOf(err), or nil if err is nil. An error that is
// neither an *Error nor a *recordbatch.InvalidError gets only the default text, so that internal
// details do not leak.
func MessageOf(err error) *string {
	if err == nil {
		return nil
	}
	text := UnknownServerError.Message()
	if e, ok := errors.AsType[*Error](err); ok {
		text = e.Text()
	} else if e, ok := errors.AsType[*recordbatch.InvalidError](err); ok {
		text = e.Message
	}
	return &text
}

package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"
	"time"

	"kserver/schema/catalog"
	"kserver/schema/store"
	"kserver/web"
)

// Confluent's error codes, other than those of the catalog.
const (
	forbidden  = 40301
	storeError = 50001
	timedOut   = 50002
	noLeader   = 50004
)

// contentType returns the most specific of Confluent's types that the client accepts.
func contentType(accept string) string {
	for _, t := range [...]string{"application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json"} {
		if strings.Contains(accept, t) {
			return t
		}
	}
	return "application/vnd.schemaregistry.v1+json"
}

// text is a result that is sent as it is.
type text string

// list is a result that is encoded while it is sent, so that a long one needs little memory.
type list iter.Seq[any]

// page returns the items that the parameters offset and limit select.
func page[T any](r *request, items iter.Seq[T]) list {
	return func(yield func(any) bool) {
		n := -r.offset
		for item := range items {
			if n++; n > 0 && (!yield(item) || n == r.limit) {
				return
			}
		}
	}
}

const (
	// maxUnreadBytes limits the memory of all responses that wait for their clients. Those of up to
	// smallBody bytes are not counted.
	maxUnreadBytes = 64 << 20
	// stringBytes is the size of a string without its text.
	stringBytes = 16
)

var errUnread = refusal(http.StatusServiceUnavailable, "Too many large responses are being sent: try again later.")

// reserve reports whether a response may keep size bytes. If so, the caller must release them.
func (s *server) reserve(size int) bool {
	if size > smallBody && s.unread.Add(int64(size)) > maxUnreadBytes {
		s.release(size)
		return false
	}
	return true
}

func (s *server) release(size int) {
	if size > smallBody {
		s.unread.Add(-int64(size))
	}
}

// respond sends a result, unless its memory exceeds maxUnreadBytes.
func (s *server) respond(w http.ResponseWriter, result any) {
	out := &reserving{server: s, to: w}
	switch writeResult(out, result); {
	case out.refused && out.begun:
		panic(http.ErrAbortHandler) // the client must not take the list as complete
	case out.refused:
		s.refuse(w, errUnread)
	}
}

// reserving is a writer that reserves the memory of each write while it blocks.
type reserving struct {
	server         *server
	to             io.Writer
	begun, refused bool
}

func (w *reserving) Write(b []byte) (int, error) {
	if w.refused = w.refused || !w.server.reserve(len(b)); w.refused {
		return 0, errUnread
	}
	defer w.server.release(len(b))
	w.begun = true
	return w.to.Write(b)
}

// writeResult ignores errors: they mean that the client has gone, or w knows them.
func writeResult(w io.Writer, result any) {
	encoder := json.NewEncoder(oneLine{w})
	encoder.SetEscapeHTML(false)
	switch result := result.(type) {
	case text:
		_, _ = io.WriteString(w, string(result))
	case list:
		_, _ = io.WriteString(w, "[")
		separator := ""
		for item := range result {
			_, _ = io.WriteString(w, separator)
			if encoder.Encode(item) != nil {
				return
			}
			separator = ","
		}
		_, _ = io.WriteString(w, "]")
	default:
		_ = encoder.Encode(result)
	}
}

// oneLine drops the newline with which a json.Encoder ends each value, which it writes in one call.
type oneLine struct{ io.Writer }

func (w oneLine) Write(value []byte) (int, error) {
	n, err := w.Writer.Write(value[:len(value)-1])
	return n + 1, err
}

// refusal returns an error with an error code of Confluent, or with an HTTP status as its code.
func refusal(code int, format string, args ...any) *catalog.Error {
	return &catalog.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func hasCode(err error, code int) bool {
	refused, ok := errors.AsType[*catalog.Error](err)
	return ok && refused.Code == code
}

// explain gives every error its code.
func explain(err error) *catalog.Error {
	if refused, ok := errors.AsType[*catalog.Error](err); ok {
		return refused
	}
	code := storeError
	_, denied := errors.AsType[*denial](err)
	switch {
	case denied:
		code = forbidden
	case errors.Is(err, web.ErrUnauthenticated):
		code = http.StatusUnauthorized
	case errors.Is(err, web.ErrBusy), errors.Is(err, store.ErrBusy), errors.Is(err, store.ErrClosed):
		code = http.StatusServiceUnavailable
	case errors.Is(err, store.ErrTooLarge):
		code = catalog.TooLarge
	case errors.Is(err, store.ErrNoLeader):
		code = noLeader
	case errors.Is(err, context.Canceled):
		code = http.StatusRequestTimeout // the client has gone
	case errors.Is(err, context.DeadlineExceeded):
		return refusal(timedOut, "The request has timed out, and a change may still take effect: %v", err)
	}
	return refusal(code, "%v", err)
}

// refuse writes an error, and logs it unless it is the client's fault.
func (s *server) refuse(w http.ResponseWriter, e *catalog.Error) {
	if len(e.Message) > smallBody { // it may quote the request, and its memory is not reserved
		e = refusal(e.Code, "%s...", strings.ToValidUTF8(e.Message[:smallBody], ""))
	}
	if e.Status() >= http.StatusInternalServerError {
		if suppressed, ok := s.failures.AllowCounted(e.Code, time.Now()); ok {
			s.Logger.Warn("schema registry request failed", "code", e.Code, "err", e.Message, "suppressed", suppressed)
		}
	}
	switch e.Status() {
	case http.StatusUnauthorized:
		web.Challenge(w)
	case http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", "1")
	}
	w.WriteHeader(e.Status())
	writeResult(w, struct {
		Code    int    `json:"error_code"`
		Message string `json:"message"`
	}{e.Code, e.Message})
}

package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"sync"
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
type list struct {
	items iter.Seq[any]
	bytes int // the memory that items keeps, apart from the catalog
}

// page returns the items that the parameters offset and limit select.
func page[T any](r *request, items iter.Seq[T]) list {
	return list{items: func(yield func(any) bool) {
		n := -r.offset
		for item := range items {
			if n++; n > 0 && (!yield(item) || n == r.limit) {
				return
			}
		}
	}}
}

const (
	// chunkBytes is how much of a list is encoded before it is sent.
	chunkBytes = 8 << 10
	// maxMessageBytes limits the message of an error, which may quote the request. While memory is
	// short, the limit is minMessageBytes, which fits in freeBytes even if every byte needs an escape.
	maxMessageBytes = 16 << 10
	minMessageBytes = 2 << 10
)

// response is a result whose memory is reserved. At most one field is set.
type response struct {
	encoded []byte
	list    list
}

// prepare makes a handler's result the response, and reserves its memory and that of the planned records.
func (r *request) prepare(result any, records []catalog.Record) error {
	var next response
	switch result := result.(type) {
	case nil:
	case list:
		next.list = result
	case text:
		next.encoded = []byte(result)
	default:
		var b bytes.Buffer
		encode(&b, result)
		next.encoded = b.Bytes()
	}
	size := r.inputBytes + cap(next.encoded) + next.list.bytes
	for _, record := range records {
		size += itemBytes + cap(record.Key) + cap(record.Value)
	}
	if err := r.hold(size); err != nil {
		return err
	}
	r.response = next
	return nil
}

// encode appends a value without a newline.
func encode(b *bytes.Buffer, value any) {
	encoder := json.NewEncoder(b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(fmt.Sprintf("registry: cannot encode %T: %v", value, err))
	}
	b.Truncate(b.Len() - 1)
}

// respond sends r.response. ctx ends when the client has gone.
func (r *request) respond(ctx context.Context, w http.ResponseWriter) {
	switch encoded := r.response.encoded; {
	case r.response.list.items != nil:
		defer r.breakOffWhenStale(w)()
		if begun, err := r.sendList(ctx, w, r.response.list); err != nil && begun {
			panic(http.ErrAbortHandler) // the client must not take the list as complete
		} else if err != nil {
			r.refuse(w, explain(err))
		}
	case encoded != nil:
		_ = r.hold(cap(encoded)) // less than before
		_, _ = w.Write(encoded)  // an error means that the client has gone
	default:
		w.WriteHeader(http.StatusNoContent)
	}
}

// maxStaleBytes limits the deleted schemas that unread lists keep in memory.
const maxStaleBytes = 64 << 20

// breakOffWhenStale makes writes fail once too much of the request's catalog may have been deleted. It looks every second,
// until stop is called.
func (r *request) breakOffWhenStale(w http.ResponseWriter) (stop func()) {
	done := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		for tick := time.Tick(time.Second); r.Store.Freed()-r.freed <= maxStaleBytes; {
			select {
			case <-tick:
			case <-done:
				return
			}
		}
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now()) // it fails only if the client has gone
	})
	return func() { close(done); watching.Wait() }
}

// sendList encodes each chunk of a list in a slot, and sends it without one.
func (r *request) sendList(ctx context.Context, w http.ResponseWriter, l list) (begun bool, err error) {
	if err := r.acquire(ctx, reading); err != nil {
		return false, err
	}
	hasSlot := true
	defer func() {
		if hasSlot {
			r.release(reading)
		}
	}()
	chunk := bytes.NewBufferString("[")
	send := func() error {
		if err := r.hold(l.bytes + chunk.Cap()); err != nil {
			return err
		}
		r.release(reading)
		hasSlot, begun = false, true
		_, err := w.Write(chunk.Bytes())
		if chunk.Reset(); chunk.Cap() > freeBytes {
			*chunk = bytes.Buffer{}
			_ = r.hold(l.bytes) // less than before
		}
		return err
	}
	separator := ""
	for item := range l.items {
		chunk.WriteString(separator)
		separator = ","
		if encode(chunk, item); chunk.Len() < chunkBytes {
			continue
		}
		if err := send(); err != nil {
			return begun, err
		}
		if err := r.acquire(ctx, reading); err != nil {
			return begun, err
		}
		hasSlot = true
	}
	chunk.WriteString("]")
	err = send()
	return begun, err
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
func (r *request) refuse(w http.ResponseWriter, e *catalog.Error) {
	r.response = response{}
	// An escape takes up to six bytes. Without a login there is no share to reserve them in.
	limit := minMessageBytes
	if size := min(len(e.Message), maxMessageBytes); r.share != nil && r.hold(6*size) == nil {
		limit = maxMessageBytes
	}
	if len(e.Message) > limit {
		e = refusal(e.Code, "%s...", strings.ToValidUTF8(e.Message[:limit], ""))
	}
	if e.Status() >= http.StatusInternalServerError {
		if suppressed, ok := r.failures.AllowCounted(e.Code, time.Now()); ok {
			r.Logger.Warn("schema registry request failed", "code", e.Code, "err", e.Message, "suppressed", suppressed)
		}
	}
	switch e.Status() {
	case http.StatusUnauthorized:
		web.Challenge(w)
	case http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", "1")
	}
	w.WriteHeader(e.Status())
	var b bytes.Buffer
	encode(&b, struct {
		Code    int    `json:"error_code"`
		Message string `json:"message"`
	}{e.Code, e.Message})
	_, _ = w.Write(b.Bytes()) // an error means that the client has gone
}

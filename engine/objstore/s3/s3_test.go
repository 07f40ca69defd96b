package s3

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"kserver/engine/objstore"
)

// scripted returns a store whose server answers with respond, and the number of requests so far.
func scripted(t *testing.T, respond func(w http.ResponseWriter, request int32)) (*Store, *atomic.Int32) {
	requests := new(atomic.Int32)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("ETag", `"v1"`)
		w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
		respond(w, requests.Add(1))
	}))
	t.Cleanup(server.Close)
	return open(t, server.URL, "test", testSecret), requests
}

func fail(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>Because.</Message></Error>", code)
}

// The first attempt may have taken effect, so a conflict of the second would be a false answer.
func TestConditionalWriteIsSentOnce(t *testing.T) {
	for _, only := range []objstore.Condition{{Absent: true}, {Version: "v0"}} {
		s, requests := scripted(t, func(w http.ResponseWriter, request int32) {
			if request == 1 {
				fail(w, http.StatusServiceUnavailable, "SlowDown")
			} else {
				fail(w, http.StatusPreconditionFailed, "PreconditionFailed")
			}
		})
		_, err := s.Put(t.Context(), "k", strings.NewReader("x"), 1, only)
		if fmt.Sprint(err) != "put k: Because. (status 503, SlowDown)" || requests.Load() != 1 {
			t.Errorf("%+v: %v after %d requests", only, err, requests.Load())
		}
	}
}

func TestOtherWritesAreRepeated(t *testing.T) {
	s, _ := scripted(t, func(w http.ResponseWriter, request int32) {
		if request == 1 {
			fail(w, http.StatusServiceUnavailable, "SlowDown")
		}
	})
	if version, err := s.Put(t.Context(), "k", strings.NewReader("x"), 1, objstore.Condition{}); err != nil || version != "v1" {
		t.Errorf("version %q, %v", version, err)
	}
}

// Amazon answers If-Match on a missing object with 404.
func TestMissingVersionIsAConflict(t *testing.T) {
	s, _ := scripted(t, func(w http.ResponseWriter, _ int32) { fail(w, http.StatusNotFound, "NoSuchKey") })
	_, err := s.Put(t.Context(), "k", strings.NewReader("x"), 1, objstore.Condition{Version: "v0"})
	if !errors.Is(err, objstore.ErrConflict) {
		t.Error(err)
	}
}

func TestIgnoredRangeIsAnError(t *testing.T) {
	s, _ := scripted(t, func(w http.ResponseWriter, _ int32) { fmt.Fprint(w, "whole object") })
	if _, _, err := s.Get(t.Context(), "k", 6, 3); err == nil || !strings.Contains(err.Error(), "from byte 6") {
		t.Error(err)
	}
}

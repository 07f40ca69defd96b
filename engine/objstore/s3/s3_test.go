package s3

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"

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

func TestChain(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	c := &chain{sources: []source{
		{"first", &credentials.Static{}},
		{"file", &credentials.FileAWSCredentials{Filename: file, Profile: "default"}},
	}}
	must(t, os.WriteFile(file, []byte("[default]\na line with a secret\n"), 0o600))
	const want = "access denied: found no credentials (first: no keys; file: malformed, or without the profile)"
	if _, err := c.Retrieve(); fmt.Sprint(err) != want || !errors.Is(err, objstore.ErrDenied) || !c.IsExpired() {
		t.Errorf("got %v", err)
	}
	must(t, os.WriteFile(file, []byte("[default]\naws_access_key_id=id\naws_secret_access_key=key\n"), 0o600))
	if value, err := c.Retrieve(); err != nil || value.AccessKeyID != "id" {
		t.Errorf("got %q, %v", value.AccessKeyID, err)
	}
}

// This test only asks the question; it creates no provider.
func TestMayAskForRole(t *testing.T) {
	const disabled = "AWS_EC2_METADATA_DISABLED"
	for _, test := range []struct {
		options string
		env     map[string]string
		want    bool
	}{
		{"", nil, true},
		{"credentials=static", nil, false},
		{"endpoint=http://127.0.0.1:1", nil, false},
		{"endpoint=http://127.0.0.1:1&credentials=role", nil, true},
		{"", map[string]string{disabled: "TRUE"}, false},
		{"", map[string]string{disabled: "true", "AWS_WEB_IDENTITY_TOKEN_FILE": "token"}, true},
	} {
		location, err := objstore.ParseLocation("s3://test?" + test.options)
		must(t, err)
		if got := mayAskForRole(location, func(name string) string { return test.env[name] }); got != test.want {
			t.Errorf("%q with %v: %v", test.options, test.env, got)
		}
	}
}

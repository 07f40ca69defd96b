package s3

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kserver/engine/objstore"
)

// imitation is a server with one object. before, which has the peculiarities of a store, may answer a request itself.
type imitation struct {
	mu         sync.Mutex
	data       []byte // nil while there is no object
	generation int
	before     func(s *imitation, w http.ResponseWriter, r *http.Request) (answered bool)
}

func (s *imitation) etag() string { return fmt.Sprintf(`"%x"`, md5.Sum(s.data)) }

func (s *imitation) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.before(s, w, r) {
		return
	}
	switch match := r.Header.Get("If-Match"); {
	case r.Method != http.MethodPut && s.data == nil:
		fail(w, http.StatusNotFound, "NoSuchKey")
		return
	case r.Method == http.MethodDelete:
		s.data = nil
		w.WriteHeader(http.StatusNoContent)
		return
	case r.Method != http.MethodPut:
		w.Header().Set("Content-Length", strconv.Itoa(len(s.data)))
	case match != "" && match != s.etag(), r.Header.Get("If-None-Match") == "*" && s.data != nil:
		fail(w, http.StatusPreconditionFailed, "PreconditionFailed")
		return
	default:
		s.data, s.generation = body, s.generation+1
	}
	w.Header().Set("ETag", s.etag())
	w.Header().Set("X-Goog-Generation", strconv.Itoa(s.generation))
	w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
	if r.Method == http.MethodGet {
		_, _ = w.Write(s.data)
	}
}

// imitate returns a store with further URL options, and checks that its conditional writes work.
func imitate(t *testing.T, options string, before func(*imitation, http.ResponseWriter, *http.Request) bool) *Store {
	t.Helper()
	server := httptest.NewServer(&imitation{before: before})
	t.Cleanup(server.Close)
	s := open(t, server.URL+options, "test/a prefix", testSecret)
	s.keyPause = time.Millisecond
	put := func(content string, only objstore.Condition, want error) string {
		t.Helper()
		version, err := s.Put(t.Context(), "k", strings.NewReader(content), int64(len(content)), only)
		if !errors.Is(err, want) {
			t.Fatalf("put %s: %v, want %v", content, err, want)
		}
		return version
	}
	first := put("first", objstore.Condition{Absent: true}, nil)
	put("again", objstore.Condition{Absent: true}, objstore.ErrConflict)
	put("guessed", objstore.Condition{Version: "77"}, objstore.ErrConflict)
	second := put("second", objstore.Condition{Version: first}, nil)
	put("stale", objstore.Condition{Version: first}, objstore.ErrConflict)
	if data, info, err := objstore.ReadAll(t.Context(), s, "k", 100); err != nil || string(data) != "second" || info.Version != second {
		t.Fatalf("read %q with version %q, %v; wrote version %q", data, info.Version, err, second)
	}
	put("third", objstore.Condition{Version: second}, nil)
	put("fourth", objstore.Condition{}, nil)
	return s
}

func TestStoreThatTakesOnlyBareETags(t *testing.T) {
	imitate(t, "", func(_ *imitation, _ http.ResponseWriter, r *http.Request) bool {
		if match := r.Header.Get("If-Match"); match != "" {
			r.Header.Set("If-Match", `"`+match+`"`)
		}
		return false
	})
}

func TestStoreThatIgnoresBareETags(t *testing.T) {
	imitate(t, "", func(_ *imitation, _ http.ResponseWriter, r *http.Request) bool {
		if !strings.HasPrefix(r.Header.Get("If-Match"), `"`) {
			r.Header.Del("If-Match")
		}
		return false
	})
}

func TestPolicyThatDemandsAKMSKey(t *testing.T) {
	const key = "arn:aws:kms:eu-west-1:111122223333:key/1234"
	imitate(t, "&encryption=aws:kms&kms-key="+key, func(_ *imitation, w http.ResponseWriter, r *http.Request) bool {
		const header = "x-amz-server-side-encryption"
		encrypted := r.Header.Get(header) == "aws:kms" && r.Header.Get(header+"-aws-kms-key-id") == key &&
			strings.Contains(r.Header.Get("Authorization"), header+"-aws-kms-key-id")
		if encrypted != (r.Method == http.MethodPut) {
			fail(w, http.StatusForbidden, "AccessDenied")
			return true
		}
		return false
	})
}

func TestStoreThatLimitsTheWritesToAKey(t *testing.T) {
	writes := 0
	imitate(t, "", func(_ *imitation, w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodPut {
			return false
		}
		if writes++; writes%5 != 0 {
			fail(w, http.StatusTooManyRequests, "TooManyRequests")
		}
		return writes%5 != 0
	})
}

var googleAuthorization = regexp.MustCompile(
	`^GOOG4-HMAC-SHA256 Credential=` + testKey + `/(\d{8})/auto/storage/goog4_request, SignedHeaders=(\S+), Signature=(\w+)$`)

// signedForGoogle checks a request as it has arrived, including that it has no header of Amazon's.
func signedForGoogle(r *http.Request) bool {
	parts := googleAuthorization.FindStringSubmatch(r.Header.Get("Authorization"))
	if parts == nil || !strings.Contains(parts[2], "x-goog-if-generation-match") || strings.Contains(fmt.Sprint(r.Header), "X-Amz-") {
		return false
	}
	r.Header.Set("Host", r.Host)
	canonical := r.Method + "\n" + r.RequestURI + "\n\n"
	for name := range strings.SplitSeq(parts[2], ";") {
		canonical += name + ":" + r.Header.Get(name) + "\n"
	}
	canonical += "\n" + parts[2] + "\n" + r.Header.Get("X-Goog-Content-Sha256")
	sign := func(key []byte, text string) []byte {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	key := sign(sign(sign(sign([]byte("GOOG4"+testSecret), parts[1]), "auto"), "storage"), "goog4_request")
	text := fmt.Sprintf("GOOG4-HMAC-SHA256\n%s\n%s/auto/storage/goog4_request\n%x",
		r.Header.Get("X-Goog-Date"), parts[1], sha256.Sum256([]byte(canonical)))
	return fmt.Sprintf("%x", sign(key, text)) == parts[3]
}

func TestStoreWithConditionsOnGenerations(t *testing.T) {
	s := imitate(t, "&dialect=google", func(s *imitation, w http.ResponseWriter, r *http.Request) bool {
		r.Header.Del("If-Match")
		r.Header.Del("If-None-Match")
		switch want := r.Header.Get("X-Goog-If-Generation-Match"); {
		case r.Method == http.MethodPost:
			fail(w, http.StatusNotImplemented, "NotImplemented")
		case want != "" && !signedForGoogle(r):
			fail(w, http.StatusForbidden, "SignatureDoesNotMatch")
		case want != "" && want != strconv.Itoa(s.generation):
			fail(w, http.StatusPreconditionFailed, "PreconditionFailed")
		default:
			return false
		}
		return true
	})
	must(t, s.Delete(t.Context(), "k", "k"))
	if _, _, err := s.Get(t.Context(), "k", 0, -1); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("after the deletion: %v", err)
	}
}

// This test sends nothing: with a region, the library computes a presigned URL by itself.
func TestAmazonHosts(t *testing.T) {
	withAddresses(t, "10.0.0.2", "2001:db8::2")
	const private = "bucket.vpce-1a2b-3c4d.s3.eu-west-1.vpce.amazonaws.com"
	for options, want := range map[string]string{
		"": "test.s3.eu-west-1.amazonaws.com",
		"&endpoint=https://s3.eu-west-1.amazonaws.com":           "s3.eu-west-1.amazonaws.com",
		"&endpoint=https://s3.dualstack.eu-west-1.amazonaws.com": "s3.dualstack.eu-west-1.amazonaws.com",
		"&endpoint=https://" + private:                           private,
	} {
		location, err := objstore.ParseLocation("s3://test?region=eu-west-1&credentials=static" + options)
		must(t, err)
		s, err := New(Config{Location: location, AccessKeyID: testKey, SecretAccessKey: testSecret})
		must(t, err)
		for _, client := range []string{"repeating", "once"} {
			core := s.client
			if client == "once" {
				core = s.once
			}
			if u, err := core.PresignedGetObject(t.Context(), "test", "k", time.Minute, nil); err != nil || u.Host != want {
				t.Errorf("%q, %s client: %v, %v, want the host %s", options, client, u, err, want)
			}
		}
	}
}

func withAddresses(t *testing.T, ips ...string) {
	t.Cleanup(func() { interfaceAddrs = net.InterfaceAddrs })
	interfaceAddrs = func() (addrs []net.Addr, _ error) {
		for _, ip := range ips {
			addrs = append(addrs, &net.IPNet{IP: net.ParseIP(ip)})
		}
		return addrs, nil
	}
}

// Release 0.3.0 always used the dual-stack names, so its settings worked without IPv4. This test sends nothing either.
func TestAmazonWithoutIPv4(t *testing.T) {
	for ips, want := range map[string]string{
		"127.0.0.1 ::1 2001:db8::2": "test.s3.dualstack.eu-west-1.amazonaws.com",
		"127.0.0.1 ::1 fe80::2":     "test.s3.eu-west-1.amazonaws.com",
	} {
		withAddresses(t, strings.Fields(ips)...)
		location, err := objstore.ParseLocation("s3://test?region=eu-west-1&credentials=static")
		must(t, err)
		s, err := New(Config{Location: location, AccessKeyID: testKey, SecretAccessKey: testSecret})
		must(t, err)
		if u, err := s.client.PresignedGetObject(t.Context(), "test", "k", time.Minute, nil); err != nil || u.Host != want {
			t.Errorf("%s: %v, %v, want the host %s", ips, u, err, want)
		}
	}
}

func TestOptionsOfDialects(t *testing.T) {
	if l, err := objstore.ParseLocation("s3://test?endpoint=https://storage.googleapis.com"); err != nil || !l.Google {
		t.Errorf("Google's endpoint: %+v, %v", l, err)
	}
	for _, options := range []string{
		"encryption=yes", "kms-key=k", "encryption=AES256&kms-key=k", "dialect=azure", "dialect=google",
		"endpoint=https://storage.googleapis.com&encryption=AES256",
	} {
		if _, err := objstore.ParseLocation("s3://test?" + options); err == nil {
			t.Errorf("%s is accepted", options)
		}
	}
}

package web

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// Pages of other sites can neither read from the server nor change anything through it.
func TestGuard(t *testing.T) {
	h := guard(Config{Hosts: []string{"kafka.example.org"}}, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for _, c := range []struct {
		method, host, site, origin string
		want                       int
	}{
		{"GET", "127.0.0.1:9080", "", "", 200},
		{"GET", "[::1]:9080", "", "", 200},
		{"GET", "localhost:9080", "", "", 200},
		{"GET", "Kafka.example.org", "", "", 200},
		{"GET", "evil.example.com:9080", "", "", http.StatusMisdirectedRequest},
		{"GET", "127.0.0.1.example.com", "", "", http.StatusMisdirectedRequest},
		{"GET", "", "", "", http.StatusMisdirectedRequest},
		{"POST", "127.0.0.1:9080", "same-origin", "", 200},
		{"POST", "127.0.0.1:9080", "cross-site", "", http.StatusForbidden},
		{"POST", "127.0.0.1:9080", "same-site", "", http.StatusForbidden},
		{"POST", "127.0.0.1:9080", "", "http://evil.example.com", http.StatusForbidden},
		{"POST", "127.0.0.1:9080", "", "http://127.0.0.1:9080", 200},
	} {
		r := httptest.NewRequest(c.method, "/", nil)
		r.Host = c.host
		r.Header.Set("Sec-Fetch-Site", c.site)
		r.Header.Set("Origin", c.origin)
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, r); w.Code != c.want {
			t.Errorf("%+v: status %d", c, w.Code)
		}
	}
}

// A redirect leads only to pages of this server. Browsers drop tabs and line breaks
// from an address, and read a backslash as a slash.
func TestLocalPath(t *testing.T) {
	for next, want := range map[string]string{
		"/topics?q=a%5Cb": "/topics?q=a%5Cb", "/topic?name=a&x=//b": "/topic?name=a&x=//b",
		"": "/", "topics": "/", "//host/": "/", "///host/": "/", "https://host/": "/", "https:/host": "/", "javascript:alert(1)": "/",
		"/\t/host/": "/", "/\n/host/": "/", "/\r/host/": "/", " //host/": "/", "/\\host/": "/%5Chost/", "/./\\host": "/./%5Chost",
		"/%2Fhost/\\": "/", "/%2fhost/a b": "/",
	} {
		if got := LocalPath(next); got != want {
			t.Errorf("next=%q leads to %q, want %q", next, got, want)
		}
	}
}

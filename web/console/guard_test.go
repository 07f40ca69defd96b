package console

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// TestGuard: pages of other sites neither read the console nor change anything by it.
func TestGuard(t *testing.T) {
	t.Parallel()
	h := guard([]string{"kafka.example.org"}, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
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

package schemas

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"kserver/security/certificates/certificatestest"
)

func TestEachConnectionHasTheCurrentCertificate(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		fmt.Fprintf(w, "[%q]", r.TLS.PeerCertificates[0].Subject.CommonName)
	}))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	ca, names := certificatestest.New(t, "ca"), []string{"first", "renewed"}
	urls, _ := ParseURLs(server.URL)
	c, err := New(Config{URLs: urls, Timeout: time.Minute, TLS: func(string) *tls.Config {
		pair := ca.Issue(t, names[0], nil)
		own, _ := tls.X509KeyPair([]byte(pair.Certificate), []byte(pair.Key))
		return &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{own}}
	}})
	if err != nil {
		t.Fatal(err)
	}
	for ; len(names) > 0; names = names[1:] {
		if got, err := c.Subjects(t.Context(), "", false); !slices.Equal(got, names[:1]) {
			t.Errorf("got %q, %v, want %s", got, err, names[0])
		}
	}
}

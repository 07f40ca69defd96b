package sasl

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"kserver/security/certificates"
	"kserver/security/certificates/certificatestest"
)

// TestProviderWithPrivateCA checks that the trust store in the JAAS config is used to fetch both
// tokens and keys.
func TestProviderWithPrivateCA(t *testing.T) {
	provider := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"access_token":"abc"}`)
	}))
	provider.Config.ErrorLog = log.New(io.Discard, "", 0)
	provider.StartTLS()
	defer provider.Close()
	for trusted, works := range map[string]bool{
		string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw})): true,
		certificatestest.New(t, "Another").Certificate:                                                 false,
	} {
		j := JAAS{OAuthBearer, map[string]string{
			"clientId": "node", "clientSecret": "s", "extension_cluster": "c1",
			"ssl.truststore.type": "PEM", "ssl.truststore.location": certificatestest.File(t, t.TempDir(), "ca.pem", trusted),
		}}
		c, err := NewClient(OAuthBearer, j, func(key string) string {
			return map[string]string{"sasl.oauthbearer.token.endpoint.url": provider.URL}[key]
		})
		if err != nil {
			t.Fatal(err)
		}
		if message, err := firstMessage(t, c); strings.Contains(message, "Bearer abc\x01cluster=c1") != works {
			t.Errorf("trusted %t: the client sends %q: %v", works, message, err)
		}
		secured, _ := j.ProviderTLS() // NewClient has checked it
		keys := Keys{cfg: KeysConfig{URL: provider.URL, TLS: secured}}
		if _, err := keys.read(t.Context()); strings.Contains(err.Error(), "unknown authority") == works {
			t.Errorf("trusted %t: reading keys: %v", works, err)
		}
	}
}

// The provider accepts the connection, and never completes the TLS handshake.
func TestAbandonedRequestLeavesNoSocket(t *testing.T) {
	for name, cfg := range map[string]*certificates.Config{"the system's CAs": nil, "a private CA": {}} {
		t.Run(name, func(t *testing.T) {
			provider, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer provider.Close()
			ctx, abandon := context.WithCancel(t.Context())
			defer abandon()
			from := TokenSource{URL: "https://" + provider.Addr().String(), TLS: cfg}
			go func() { _, _, _ = from.requestToken(ctx) }()
			conn, err := provider.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err := conn.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
			abandon()
			if err := conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
				t.Fatal(err)
			}
			if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error("the client has kept its socket")
			}
		})
	}
}

func TestCheckLoginURL(t *testing.T) {
	for address, allowed := range map[string]bool{
		"https://login.example.com/realms/a": true, "http://localhost:8080": true, "http://127.0.0.1": true, "http://[::1]:8080": true,
		"http://login.example.com": false, "http://localhost.example.com": false, "http://localhost@example.com": false,
		"login.example.com": false, "javascript://localhost/": false, "https:": false,
	} {
		if err := CheckLoginURL(address); (err == nil) != allowed {
			t.Errorf("%s: %v", address, err)
		}
	}
}

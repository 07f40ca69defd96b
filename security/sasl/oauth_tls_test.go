package sasl

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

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

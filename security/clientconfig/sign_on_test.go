package clientconfig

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

// The JAAS line of a profile names the provider's CA. The server is no provider, so the best result is its status 404.
func TestSignOnTrustsTheProvidersCA(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	dir := t.TempDir()
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	ca := certificatestest.File(t, dir, "ca.pem", string(certificate))
	profile := "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n" +
		clientIDKey + "=cli\n" + issuerKey + "=" + server.URL + "\n"
	trust := "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required " +
		`ssl.truststore.type="PEM" ssl.truststore.location="` + ca + `";`
	for text, want := range map[string]string{profile: "unknown authority", profile + trust: "404"} {
		c, err := LoadProfile(certificatestest.File(t, dir, "prod.properties", text), nil)
		if err != nil || len(c.Notices) > 0 {
			t.Fatal(c, err)
		}
		if err := c.SignOn.Login(t.Context(), nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

//go:build e2e

package main

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"kserver/cluster/configs"
	"kserver/internal/testkit/testport"
	"kserver/security/certificates/certificatestest"
)

func TestHealth(t *testing.T) {
	t.Parallel()
	broker := startBroker(t)
	free := testport.Address(t)
	startBroker(t, configs.FlagSetting("metrics.listeners", "http://"+free))
	secure := httptest.NewUnstartedServer(http.NotFoundHandler())
	secure.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12} // rejects during the handshake
	secure.StartTLS()
	defer secure.Close()
	tlsAddress, err := url.Parse(secure.URL)
	if err != nil {
		t.Fatal(err)
	}
	unready := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			http.Error(w, "[-]cluster failed: no controller has been found yet", http.StatusServiceUnavailable)
		}
	}))
	defer unready.Close()
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"--listeners PLAINTEXT://" + broker, exitOK, "ready\n"},
		{"--live --listeners PLAINTEXT://" + broker, exitOK, "live\n"},
		{"--process.roles controller --listeners CONTROLLER://" + broker, exitOK, "ready\n"},
		{"--metrics.listeners http://" + free, exitOK, "ready\n"},
		{"--listeners SSL://" + tlsAddress.Host + " --ssl.keystore.type PEM --ssl.keystore.location x", exitOK, "ready\n"},
		{"--metrics.listeners " + unready.URL, exitFailed, "not ready: " + unready.URL + "/readyz: 503 Service Unavailable\n[-]cluster failed: no controller has been found yet\n"},
		{"--live --metrics.listeners " + unready.URL, exitOK, "live\n"},
		{"--listeners PLAINTEXT://" + testport.Address(t), exitFailed, "connection refused"},
		{"--live --listeners PLAINTEXT://" + testport.Address(t), exitFailed, "not live: "},
		{"--listeners PLAINTEXT://" + strings.TrimPrefix(unready.URL, "http://"), exitFailed, "does not respond"},
		{"--listeners PLAINTEXT://:0", exitFailed, "set metrics.listeners"},
		{"--in-sync --metrics.listeners http://" + free, exitOK, "in sync\n"},
		{"--in-sync --listeners PLAINTEXT://" + broker, exitFailed, "not in sync: metrics.listeners is not set"},
		{"--in-sync --live", exitUsage, "not both"},
		{"--num.partitions 0", exitUsage, "num.partitions=0"},
	} {
		code, stdout, stderr := user{t, []string{"KSERVER_LOG_LEVEL=warn"}}.execute(append([]string{"health"}, strings.Fields(c.args)...)...)
		if code != c.code || !strings.Contains(stdout+stderr, c.want) {
			t.Errorf("%s: exit code %d, %s%s", c.args, code, stdout, stderr)
		}
	}
}

func TestHealthWithoutKeys(t *testing.T) {
	t.Parallel()
	address := startBroker(t, configs.FlagSetting("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
		configs.FlagSetting("sasl.enabled.mechanisms", "OAUTHBEARER"), configs.FlagSetting("sasl.oauthbearer.jwks.endpoint.url", "file:///none"),
		configs.FlagSetting("sasl.oauthbearer.expected.issuer", "us"))
	listener := "PLAINTEXT://" + address[strings.Index(address, "127."):]
	user{t, nil}.fails(exitFailed, "cannot check some logins", "health", "--listeners", listener)
}

// A damaged key store must not get a running node restarted.
func TestHealthOverTLS(t *testing.T) {
	t.Parallel()
	u, authority, dir := user{t, nil}, certificatestest.New(t, "Ours"), t.TempDir()
	pair := authority.Issue(t, "node", nil)
	text := "metrics.listeners=https://" + testport.Address(t) + "\nlistener.name.metrics.ssl.client.auth=required" +
		"\nssl.keystore.type=PEM\nssl.keystore.location=" + certificatestest.File(t, dir, "node.pem", pair.Key, pair.Certificate) +
		"\nssl.truststore.type=PEM\nssl.truststore.location=" + certificatestest.File(t, dir, "ca.pem", authority.Certificate)
	settings, err := configs.ParseProperties("p", text)
	if err != nil {
		t.Fatal(err)
	}
	startBroker(t, settings...)
	u.prints("ready\n", "health", "--config", u.file(text))
	certificatestest.File(t, dir, "node.pem", "damaged")
	u.prints("live\n", "health", "--live", "--config", u.file(text))
}

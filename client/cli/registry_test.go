package cli

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/security/certificates/certificatestest"
)

// TestRegistryLogin checks which credentials would go to which address. It connects to none.
func TestRegistryLogin(t *testing.T) {
	const sasl = "--sasl scram-sha-256 --user ann "
	const jaas = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n" +
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="bob" password="jaas";` + "\n"
	for _, c := range []struct{ flags, file, env, want string }{
		{"", "", "", "[http://127.0.0.1:8081] :"},
		{sasl, "", "", "[http://127.0.0.1:8081] ann:sasl"},
		{sasl + "-b k.test:1 --tls", "", "", "[https://k.test:8081] ann:sasl"},
		{sasl + "-b k.test:1", "", "", "[http://k.test:8081] :"},
		{sasl + "-b k.test:1 --registry https://r.test", "", "", "[https://r.test] :"},
		{sasl + "-b k.test:1 --registry https://k.test,https://r.test", "", "", "[https://k.test https://r.test] :"},
		{sasl + "-b k.test:1", "", EnvRegistry + "=localhost:1", "[http://localhost:1] :"},
		{sasl + "--registry r.test", "", EnvRegistryUser + "=eve", "[http://r.test] eve:env"},
		{"", jaas, "", "[http://127.0.0.1:8081] bob:jaas"},
		{"", jaas + "schema.registry.url=https://r.test", "", "[https://r.test] :"},
		{"", jaas + "schema.registry.url=https://r.test\nbasic.auth.credentials.source=SASL_INHERIT", "", "[https://r.test] bob:jaas"},
		{"", "schema.registry.url=https://r.test\nschema.registry.basic.auth.user.info=u:p:q", "", "[https://r.test] u:p:q"},
		{"--registry https://other.test", "schema.registry.url=https://r.test\nbasic.auth.user.info=u:p", "", "[https://other.test] :"},
		{"", "basic.auth.user.info=secret", "", "must be user:password"},
		{"", "bearer.auth.credentials.source=CUSTOM", "", "only STATIC_TOKEN"},
	} {
		cmd := &cobra.Command{}
		conn := newConnection(cmd, []string{EnvPassword + "=sasl", EnvRegistryPassword + "=env", c.env})
		conn.registryFlag(cmd)
		if c.file != "" {
			c.flags += " --command-config " + writeFile(t, "client.properties", c.file)
		}
		if err := cmd.ParseFlags(strings.Fields(c.flags)); err != nil {
			t.Fatal(err)
		}
		cfg, err := conn.registryConfig(true)
		got := fmt.Sprintf("%v %s:%s", cfg.URLs, cfg.User, cfg.Password)
		if err != nil {
			got = err.Error()
		}
		if got != c.want && (err == nil || !strings.Contains(got, c.want)) {
			t.Errorf("%s %q: %s, want %s", c.flags, c.file, got, c.want)
		}
		if cfg, _ := conn.registryConfig(false); cfg.Password == "sasl" && cfg.URLs[0].Scheme != "https" {
			t.Errorf("%s: the password is sent in plain text to a registry that nobody asked for", c.flags)
		}
	}
}

func TestRegistryTLS(t *testing.T) {
	authority := certificatestest.New(t, "CA")
	issued := authority.Issue(t, "registry", nil, "127.0.0.1")
	pair, err := tls.X509KeyPair([]byte(issued.Certificate), []byte(issued.Key))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "[]") }))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.StartTLS()
	defer server.Close()
	r, ca := &testRegistry{t: t, url: server.URL}, writeFile(t, "ca.pem", authority.Certificate)
	r.says(client.ExitUnreachable, "list", "unknown authority")
	r.run(0, "list --tls-ca "+ca)
	r.run(0, "list --command-config "+writeFile(t, "p", "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location="+ca))
	r.run(0, "list --command-config "+writeFile(t, "p", "schema.registry.ssl.truststore.type=PEM\nschema.registry.ssl.truststore.location="+ca))
}

func TestRegistryFailures(t *testing.T) {
	r, other := newTestRegistry(t), newTestRegistry(t)
	answer := func(status int, body string) {
		r.first(func(w http.ResponseWriter, _ *http.Request) bool {
			w.Header().Set("Location", other.url+"/subjects")
			http.Error(w, body, status)
			return true
		})
	}
	answer(http.StatusTemporaryRedirect, "")
	r.says(client.ExitFailed, "list", "307")
	answer(http.StatusUnauthorized, "")
	r.says(client.ExitFailed, "list", EnvRegistryUser)
	answer(http.StatusOK, "<html>")
	r.says(client.ExitFailed, "list", "does not answer like a schema registry")
	r.first(func(w http.ResponseWriter, _ *http.Request) bool {
		r.intercept.Store(nil)
		http.Error(w, "", http.StatusServiceUnavailable)
		return true
	})
	r.run(0, "list")
}

//go:build e2e

package main

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/cmd/kserver/internal/probe"
	"kserver/internal/testkit"
	"kserver/internal/testkit/testport"
	"kserver/security/certificates/certificatestest"
)

// elsewhere is the address of a client that the node must treat like one on another machine.
const elsewhere = "127.0.0.2"

var withACLs = []string{
	"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS;User:CN=admin",
}

// besidePrivate returns the settings of a broker with ACLs, the listener OUT for clients, and the open listener IN for the nodes.
func besidePrivate(t *testing.T, ca *certificatestest.Authority, out, in string, more ...string) []string {
	pair := ca.Issue(t, "node", nil, "127.0.0.1")
	return slices.Concat(withACLs, []string{
		"listeners", "IN://127.0.0.1:0,OUT://127.0.0.1:0", "listener.security.protocol.map", "CONTROLLER:PLAINTEXT,OUT:" + out + ",IN:" + in,
		"ssl.keystore.type", "PEM", "ssl.keystore.location", certificatestest.File(t, t.TempDir(), "node.pem", pair.Key, pair.Certificate),
		"ssl.truststore.type", "PEM", "ssl.truststore.location", certificatestest.File(t, t.TempDir(), "ca.pem", ca.Certificate),
		"schema.registry.listeners", "",
	}, more)
}

// askDoctor returns the output of kserver doctor for alternating keys and values.
func askDoctor(t *testing.T, settings ...string) string {
	args := []string{"doctor"}
	for _, s := range testkit.Pairs(configs.FlagSetting, settings) {
		args = append(args, "--override", s.Key+"="+s.Value)
	}
	_, stdout, stderr := execute(t, nil, args...)
	return stdout + stderr
}

// The console does not lend the nodes' open listener to browsers, also on a node with data.
func TestConsoleLendsNoPrivateListener(t *testing.T) {
	const line = "console.authentication.listeners=IN"
	ca, browser := certificatestest.New(t, "ca"), webClient(t, "127.0.0.1", nil)
	console := []string{"console.listeners", "http://127.0.0.1:0"}
	mutual := []string{"listener.name.out.ssl.client.auth", "required", "log.dirs", t.TempDir()}
	startSite(t, besidePrivate(t, ca, "SSL", "PLAINTEXT", mutual...)...).stop()
	for name, settings := range map[string][]string{
		"certificates":           besidePrivate(t, ca, "SSL", "PLAINTEXT", mutual...),
		"a private SSL listener": besidePrivate(t, ca, "SSL", "SSL", mutual...),
		"certificates and passwords": besidePrivate(t, ca, "SASL_SSL", "PLAINTEXT",
			append(mutual, "sasl.enabled.mechanisms", "SCRAM-SHA-512")...),
		"Kerberos": besidePrivate(t, ca, "SASL_SSL", "PLAINTEXT", "sasl.enabled.mechanisms", "GSSAPI",
			"listener.name.out.gssapi.sasl.jaas.config",
			`com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab="/k" principal="kafka/h@R";`),
	} {
		settings = append(settings, console...)
		if _, err := parseSettings(settings...); err == nil || !strings.Contains(err.Error(), line) {
			t.Errorf("%s: %v", name, err)
		}
		if out := askDoctor(t, settings...); !strings.Contains(out, line) {
			t.Errorf("%s: the doctor says:\n%s", name, out)
		}
	}

	s := startSite(t, besidePrivate(t, ca, "SASL_SSL", "PLAINTEXT", append(console,
		"sasl.enabled.mechanisms", "OAUTHBEARER", "listener.name.out.oauthbearer.sasl.jaas.config", unsignedTokens)...)...)
	s.ask(browser, http.StatusSeeOther, "GET", s.console+"/topics", "")
	s.ask(browser, http.StatusOK, "GET", s.console+"/topics", "", "Authorization", bearerAuth("eve", time.Now().Add(time.Hour)))

	s = startSite(t, besidePrivate(t, ca, "SSL", "PLAINTEXT", slices.Concat(mutual, console, strings.Split(line, "="))...)...)
	s.ask(browser, http.StatusOK, "GET", s.console+"/topics", "")
}

// scrape asks for the metrics, and returns the response. Only one with status 200 may have any.
func (s *site) scrape(client *http.Client, status int, authorization string) string {
	s.t.Helper()
	text, _ := s.ask(client, status, "GET", s.broker.Metrics()[0], "", "Authorization", authorization)
	if strings.Contains(text, "kserver_log_dir_online") != (status == http.StatusOK) {
		s.t.Errorf("status %d with %.200s", status, text)
	}
	return text
}

func TestMetricsNeedALogin(t *testing.T) {
	t.Parallel()
	settings := append([]string{"metrics.listeners", "http://127.0.0.1:0"}, withPasswords...)
	s, remote := startSite(t, settings...), webClient(t, elsewhere, nil)
	if text := s.scrape(remote, http.StatusUnauthorized, ""); !strings.Contains(text, "metrics.allow.anonymous=true") {
		t.Errorf("the refusal names no remedy: %.200s", text)
	}
	s.scrape(remote, http.StatusUnauthorized, basicAuth("ann", "wrong"))
	s.scrape(remote, http.StatusForbidden, basicAuth("ann", "a"))
	s.scrape(remote, http.StatusForbidden, bearerAuth("eve", time.Now().Add(time.Hour)))
	s.scrape(webClient(t, "127.0.0.1", nil), http.StatusOK, "")
	for _, path := range []string{"/livez", "/readyz"} {
		s.ask(remote, http.StatusOK, "GET", strings.TrimSuffix(s.broker.Metrics()[0], "/metrics")+path, "")
	}
	stop := strings.TrimSuffix(s.broker.Metrics()[0], "/metrics") + "/healthz/safe-to-stop"
	for authorization, hidden := range map[string]bool{"": true, basicAuth("ann", "a"): true, basicAuth("admin", "secret"): false} {
		text, _ := s.ask(remote, http.StatusOK, "GET", stop, "", "Authorization", authorization)
		if strings.Contains(text, "only 1 voter") == hidden {
			t.Errorf("%q: %s", authorization, text)
		}
	}
	acls := kadm.NewACLs().Allow("User:ann", "User:eve").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe)
	if done, err := s.admin().CreateACLs(t.Context(), acls); err != nil || done[0].Err != nil {
		t.Fatal(err, done)
	}
	s.scrape(remote, http.StatusOK, basicAuth("ann", "a"))
	s.scrape(remote, http.StatusOK, bearerAuth("eve", time.Now().Add(time.Hour)))
	s.audited(`"refusal","principal":"User:ann","address":"127.0.0.2","listener":"METRICS"`)

	startSite(t, "metrics.listeners", "http://127.0.0.1:0").scrape(remote, http.StatusOK, "")
	startSite(t, append(settings, "metrics.allow.anonymous", "true")...).scrape(remote, http.StatusOK, "")
}

func TestMetricsTakeCertificates(t *testing.T) {
	t.Parallel()
	ca := certificatestest.New(t, "ca")
	for _, own := range []string{"none", "requested"} {
		s := startSite(t, besidePrivate(t, ca, "SSL", "PLAINTEXT", "listener.name.out.ssl.client.auth", "required",
			"metrics.listeners", "https://127.0.0.1:0", "listener.name.metrics.ssl.client.auth", own,
			"ssl.principal.mapping.rules", `RULE:^(CN=[^,]+).*$/$1/`)...)
		s.scrape(webClient(t, elsewhere, ca), http.StatusUnauthorized, "")
		s.scrape(webClient(t, elsewhere, ca, ca.Issue(t, "app", nil)), http.StatusForbidden, "")
		s.scrape(webClient(t, elsewhere, ca, ca.Issue(t, "admin", nil)), http.StatusOK, "")
	}
}

// The listener of a dedicated controller is for nodes, so it opens no metrics on a cluster with ACLs.
func TestMetricsOfAnOpenController(t *testing.T) {
	t.Parallel()
	address := testport.Address(t)
	s := startSite(t, append([]string{
		"process.roles", "controller", "node.id", "1", "controller.quorum.voters", "1@" + address, "listeners", "CONTROLLER://" + address,
		"metrics.listeners", "http://127.0.0.1:0",
	}, withACLs...)...)
	s.scrape(webClient(t, elsewhere, nil), http.StatusUnauthorized, "")
}

func TestDoctorFindsRefusedScrapes(t *testing.T) {
	finding := func(settings ...string) string {
		lines := strings.Split(askDoctor(t, append(settings, "log.dirs", t.TempDir())...), "\n")
		i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, " scrapes ") })
		if i < 0 {
			return ""
		}
		return lines[i] + lines[i+1]
	}
	address := testport.Address(t)
	local, public := []string{"metrics.listeners", "http://" + address}, []string{"metrics.listeners", "http://" + address[len("127.0.0.1"):]}
	mutual := besidePrivate(t, certificatestest.New(t, "ca"), "SSL", "PLAINTEXT", "listener.name.out.ssl.client.auth", "required")
	for level, settings := range map[string][]string{"warning": withPasswords, "problem": mutual} {
		got := finding(slices.Concat(public, settings)...)
		if !strings.HasPrefix(got, level) || !strings.Contains(got, "metrics.allow.anonymous=true") {
			t.Errorf("want a %s, got %q", level, got)
		}
	}
	if got := finding(public...) + finding(slices.Concat(local, withPasswords)...); got != "" {
		t.Errorf("nothing is refused, but: %s", got)
	}
	for level, running := range map[string][]string{"warning": local, "ok": slices.Concat(local, withPasswords)} {
		s := startSite(t, running...)
		if got := finding(slices.Concat(public, withPasswords)...); !strings.HasPrefix(got, level) {
			t.Errorf("want %s, got %q", level, got)
		}
		s.stop()
	}
}

func TestHealthNamesRefusedScrapes(t *testing.T) {
	t.Parallel()
	settings := append([]string{"metrics.listeners", "http://" + testport.Address(t)}, withPasswords...)
	s, remote := startSite(t, settings...), webClient(t, elsewhere, nil)
	b, err := parseSettings(settings...)
	if err != nil {
		t.Fatal(err)
	}
	_, address, _ := strings.Cut(s.broker.Listening()[0], "://")
	admin := user{t, []string{cli.EnvBootstrap + "=" + address, cli.EnvUser + "=admin", cli.EnvPassword + "=secret"}}
	warned := func() bool {
		stdout, stderr := admin.run(exitOK, "cluster", "health", "--sasl", "plain")
		return strings.Contains(strings.Join(strings.Fields(stdout+stderr), " "), "refuses the scrapes of "+elsewhere)
	}
	for range 3 { // nothing is wrong: the doctor's probe, and a client that sends its password only when it is asked
		probe.RefusesAnonymous(t.Context(), b)
		s.scrape(remote, http.StatusUnauthorized, "")
		s.scrape(remote, http.StatusOK, basicAuth("admin", "secret"))
	}
	for range 3 {
		if probe.RefusesAnonymous(t.Context(), b); warned() {
			t.Fatal("health warns, although the scraper gets the metrics")
		}
		s.scrape(remote, http.StatusUnauthorized, "")
	}
	testkit.Slow.WaitFor(t, "the warning", warned)
	s.scrape(remote, http.StatusOK, basicAuth("admin", "secret"))
	testkit.Slow.WaitFor(t, "the end of the warning", func() bool { return !warned() })
}

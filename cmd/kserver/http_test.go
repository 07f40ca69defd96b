package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
	"kserver/security/certificates/certificatestest"
)

// site is a broker with its HTTP services.
type site struct {
	t                 *testing.T
	broker            *cluster.Broker
	registry, console string // base URLs
	auditFile         string
	stop              func()
}

// parseSettings parses alternating keys and values.
func parseSettings(settings ...string) (*configs.Broker, error) {
	return configs.ParseBroker(testkit.Pairs(configs.FlagSetting, settings)...)
}

func startSite(t *testing.T, settings ...string) *site {
	t.Helper()
	slowtest.SkipIfShort(t)
	s := &site{t: t, auditFile: filepath.Join(t.TempDir(), "audit.json")}
	b, err := parseSettings(append([]string{
		"listeners", "PLAINTEXT://127.0.0.1:0", "log.dirs", t.TempDir(), "log.flush.interval.messages", "1000", "audit.log", s.auditFile,
		"schema.registry.listeners", "http://127.0.0.1:0", "connection.failed.authentication.delay.ms", "0",
	}, settings...)...)
	if err != nil {
		t.Fatal(err)
	}
	services, err := openHTTP(b)
	if err != nil {
		t.Fatal(err)
	}
	logger := slog.New(slog.DiscardHandler)
	if s.broker, err = cluster.New(cluster.Config{Broker: b, Logger: logger}); err != nil {
		t.Fatal(err)
	}
	s.stop = sync.OnceFunc(func() {
		if err := (withHTTP{s.broker, services}).Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(s.stop)
	if err := s.broker.Start(); err != nil {
		t.Fatal(err)
	}
	services.serve(b, s.broker, logger)
	for _, f := range facts(b, s.broker, services, nil) {
		switch f.name {
		case "registry":
			s.registry = f.value
		case "console":
			s.console = f.value
		}
	}
	return s
}

// ask sends a request, whose response must have this status. headers are alternating names and values.
func (s *site) ask(client *http.Client, status int, method, address, body string, headers ...string) (string, *http.Response) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, address, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	r.Close = true
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	if host := r.Header.Get("Host"); host != "" {
		r.Host = host
	}
	resp, err := client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status {
		s.t.Errorf("%s %s %q: status %d, want %d: %s (%v)", method, address, headers, resp.StatusCode, status, text, err)
	}
	return string(text), resp
}

// register registers an Avro record with int fields.
func (s *site) register(client *http.Client, status int, authorization, subject string, fields ...string) {
	s.t.Helper()
	for i, name := range fields {
		fields[i] = fmt.Sprintf(`{"name":%q,"type":"int","default":0}`, name)
	}
	body := fmt.Sprintf(`{"schema":%q}`, `{"type":"record","name":"R","fields":[`+strings.Join(fields, ",")+`]}`)
	s.ask(client, status, "POST", s.registry+"/subjects/"+url.PathEscape(subject)+"/versions", body, "Authorization", authorization)
}

// audited stops the broker, and checks that each pattern matches a line of its audit log.
func (s *site) audited(patterns ...string) {
	s.t.Helper()
	s.stop()
	text, err := os.ReadFile(s.auditFile)
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).Match(text) {
			s.t.Errorf("no line matches %s (%v):\n%s", pattern, err, text)
		}
	}
}

// admin returns a client of the first listener, as the PLAIN user admin.
func (s *site) admin() *kadm.Client {
	_, address, _ := strings.Cut(s.broker.Listening()[0], "://")
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.SASL(plain.Auth{User: "admin", Pass: "secret"}.AsMechanism()))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(client.Close)
	return kadm.NewClient(client)
}

// webClient returns a client that follows no redirect. It connects from the address from, trusts ca
// if that is not nil, and presents the certificate own if there is one.
func webClient(t *testing.T, from string, ca *certificatestest.Authority, own ...certificatestest.Pair) *http.Client {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	if ca != nil {
		config.RootCAs.AppendCertsFromPEM([]byte(ca.Certificate))
	}
	for _, pair := range own {
		c, err := tls.X509KeyPair([]byte(pair.Certificate), []byte(pair.Key))
		if err != nil {
			t.Fatal(err)
		}
		config.Certificates = append(config.Certificates, c)
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	return &http.Client{
		Transport:     &http.Transport{TLSClientConfig: config, DialContext: dialer.DialContext},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

func basicAuth(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// bearerAuth returns an unsigned token.
func bearerAuth(user string, expires time.Time) string {
	encode := base64.RawURLEncoding.EncodeToString
	return "Bearer " + encode([]byte(`{"alg":"none"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":%q,"exp":%d}`, user, expires.Unix())) + "."
}

const (
	plainUsers     = `org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="secret" user_ann="a";`
	unsignedTokens = `org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="x";`
)

// withPasswords are the settings of a broker with ACLs, all kinds of users, and an open listener for
// a private network.
var withPasswords = []string{
	"listeners", "OUT://127.0.0.1:0,IN://127.0.0.1:0",
	"listener.security.protocol.map", "OUT:SASL_PLAINTEXT,IN:PLAINTEXT,CONTROLLER:PLAINTEXT",
	"sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,OAUTHBEARER", "listener.name.out.plain.sasl.jaas.config", plainUsers,
	"listener.name.out.oauthbearer.sasl.jaas.config", unsignedTokens,
	"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:admin;User:ANONYMOUS",
}

// setPassword sets the SCRAM password of a user.
func (s *site) setPassword(user, password string) {
	s.t.Helper()
	add := []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}}
	if done, err := s.admin().AlterUserSCRAMs(s.t.Context(), nil, add); err != nil || done.Error() != nil {
		s.t.Fatal(err, done.Error())
	}
}

// allowWrite lets a user write to a topic from one host.
func (s *site) allowWrite(user, host, topic string) {
	s.t.Helper()
	acls := kadm.NewACLs().Allow("User:" + user).AllowHosts(host).Topics(topic).
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite)
	if done, err := s.admin().CreateACLs(s.t.Context(), acls); err != nil || done[0].Err != nil {
		s.t.Fatal(err, done)
	}
}

func TestRegistryPortInUse(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	code, _, stderr := execute(t, nil, "--schema.registry.listeners", "http://"+taken.Addr().String())
	if code != exitFailed || !strings.Contains(stderr, "stop it, or choose another address with --schema.registry.listeners http://") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

// The console shows schemas with the user's permissions, and audits with the user's address.
func TestConsoleWithRegistry(t *testing.T) {
	t.Parallel()
	ca := certificatestest.New(t, "ca")
	pair := ca.Issue(t, "web", nil, "127.0.0.1")
	s := startSite(t, append([]string{
		"console.listeners", "https://127.0.0.1:0", "listener.name.console.ssl.keystore.type", "PEM",
		"listener.name.console.ssl.keystore.location", certificatestest.File(t, t.TempDir(), "web.pem", pair.Key, pair.Certificate),
	}, withPasswords...)...)
	client, admin := webClient(t, "127.0.0.2", ca), basicAuth("admin", "secret")
	s.register(client, http.StatusOK, admin, "orders-value", "id", "old")
	s.register(client, http.StatusOK, admin, "orders-value", "id", "fresh")
	s.register(client, http.StatusOK, admin, "orders-eu-value", "id")
	s.register(client, http.StatusOK, admin, ":.lab:<b>/é", "id")
	for _, field := range []string{"a", "b", "concealed"} {
		s.register(client, http.StatusOK, admin, ":.lab:orders-value", field)
	}
	s.setPassword("bob", "b")
	s.setPassword("admin", "secret")
	s.allowWrite("bob", "127.0.0.2", "orders")

	const form = "application/x-www-form-urlencoded"
	s.ask(client, http.StatusForbidden, "POST", s.console+"/login", "user=bob&password=x", "Content-Type", form)
	_, resp := s.ask(client, http.StatusSeeOther, "POST", s.console+"/login", "user=bob&password=b", "Content-Type", form)
	if len(resp.Cookies()) != 1 || !resp.Cookies()[0].Secure {
		t.Fatalf("cookies over HTTPS: %v", resp.Cookies())
	}
	bob := []string{"Cookie", resp.Cookies()[0].Name + "=" + resp.Cookies()[0].Value}
	asAdmin := []string{"Authorization", admin, "Content-Type", form}
	for _, c := range []struct {
		user         []string
		status       int
		path         string
		shows, hides string
	}{
		{bob, http.StatusOK, "/schemas", ">orders-value<", "orders-eu"},
		{bob, http.StatusOK, "/schema?subject=orders-value", `<ins>+       &#34;name&#34;: &#34;fresh&#34;,</ins>`, "<ins>+ {"},
		{bob, http.StatusOK, "/schema?subject=orders-value&version=1&compare=2", `<del>-       &#34;name&#34;: &#34;fresh`, "equal"},
		{bob, http.StatusOK, "/schema?subject=orders-value&version=1", "BACKWARD", "Changes from"},
		{bob, http.StatusNotFound, "/schema?subject=orders-value&version=3", "", "concealed"}, // only :.lab: has it
		{bob, http.StatusNotFound, "/schema?subject=orders-value&compare=3", "", "concealed"},
		{bob, http.StatusBadRequest, "/schema?subject=orders-value&compare=x", "A version is a number", "<pre"},
		{bob, http.StatusForbidden, "/schema?subject=orders-eu-value", "Describe on the topic orders-eu", "<pre"},
		{bob, http.StatusForbidden, "/users", "not authorized", "<table"},
		{asAdmin, http.StatusOK, "/schemas", ":.lab:&lt;b&gt;/é", "<b>"},
		{asAdmin, http.StatusOK, "/schemas?topic=orders", `href="/schemas?topic=orders" aria-current`, "orders-eu"},
		{asAdmin, http.StatusOK, "/schema?subject=" + url.QueryEscape(":.lab:<b>/é"), "&#34;id&#34;", "<b>"},
		{[]string{"Authorization", bearerAuth("eve", time.Now().Add(time.Hour))}, http.StatusOK, "/topics", "<span>eve</span>", "_schemas"},
		{[]string{"Authorization", basicAuth("for", "a proxy")}, http.StatusSeeOther, "/schemas", "/login", "orders"},
	} {
		page, _ := s.ask(client, c.status, "GET", s.console+c.path, "", c.user...)
		if !strings.Contains(page, c.shows) || strings.Contains(page, c.hides) {
			t.Errorf("%s must show %q and not %q:\n%s", c.path, c.shows, c.hides, page)
		}
	}
	const input = "topic=orders&config=retention.ms%3D1000000" // values of settings are not audited
	plan, _ := s.ask(client, http.StatusOK, "POST", s.console+"/topic/create", input, asAdmin...)
	digest := regexp.MustCompile(`name="plan" value="([^"]*)"`).FindStringSubmatch(plan)
	if digest == nil {
		t.Fatal(plan)
	}
	s.ask(client, http.StatusSeeOther, "POST", s.console+"/topic/create", input+"&step=do&plan="+digest[1], asAdmin...)
	s.audited(
		`"login","principal":"User:bob","address":"127.0.0.2","listener":"CONSOLE"`,
		`"login",.*"127.0.0.2","listener":"CONSOLE",.*"SASL_AUTHENTICATION_FAILED"`,
		`"refusal","principal":"User:bob","address":"127.0.0.2","listener":"CONSOLE","request":"/users","result":"CLUSTER_AUTH`,
		`"change","principal":"User:admin","address":"127.0.0.2",.*"request":"topic create","resource":"topic=orders","result":"NONE"`)
}

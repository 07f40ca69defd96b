//go:build e2e

package main

import (
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/cluster/configs"
	"kserver/security/certificates/certificatestest"
)

// list asks the registry for its subjects.
func (s *site) list(client *http.Client, status int, authorization string) string {
	s.t.Helper()
	text, _ := s.ask(client, status, "GET", s.registry+"/subjects", "", "Authorization", authorization)
	return text
}

func TestRegistryLogins(t *testing.T) {
	t.Parallel()
	s := startSite(t, withPasswords...)
	client, other := webClient(t, "127.0.0.2", nil), webClient(t, "127.0.0.3", nil)
	s.setPassword("bob", "first")
	for _, refused := range []string{
		"", "Basic", "Negotiate abc", basicAuth("ann", "b"), basicAuth("ann", ""), basicAuth("", "a"), basicAuth("nobody", "a"),
		basicAuth("bob", "a"), "Bearer x", bearerAuth("ann", time.Now().Add(-time.Second)),
	} {
		s.list(client, http.StatusUnauthorized, refused)
	}
	before := s.broker.Requests().Logins.Counts()
	for range 3 {
		for _, accepted := range []string{basicAuth("ann", "a"), basicAuth("bob", "first"), bearerAuth("eve", time.Unix(1<<32, 0))} {
			s.list(client, http.StatusOK, accepted)
		}
	}
	if now := s.broker.Requests().Logins.Counts(); now["new"] != before["new"]+3 || now["refused"] != 7 {
		t.Errorf("three users logged in, and seven logins failed: the counts went from %v to %v", before, now)
	}

	s.allowWrite("bob", "127.0.0.2", "orders")
	s.register(client, http.StatusOK, basicAuth("bob", "first"), "orders-value", "a")
	s.register(other, http.StatusForbidden, basicAuth("bob", "first"), "orders-value", "a")

	s.setPassword("bob", "second")
	s.list(client, http.StatusUnauthorized, basicAuth("bob", "first"))
	s.list(client, http.StatusOK, basicAuth("bob", "second"))
	if _, err := s.admin().AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "bob", Mechanism: kadm.ScramSha256}}, nil); err != nil {
		t.Fatal(err)
	}
	s.list(client, http.StatusUnauthorized, basicAuth("bob", "second"))
	s.audited(
		`"login","principal":"User:bob","address":"127.0.0.2","listener":"REGISTRY","mechanism":"SCRAM-SHA-256","result":"NONE"`,
		`"login",.*"127.0.0.2","listener":"REGISTRY","mechanism":"Basic","result":"SASL_AUTHENTICATION_FAILED"`,
		`"change","principal":"User:bob","address":"127.0.0.2",.*"resource":"orders-value","result":"NONE"`,
		`"refusal","principal":"User:bob","address":"127.0.0.3",.*"WRITE","resource":"TOPIC orders"`)
}

// The operator can name the listeners whose clients may use the registry.
func TestRegistryAuthenticationListeners(t *testing.T) {
	t.Parallel()
	client := webClient(t, "127.0.0.1", nil)
	s := startSite(t, append([]string{"schema.registry.authentication.listeners", "in,out"}, withPasswords...)...)
	s.list(client, http.StatusOK, "")
	s.list(client, http.StatusUnauthorized, basicAuth("ann", "wrong"))

	s = startSite(t, "listeners", "A://127.0.0.1:0,B://127.0.0.1:0", "schema.registry.authentication.listeners", "B",
		"listener.security.protocol.map", "A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"listener.name.a.sasl.enabled.mechanisms", "PLAIN", "listener.name.a.plain.sasl.jaas.config", plainUsers,
		"listener.name.b.sasl.enabled.mechanisms", "OAUTHBEARER", "listener.name.b.oauthbearer.sasl.jaas.config", unsignedTokens)
	s.list(client, http.StatusUnauthorized, basicAuth("admin", "secret"))
	s.list(client, http.StatusOK, bearerAuth("eve", time.Now().Add(time.Hour)))
}

// A certificate counts only as it would on a listener: by that listener's trust store and rules.
func TestRegistryClientCertificates(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	servers, services, people := certificatestest.New(t, "servers"), certificatestest.New(t, "services"), certificatestest.New(t, "people")
	keystore := func(name string, pair certificatestest.Pair) string {
		return certificatestest.File(t, dir, name, pair.Key, pair.Certificate)
	}
	s := startSite(t, "listeners", "PEOPLE://127.0.0.1:0,SERVICES://127.0.0.1:0", "schema.registry.listeners", "https://127.0.0.1:0",
		"listener.security.protocol.map", "PEOPLE:SASL_SSL,SERVICES:SSL,CONTROLLER:PLAINTEXT",
		"ssl.keystore.type", "PEM", "ssl.keystore.location", keystore("broker.pem", people.Issue(t, "broker", nil, "127.0.0.1")),
		"listener.name.registry.ssl.keystore.location", keystore("web.pem", servers.Issue(t, "web", nil, "127.0.0.1")),
		"ssl.client.auth", "required", "ssl.truststore.type", "PEM", "ssl.truststore.certificates", servers.Certificate,
		"listener.name.services.ssl.truststore.certificates", services.Certificate,
		"listener.name.services.ssl.principal.mapping.rules", "RULE:^CN=(app-[^,]+).*$/$1/",
		"listener.name.people.ssl.truststore.certificates", people.Certificate, "listener.name.people.ssl.client.auth", "required",
		"sasl.enabled.mechanisms", "PLAIN", "listener.name.people.plain.sasl.jaas.config", plainUsers)
	with := func(ca *certificatestest.Authority, name string) *http.Client {
		return webClient(t, "127.0.0.1", servers, ca.Issue(t, name, nil))
	}
	s.list(with(services, "app-1"), http.StatusOK, "")
	s.list(with(people, "ann"), http.StatusOK, basicAuth("ann", "a"))
	s.list(webClient(t, "127.0.0.1", servers), http.StatusUnauthorized, "")
	s.list(webClient(t, "127.0.0.1", servers), http.StatusUnauthorized, basicAuth("ann", "a"))
	s.list(with(services, "unmapped"), http.StatusUnauthorized, "")
	s.list(with(servers, "app-1"), http.StatusUnauthorized, "")
	s.list(with(people, "app-1"), http.StatusUnauthorized, "")
	s.list(with(services, "app-1"), http.StatusUnauthorized, basicAuth("ann", "a"))

	keystore("web.pem", services.Issue(t, "web", nil, "127.0.0.1"))
	s.broker.Certificates(configs.RegistryListener).Refresh()
	s.list(webClient(t, "127.0.0.1", services, services.Issue(t, "app-2", nil)), http.StatusOK, "")
	s.audited(`"principal":"User:app-1",.*"mechanism":"SSL","result":"NONE"`)
}

// With its own ssl.client.auth, the registry takes certificates that no Kafka listener takes.
func TestRegistryOwnClientCertificates(t *testing.T) {
	t.Parallel()
	ca := certificatestest.New(t, "ca")
	pair := ca.Issue(t, "web", nil, "127.0.0.1")
	settings := append([]string{
		"schema.registry.listeners", "https://127.0.0.1:0", "listener.name.registry.ssl.client.auth", "requested",
		"ssl.keystore.type", "PEM", "ssl.keystore.location", certificatestest.File(t, t.TempDir(), "web.pem", pair.Key, pair.Certificate),
	}, withPasswords...)
	if _, err := parseSettings(settings...); err == nil || !strings.Contains(err.Error(), "public CA") {
		t.Errorf("without a trust store: %v", err)
	}
	s := startSite(t, append(settings, "ssl.truststore.type", "PEM", "ssl.truststore.certificates", ca.Certificate)...)
	s.list(webClient(t, "127.0.0.1", ca, ca.Issue(t, "app", nil)), http.StatusOK, "")
	s.list(webClient(t, "127.0.0.1", ca), http.StatusOK, basicAuth("ann", "a"))
	s.list(webClient(t, "127.0.0.1", ca), http.StatusUnauthorized, "")

	// A dynamic setting replaces the registry's certificate.
	next := certificatestest.New(t, "next")
	pair = next.Issue(t, "web", nil, "127.0.0.1")
	file := certificatestest.File(t, t.TempDir(), "next.pem", pair.Key, pair.Certificate)
	change := []kadm.AlterConfig{{Name: "listener.name.registry.ssl.keystore.location", Value: &file}}
	done, err := s.admin().AlterBrokerConfigs(t.Context(), change, s.broker.Requests().Configs.NodeID)
	if err != nil || done[0].Err != nil {
		t.Fatal(err, done)
	}
	s.list(webClient(t, "127.0.0.1", next), http.StatusOK, basicAuth("ann", "a"))
}

// Clients may use any host name, but web pages cannot use an open registry.
func TestOpenRegistryAndBrowsers(t *testing.T) {
	t.Parallel()
	s := startSite(t, "console.hosts", "known.example")
	client := webClient(t, "127.0.0.1", nil)
	for _, c := range []struct {
		status  int
		method  string
		headers []string
	}{
		{http.StatusOK, "PUT", []string{"Host", "registry.kafka.svc:8081", "Authorization", basicAuth("for", "a proxy")}},
		{http.StatusOK, "GET", []string{"Host", "known.example", "User-Agent", "Mozilla/5.0"}},
		{http.StatusForbidden, "PUT", []string{"Origin", "http://page.example"}},
		{http.StatusMisdirectedRequest, "PUT", []string{"Host", "page.example", "Origin", "http://page.example"}},
		{http.StatusMisdirectedRequest, "GET", []string{"Host", "page.example", "User-Agent", "Mozilla/5.0"}},
	} {
		text, _ := s.ask(client, c.status, c.method, s.registry+"/config", `{"compatibility":"FULL"}`, c.headers...)
		var refusal struct {
			Code int `json:"error_code"`
		}
		if err := json.Unmarshal([]byte(text), &refusal); err != nil || c.status != http.StatusOK && refusal.Code != c.status {
			t.Errorf("%v: %s", c, text)
		}
	}
}

func TestConsoleSendsWithTheUsersSchemas(t *testing.T) {
	t.Parallel()
	client, admin := webClient(t, "127.0.0.1", nil), basicAuth("admin", "secret")
	start := func(settings ...string) *site {
		s := startSite(t, slices.Concat(settings, []string{"console.listeners", "http://127.0.0.1:0"}, withPasswords)...)
		if _, err := s.admin().CreateTopics(t.Context(), 1, 1, nil, "orders", "bills", "aliased"); err != nil {
			t.Fatal(err)
		}
		s.setPassword("ann", "a")
		for _, topic := range []string{"orders", "bills", "aliased"} {
			s.allowWrite("ann", "127.0.0.1", topic)
		}
		return s
	}
	send := func(s *site, status int, form, want string) {
		t.Helper()
		page, resp := s.ask(client, status, "POST", s.console+"/messages/send", "value={}&"+form,
			"Authorization", basicAuth("ann", "a"), "Content-Type", "application/x-www-form-urlencoded")
		if !strings.Contains(page+resp.Header.Get("Location"), want) || strings.Contains(page, "concealed") {
			t.Errorf("%s must show %q, and nothing concealed:\n%s", form, want, page)
		}
	}
	s := start()
	s.register(client, http.StatusOK, admin, "orders-value", "quantity")
	s.register(client, http.StatusOK, admin, "private", "concealed")
	s.register(client, http.StatusOK, admin, "orders-concealed", "id")
	s.ask(client, http.StatusOK, "PUT", s.registry+"/config/aliased-value", `{"alias":"private"}`, "Authorization", admin)
	s.ask(client, http.StatusOK, "POST", s.registry+"/subjects/bills-value/versions",
		`{"schema":"[\"R\"]","references":[{"name":"R","subject":"private","version":1}]}`, "Authorization", admin)
	send(s, http.StatusOK, "topic=orders&preview=1", "&#34;quantity&#34;: 0")
	send(s, http.StatusSeeOther, "topic=orders", "offset=0")
	for _, form := range []string{"topic=bills", "topic=aliased", "topic=orders&value-subject=private", "topic=orders&value-subject=none"} {
		send(s, http.StatusUnprocessableEntity, form+"&preview=1", "may not describe")
		send(s, http.StatusUnprocessableEntity, form, "may not describe")
	}

	s = start("schema.registry.listeners", "") // and the user may not read _schemas
	send(s, http.StatusUnprocessableEntity, "topic=orders", "cannot tell whether this topic has a schema")
	send(s, http.StatusSeeOther, "topic=orders&value-subject=", "offset=0")
}

func TestConsoleWithTokensOnly(t *testing.T) {
	t.Parallel()
	s := startSite(t, "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "console.listeners", "http://127.0.0.1:0",
		"sasl.enabled.mechanisms", "OAUTHBEARER", "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config", unsignedTokens)
	client := webClient(t, "127.0.0.1", nil)
	s.ask(client, http.StatusSeeOther, "GET", s.console+"/topics", "")
	s.ask(client, http.StatusUnauthorized, "GET", s.console+"/login", "")
	s.ask(client, http.StatusOK, "GET", s.console+"/topics", "", "Authorization", bearerAuth("eve", time.Now().Add(time.Hour)))
}

// The console connects from 127.0.0.1, but the ACLs of the browser's address hold as well.
func TestConsoleObeysHostACLs(t *testing.T) {
	t.Parallel()
	s := startSite(t, append([]string{"console.listeners", "http://127.0.0.1:0"}, withPasswords...)...)
	s.setPassword("bob", "b")
	if _, err := s.admin().CreateTopics(t.Context(), 1, 1, nil, "local", "denied", "open"); err != nil {
		t.Fatal(err)
	}
	s.allowWrite("bob", "127.0.0.1", "local")
	s.allowWrite("bob", "*", "denied")
	s.allowWrite("bob", "*", "open")
	deny := kadm.NewACLs().Deny("User:*").DenyHosts("127.0.0.2").Topics("denied").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)
	if done, err := s.admin().CreateACLs(t.Context(), deny); err != nil || done[0].Err != nil {
		t.Fatal(err, done)
	}
	for _, from := range []string{"127.0.0.1", "127.0.0.2"} { // the second must not get the cache of the first
		page, _ := s.ask(webClient(t, from, nil), http.StatusOK, "GET", s.console+"/topics", "", "Authorization", basicAuth("bob", "b"))
		for _, topic := range []string{"local", "denied", "open"} {
			if got, want := strings.Contains(page, ">"+topic+"<"), topic == "open" || from == "127.0.0.1"; got != want {
				t.Errorf("from %s, topic %s is listed: %t", from, topic, got)
			}
		}
	}
}

func TestConsolePreviewsALossAndACommandThatWorksWithTLS(t *testing.T) {
	t.Parallel()
	ca, dir := certificatestest.New(t, "ca"), t.TempDir()
	pair, trusted := ca.Issue(t, "node", nil, "127.0.0.1"), certificatestest.File(t, dir, "ca.pem", ca.Certificate)
	s := startSite(t, "console.listeners", "http://127.0.0.1:0", "listeners", "SSL://127.0.0.1:0",
		"ssl.keystore.type", "PEM", "ssl.keystore.location", certificatestest.File(t, dir, "node.pem", pair.Key, pair.Certificate),
		"ssl.truststore.type", "PEM", "ssl.truststore.location", trusted)
	u := user{t: t}
	u.run(exitOK, "produce", "orders", "-v", "a", "--tls-ca", trusted, "-b", strings.TrimPrefix(s.broker.Listening()[0], "SSL://"))
	page, _ := s.ask(http.DefaultClient, http.StatusOK, "POST", s.console+"/settings/set", "kind=topic&name=orders&key=retention.ms&value=0",
		"Content-Type", "application/x-www-form-urlencoded")
	line := regexp.MustCompile(`<code>kserver (.*)</code>`).FindStringSubmatch(page)
	if line == nil || !strings.Contains(page, "Topic orders loses 1 of its 1 records") {
		t.Fatal(page)
	}
	u.contains(exitOK, line[1], "1 setting changed")
}

//go:build e2e

package main

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/checks/waystest"
	"kserver/security/sso/ssotest"
)

// startSignOn starts a broker whose listener takes passwords and the tokens of a provider, and whose console has single sign-on.
func startSignOn(t *testing.T, p *ssotest.Provider) *site {
	return startSite(t, slices.Concat(p.Settings(), []string{
		"listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "PLAIN,OAUTHBEARER", configs.GroupsClaim, "groups",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config", plainUsers,
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users", "User:admin;Group:" + waystest.Administrators,
		"console.listeners", "http://127.0.0.1:0", "console.oidc.client.id", "console", "console.oidc.client.secret", p.State().Secret,
		"console.oidc.scope", "groups",
	})...)
}

const asAnn = "<span>ann</span>"

func TestConsoleSignOn(t *testing.T) {
	t.Parallel()
	p := ssotest.New(t)
	p.Change(func(s *ssotest.State) { s.Secret = "the-secret" })
	s := startSignOn(t, p)
	b := waystest.NewBrowser(t, s.console)
	b.Page(http.StatusOK, "GET", b.Begin("/groups").String(), "<h1>Groups</h1>")
	b.Page(http.StatusOK, "GET", "/topics", asAnn)
	b.Page(http.StatusOK, "POST", "/logout", "<h1>Log in</h1>")
	b.Page(http.StatusOK, "GET", "/topics", "single sign-on")
	if got := p.State().Logouts; got != 1 {
		t.Errorf("%d logouts at the provider", got)
	}

	const proxy = "https://kafka.example.com"
	atProvider, resp := b.Step(http.StatusSeeOther, "POST", "/login/provider", "",
		"Origin", proxy, "Sec-Fetch-Site", "same-origin")
	query := atProvider.Query()
	if query.Get("redirect_uri") != proxy+"/login/callback" || query.Get("scope") != "groups openid" || !resp.Cookies()[0].Secure {
		t.Errorf("behind a proxy, the login begins at %s, with %s", atProvider, resp.Cookies())
	}
	s.audited(`"login","principal":"User:ann","address":"127.0.0.1","listener":"CONSOLE".*OAUTHBEARER`)
}

func TestConsoleStartsWithoutItsProvider(t *testing.T) {
	t.Parallel()
	p := ssotest.New(t)
	p.Change(func(s *ssotest.State) { s.Down = true })
	s := startSignOn(t, p)
	b := waystest.NewBrowser(t, s.console)
	b.Page(http.StatusServiceUnavailable, "POST", "/login/provider", "The identity provider "+p.URL+" is not available")
	b.Step(http.StatusSeeOther, "POST", "/login", "user=ann&password=a")
	b.Page(http.StatusOK, "GET", "/topics", asAnn)
	p.Change(func(s *ssotest.State) { s.Down = false })
	b.Begin("")
}

func TestWaysInThroughSignOn(t *testing.T) {
	t.Parallel()
	p := ssotest.New(t)
	s := startSignOn(t, p)
	_, address, _ := strings.Cut(s.broker.Listening()[0], "://")
	waystest.TrySignOn(t, waystest.SignOnNode{Clients: address, Console: s.console, Provider: p})
	s.audited(`"login","principal":"User:ANONYMOUS".*"listener":"CONSOLE".*SASL_AUTHENTICATION_FAILED`,
		regexp.QuoteMeta(`"groups":["\"],\"groups\":[\"shop"],`))
}

func TestLoginCommand(t *testing.T) {
	t.Parallel()
	p := ssotest.New(t)
	s := startSignOn(t, p)
	s.allowWrite("ann", "*", "orders")
	if _, err := s.admin().CreateTopics(t.Context(), 1, 1, nil, "orders", "ledger"); err != nil {
		t.Fatal(err)
	}
	profile := "bootstrap.servers=" + s.broker.Listening()[0] + "\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n" +
		"schema.registry.url=" + s.registry + "\nsasl.oauthbearer.client.id=cli\nsasl.oauthbearer.issuer.url="
	home := writeProfile(t, "prod", profile+p.URL)
	u := user{t, []string{home, cli.EnvProfile + "=prod"}}
	const advice = "run kserver login --profile prod"
	for _, line := range []string{"topic list", "consume orders", "schema list", "login --print-token"} {
		u.contains(client.ExitFailed, line, advice)
	}

	if _, prompt := u.run(exitOK, "login"); !strings.Contains(prompt, p.URL+"/confirm") || strings.Contains(prompt, "\x1b") {
		t.Errorf("the prompt is %q", prompt)
	}
	if topics, _ := u.run(exitOK, "topic", "list"); !strings.Contains(topics, "orders") || strings.Contains(topics, "ledger") {
		t.Errorf("ann sees:\n%s", topics)
	}
	u.run(exitOK, "schema", "list")
	token, _ := u.run(exitOK, "login", "--print-token")
	s.ask(ssotest.Browser(), http.StatusOK, "GET", s.registry+"/subjects", "", "Authorization", "Bearer "+strings.TrimSpace(token))

	u.run(exitOK, "logout")
	u.contains(client.ExitFailed, "topic list", advice)
	if _, err := os.Stat(filepath.Join(strings.TrimPrefix(home, "HOME="), ".config/kserver/profiles/prod.token")); err == nil {
		t.Error("the token stays after a logout")
	}

	u.contains(exitUsage, "topic list --command-config "+u.file(profile+p.URL), "works only in a profile")
	user{t, nil}.contains(exitUsage, "login", "give --profile")
	user{t, []string{writeProfile(t, "a", "bootstrap.servers=a")}}.contains(exitUsage, "login --profile a", "names no identity provider")
	user{t, []string{writeProfile(t, "a", profile+"http://login.invalid")}}.contains(exitUsage, "login --profile a", "https://")
}

//go:build e2e

package main

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kserver/client"
	"kserver/client/cli"
	"kserver/security/sso/ssotest"
)

// signOnSite is a broker whose listener takes passwords and the tokens of a provider, and whose console has single sign-on.
type signOnSite struct {
	*site
	provider *ssotest.Provider
}

func startSignOn(t *testing.T, p *ssotest.Provider) signOnSite {
	return signOnSite{provider: p, site: startSite(t, slices.Concat(p.Settings(), []string{
		"listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "PLAIN,OAUTHBEARER",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config", plainUsers,
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:admin",
		"console.listeners", "http://127.0.0.1:0", "console.oidc.client.id", "console", "console.oidc.client.secret", p.State().Secret,
		"console.oidc.scope", "groups",
	})...)}
}

const (
	formType = "application/x-www-form-urlencoded"
	asAnn    = "<span>ann</span>"
	loggedIn = "Log out"
)

// page requests a page, whose final response must have this status and text.
func (s signOnSite) page(browser *http.Client, status int, method, address, text string) {
	s.t.Helper()
	if page, _ := s.ask(browser, status, method, address, ""); !strings.Contains(page, text) {
		s.t.Errorf("%s %s lacks %q:\n%s", method, address, text, page)
	}
}

// step sends one request, and returns where its response leads.
func (s signOnSite) step(browser *http.Client, status int, method, address, body string, headers ...string) (*url.URL, *http.Response) {
	s.t.Helper()
	once := *browser
	once.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	_, resp := s.ask(&once, status, method, address, body, append(headers, "Content-Type", formType)...)
	to, err := resp.Location()
	if err != nil {
		s.t.Fatal(err)
	}
	return to, resp
}

// begin logs in at the provider, and returns the callback that the browser has yet to open.
func (s signOnSite) begin(browser *http.Client, next string) *url.URL {
	s.t.Helper()
	atProvider, _ := s.step(browser, http.StatusSeeOther, "POST", s.console+"/login/provider", "next="+url.QueryEscape(next))
	callback, _ := s.step(browser, http.StatusFound, "GET", atProvider.String(), "")
	return callback
}

// refuses checks that a callback opens no session.
func (s signOnSite) refuses(browser *http.Client, callback *url.URL, reason string) {
	s.t.Helper()
	s.page(browser, http.StatusForbidden, "GET", callback.String(), reason)
	s.page(browser, http.StatusOK, "GET", s.console+"/topics", "<h1>Log in</h1>")
}

func with(u *url.URL, key, value string) *url.URL {
	changed, query := *u, u.Query()
	query.Set(key, value)
	changed.RawQuery = query.Encode()
	return &changed
}

func TestConsoleSignOn(t *testing.T) {
	t.Parallel()
	p, browser := ssotest.New(t), ssotest.Browser()
	p.Change(func(s *ssotest.State) { s.Secret = "the-secret" })
	s := startSignOn(t, p)
	s.page(browser, http.StatusOK, "GET", s.begin(browser, "/groups").String(), "<h1>Groups</h1>")
	s.page(browser, http.StatusOK, "GET", s.console+"/topics", asAnn)
	s.page(browser, http.StatusOK, "POST", s.console+"/logout", "<h1>Log in</h1>")
	s.page(browser, http.StatusOK, "GET", s.console+"/topics", "single sign-on")
	if got := p.State().Logouts; got != 1 {
		t.Errorf("%d logouts at the provider", got)
	}

	const proxy = "https://kafka.example.com"
	atProvider, resp := s.step(browser, http.StatusSeeOther, "POST", s.console+"/login/provider", "",
		"Origin", proxy, "Sec-Fetch-Site", "same-origin")
	query := atProvider.Query()
	if query.Get("redirect_uri") != proxy+"/login/callback" || query.Get("scope") != "groups openid" || !resp.Cookies()[0].Secure {
		t.Errorf("behind a proxy, the login begins at %s, with %s", atProvider, resp.Cookies())
	}
	s.audited(`"login","principal":"User:ann","address":"127.0.0.1","listener":"CONSOLE".*OAUTHBEARER`)
}

func TestConsoleStartsWithoutItsProvider(t *testing.T) {
	t.Parallel()
	p, browser := ssotest.New(t), ssotest.Browser()
	p.Change(func(s *ssotest.State) { s.Down = true })
	s := startSignOn(t, p)
	s.page(browser, http.StatusServiceUnavailable, "POST", s.console+"/login/provider", "The identity provider "+p.URL+" is not available")
	s.step(browser, http.StatusSeeOther, "POST", s.console+"/login", "user=ann&password=a")
	s.page(browser, http.StatusOK, "GET", s.console+"/topics", asAnn)
	p.Change(func(s *ssotest.State) { s.Down = false })
	s.begin(browser, "")
}

func TestWaysInThroughTheCallback(t *testing.T) {
	t.Parallel()
	const foreign, refusedCode = "began in another browser", "invalid_grant"
	s := startSignOn(t, ssotest.New(t))
	try := func(name string, do func(s signOnSite, browser *http.Client, callback *url.URL)) {
		t.Run(name, func(t *testing.T) {
			own, browser := *s.site, ssotest.Browser()
			own.t = t
			s := signOnSite{&own, s.provider}
			s.provider.Change(func(s *ssotest.State) { s.Access, s.ID = ssotest.Claims{}, ssotest.Claims{} })
			do(s, browser, s.begin(browser, ""))
		})
	}
	try("forged state", func(s signOnSite, browser *http.Client, callback *url.URL) {
		s.refuses(browser, with(callback, "state", "forged"), foreign)
		s.refuses(browser, with(callback, "state", ""), foreign)
		s.page(browser, http.StatusOK, "GET", callback.String(), loggedIn) // the real login goes on
	})
	try("forged code", func(s signOnSite, browser *http.Client, callback *url.URL) {
		s.refuses(browser, with(callback, "code", "forged"), refusedCode)
		s.refuses(browser, callback, foreign) // the attempt is used up
	})
	try("replay", func(s signOnSite, browser *http.Client, callback *url.URL) {
		copied := ssotest.Browser()
		copied.Jar.SetCookies(callback, browser.Jar.Cookies(callback))
		s.page(browser, http.StatusOK, "GET", callback.String(), loggedIn)
		s.page(browser, http.StatusForbidden, "GET", callback.String(), foreign)
		s.refuses(copied, callback, refusedCode)
	})
	try("another browser", func(s signOnSite, _ *http.Client, callback *url.URL) {
		other := ssotest.Browser()
		s.refuses(other, callback, foreign)
		own := s.begin(other, "")
		s.refuses(other, callback, foreign)
		s.refuses(other, with(own, "code", callback.Query().Get("code")), refusedCode)
	})
	try("login that another site begins", func(s signOnSite, browser *http.Client, _ *url.URL) {
		s.ask(browser, http.StatusForbidden, "POST", s.console+"/login/provider", "", "Origin", "https://other.example.com")
	})
	for _, claim := range []string{"iss", "aud", "nonce"} {
		try("ID token with another "+claim, func(s signOnSite, browser *http.Client, callback *url.URL) {
			s.provider.Change(func(s *ssotest.State) { s.ID[claim] = "https://other.example.com" })
			s.refuses(browser, callback, "ID token")
		})
	}
	for _, claim := range []string{"iss", "aud"} {
		try("access token with another "+claim, func(s signOnSite, browser *http.Client, callback *url.URL) {
			s.provider.Change(func(s *ssotest.State) { s.Access[claim] = "https://other.example.com" })
			s.refuses(browser, callback, "The broker refuses your token from "+s.provider.URL)
		})
	}
	try("redirect to another site", func(s signOnSite, browser *http.Client, _ *url.URL) {
		for _, next := range []string{"https://other.example.com/", "//other.example.com", `/\other.example.com`, "/\t/other.example.com"} {
			to, resp := s.step(browser, http.StatusSeeOther, "GET", s.begin(browser, next).String(), "")
			if refresh := resp.Header.Get("Refresh"); !strings.HasPrefix(to.String(), s.console+"/") || strings.Contains(refresh, `\`) {
				s.t.Errorf("%q leads to %q", next, refresh)
			}
		}
	})
	s.audited(`"login","principal":"User:ANONYMOUS".*"listener":"CONSOLE".*SASL_AUTHENTICATION_FAILED`)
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

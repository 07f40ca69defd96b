//go:build e2e

package console

import (
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"kserver/security/sso"
	"kserver/security/sso/ssotest"
	"kserver/web"
)

// signOn returns a browser in which ann has logged in through a provider. Only ann may see the topic orders.
func signOn(t *testing.T) (*ssotest.Provider, *browser) {
	p := ssotest.New(t)
	broker, _, _ := startBroker(t, append(p.Settings(),
		"listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "OAUTHBEARER",
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ann")...)
	_, address, _ := strings.Cut(broker.Listening()[0], "://")
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.SASL(oauth.Auth{Token: p.Token(nil)}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	b := browse(t, address, Config{
		Cluster: web.Cluster{Seeds: []string{address}, Mechanism: web.TokenMechanism},
		SignOn:  &sso.Config{Issuer: p.URL, ClientID: "console"},
	})
	b.client = ssotest.Browser()
	shows(t, b.post(http.StatusOK, signOnPath, url.Values{"next": {"/topics"}}), "orders")
	return p, b
}

// editToken changes the token of the browser's session.
func (b *browser) editToken(change func(*sso.Token)) {
	site, _ := url.Parse(b.console.URLs()[0])
	r := &http.Request{Header: http.Header{}}
	r.AddCookie(b.client.Jar.Cookies(site)[0])
	user, _ := b.console.handler.sessions.Find(r, false)
	change(user.Source.(*tokenSession).token.Load())
}

func makeDue(t *sso.Token) { t.RefreshAt = time.Time{} }
func expire(t *sso.Token)  { t.Expiry = time.Time{} }

// The permissions of a refreshed token apply at once, although the old connections and caches are still valid.
func TestRefreshedTokenDecides(t *testing.T) {
	p, b := signOn(t)
	p.Change(func(s *ssotest.State) { s.Access["sub"] = "bob" })
	b.editToken(expire)
	var pages sync.WaitGroup
	for range 8 {
		pages.Go(func() {
			if page := b.get(http.StatusOK, "/topics"); strings.Contains(page, "orders") || !strings.Contains(page, "<h1>Topics</h1>") {
				t.Errorf("with the new token:\n%s", page)
			}
		})
	}
	pages.Wait()
	if got := p.State().Refreshes; got != 1 {
		t.Errorf("%d refreshes, want 1", got)
	}
}

func TestSessionOutlastsAnOutage(t *testing.T) {
	p, b := signOn(t)
	p.Change(func(s *ssotest.State) { s.Down = true })
	b.editToken(makeDue)
	shows(t, b.get(http.StatusOK, "/topics"), "orders")
	b.editToken(expire)
	shows(t, b.get(http.StatusServiceUnavailable, "/topics"), "The identity provider "+p.URL)
	p.Change(func(s *ssotest.State) { s.Down = false })
	shows(t, b.get(http.StatusOK, "/topics"), "orders")

	p.Change(func(s *ssotest.State) { s.Hung = true })
	b.editToken(makeDue)
	shows(t, b.get(http.StatusOK, "/topics"), "orders")
}

func TestRefusedRefreshEndsTheSession(t *testing.T) {
	p, b := signOn(t)
	p.EndSessions()
	b.editToken(expire)
	shows(t, b.get(http.StatusForbidden, "/topics"), p.URL+" has ended the session", `value="/topics"`)
	shows(t, b.get(http.StatusOK, "/topics"), "<h1>Log in</h1>")
}

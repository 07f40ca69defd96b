package waystest

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"kserver/security/sso/ssotest"
)

// Administrators is the group that a SignOnNode must have in super.users.
const Administrators = "platform"

// SignOnNode is a single node without topics, which takes the tokens of Provider, with groups in the claim "groups".
type SignOnNode struct {
	Clients  string // host:port of a SASL_PLAINTEXT listener
	Console  string // base URL
	Provider *ssotest.Provider
}

// TrySignOn fails the test if single sign-on or groups let somebody in who must stay out.
func TrySignOn(t *testing.T, n SignOnNode) {
	n.tryCallbacks(t)
	n.tryForeignTokens(t)
	n.tryGroupNames(t)
}

// try runs a case with a browser that has logged in at the provider, but has yet to open the callback.
func (n SignOnNode) try(t *testing.T, name string, do func(t *testing.T, b *Browser, callback *url.URL)) {
	t.Run(name, func(t *testing.T) {
		defer n.Provider.Change(func(s *ssotest.State) { s.Access, s.ID = ssotest.Claims{}, ssotest.Claims{} })
		b := NewBrowser(t, n.Console)
		do(t, b, b.Begin(""))
	})
}

func with(u *url.URL, key, value string) *url.URL {
	changed, query := *u, u.Query()
	query.Set(key, value)
	changed.RawQuery = query.Encode()
	return &changed
}

const (
	loggedIn  = "Log out"
	otherSite = "https://other.example.com"
)

func (n SignOnNode) tryCallbacks(t *testing.T) {
	const foreign, refusedCode = "began in another browser", "invalid_grant"
	n.try(t, "forged state", func(_ *testing.T, b *Browser, callback *url.URL) {
		b.refused(with(callback, "state", "forged"), foreign)
		b.refused(with(callback, "state", ""), foreign)
		b.Page(http.StatusOK, "GET", callback.String(), loggedIn) // the real login goes on
	})
	n.try(t, "forged code", func(_ *testing.T, b *Browser, callback *url.URL) {
		b.refused(with(callback, "code", "forged"), refusedCode)
		b.refused(callback, foreign) // the attempt is used up
	})
	n.try(t, "replay", func(t *testing.T, b *Browser, callback *url.URL) {
		copied := NewBrowser(t, n.Console)
		copied.client.Jar.SetCookies(callback, b.client.Jar.Cookies(callback))
		b.Page(http.StatusOK, "GET", callback.String(), loggedIn)
		b.Page(http.StatusForbidden, "GET", callback.String(), foreign)
		copied.refused(callback, refusedCode)
	})
	n.try(t, "another browser", func(t *testing.T, _ *Browser, callback *url.URL) {
		other := NewBrowser(t, n.Console)
		other.refused(callback, foreign)
		own := other.Begin("")
		other.refused(callback, foreign)
		other.refused(with(own, "code", callback.Query().Get("code")), refusedCode)
	})
	n.try(t, "login that another site begins", func(_ *testing.T, b *Browser, _ *url.URL) {
		b.Step(http.StatusForbidden, "POST", "/login/provider", "", "Origin", otherSite)
	})
	n.try(t, "redirect to another site", func(t *testing.T, b *Browser, _ *url.URL) {
		for _, next := range []string{otherSite + "/", "//other.example.com", `/\other.example.com`, "/\t/other.example.com"} {
			to, resp := b.Step(http.StatusSeeOther, "GET", b.Begin(next).String(), "")
			if refresh := resp.Header.Get("Refresh"); !strings.HasPrefix(to.String(), n.Console+"/") || strings.Contains(refresh, `\`) {
				t.Errorf("%q leads to %q", next, refresh)
			}
		}
	})
}

func (n SignOnNode) tryForeignTokens(t *testing.T) {
	for _, claim := range []string{"iss", "aud", "nonce"} {
		n.try(t, "ID token with another "+claim, func(_ *testing.T, b *Browser, callback *url.URL) {
			n.Provider.Change(func(s *ssotest.State) { s.ID[claim] = otherSite })
			b.refused(callback, "ID token")
		})
	}
	for _, claim := range []string{"iss", "aud"} {
		n.try(t, "access token with another "+claim, func(t *testing.T, b *Browser, callback *url.URL) {
			n.Provider.Change(func(s *ssotest.State) { s.Access[claim] = otherSite })
			b.refused(callback, "The broker refuses your token from "+n.Provider.URL)
			if _, err := n.member(t, Administrators).ListTopics(t.Context()); err == nil {
				t.Error("the listener takes it")
			}
		})
	}
}

// member returns a client with a token for these groups.
func (n SignOnNode) member(t *testing.T, groups ...string) *kadm.Client {
	login := oauth.Auth{Token: n.Provider.Token(ssotest.Claims{"groups": groups})}
	c, err := kgo.NewClient(kgo.SeedBrokers(n.Clients), kgo.SASL(login.AsMechanism()), kgo.RequestRetries(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return kadm.NewClient(c)
}

// groupNames could be taken for another group, a user, a super user or markup. The first is the one that the others resemble.
var groupNames = []string{
	"shop", "shop,x", "x,shop", "shop:x", "Group:shop", "shop ", "SHOP", "/shop", "User:*", "x;Group:" + Administrators,
	`"],"groups":["shop`, "<script>alert(1)</script>",
}

// tryGroupNames gives each group a topic, and denies it another one that everybody else may see.
func (n SignOnNode) tryGroupNames(t *testing.T) {
	admin := n.member(t, Administrators)
	own := func(i int) string { return fmt.Sprintf("own-%02d", i) }
	denied := func(i int) string { return fmt.Sprintf("denied-%02d", i) }
	var open []string
	for i, name := range groupNames {
		_, err := admin.CreateTopics(t.Context(), 1, 1, nil, own(i), denied(i))
		for _, acls := range []*kadm.ACLBuilder{
			kadm.NewACLs().Topics(own(i)).Allow("Group:" + name), kadm.NewACLs().Topics(denied(i)).Allow("User:*").Deny("Group:" + name),
		} {
			if err == nil {
				_, err = admin.CreateACLs(t.Context(), acls.ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll))
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		open = append(open, denied(i))
	}
	for i, name := range groupNames {
		want := append(slices.Delete(slices.Clone(open), i, i+1), own(i))
		if topics, err := n.member(t, name).ListTopics(t.Context()); err != nil || !slices.Equal(topics.Names(), want) {
			t.Errorf("the group %q sees %q, want %q (%v)", name, topics.Names(), want, err)
		}
	}
	n.try(t, "group names in the console", func(t *testing.T, b *Browser, callback *url.URL) {
		n.Provider.Change(func(s *ssotest.State) { s.Access["groups"] = append([]string{Administrators}, groupNames...) })
		b.Page(http.StatusOK, "GET", callback.String(), loggedIn)
		markup := groupNames[len(groupNames)-1]
		if page := b.Page(http.StatusOK, "GET", "/rules", html.EscapeString(markup)); strings.Contains(page, markup) {
			t.Error("a group's name is markup in the list of ACLs")
		}
	})
}

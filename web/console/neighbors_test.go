//go:build e2e

package console

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"kserver/security/sso"
	"kserver/security/sso/ssotest"
	"kserver/web"
)

// Browsers send the cookies of a host to all of its ports, as does the cookie jar of these tests.

// Both brokers are node 1, each of its own cluster.
func TestConsolesOnOneHostKeepTheirSessions(t *testing.T) {
	first, second := openWithPasswords(t), openWithPasswords(t)
	second.client = first.client
	first.logIn("ann", "")
	second.logIn("bob", "")
	shows(t, first.get(http.StatusOK, "/topics"), "<span>ann</span>")
	shows(t, second.get(http.StatusOK, "/topics"), "<span>bob</span>")

	for range 2 { // the second logout has no session
		first.post(http.StatusOK, "/logout", nil)
		shows(t, first.get(http.StatusOK, "/topics"), loginHeading)
		shows(t, second.get(http.StatusOK, "/topics"), "<span>bob</span>")
	}
}

// behindProxy returns the URL of a proxy for the console. Like nginx, the proxy does not pass on the browser's Host header.
func (b *browser) behindProxy() string {
	target, _ := url.Parse(b.console.URLs()[0])
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		r.Out.Host = "127.0.0.1:9080"
	}})
	b.t.Cleanup(proxy.Close)
	return proxy.URL
}

// submitAt posts a form with the headers that a browser adds on a page of site.
func (b *browser) submitAt(site, path string, form url.Values) {
	b.t.Helper()
	b.read(http.StatusOK, path, func(string) (*http.Response, error) {
		r, _ := http.NewRequest(http.MethodPost, site+path, strings.NewReader(form.Encode()))
		r.Header = http.Header{
			"Content-Type": {"application/x-www-form-urlencoded"}, "Origin": {site}, "Sec-Fetch-Site": {"same-origin"},
		}
		return b.client.Do(r)
	})
}

func (b *browser) topicsAt(site string) string {
	b.t.Helper()
	return b.read(http.StatusOK, "/topics", func(string) (*http.Response, error) { return b.client.Get(site + "/topics") })
}

func TestConsolesBehindProxiesKeepTheirSessions(t *testing.T) {
	b := openWithPasswords(t)
	first, second := b.behindProxy(), openWithPasswords(t).behindProxy()
	b.submitAt(first, loginPath, passwordOf("ann"))
	b.submitAt(second, loginPath, passwordOf("bob"))
	shows(t, b.topicsAt(first), "<span>ann</span>")
	b.submitAt(first, "/logout", nil)
	shows(t, b.topicsAt(first), loginHeading)
	shows(t, b.topicsAt(second), "<span>bob</span>")
}

// A console that is reached on two ports gets the cookies of both logins.
func TestOneConsoleOnTwoPortsHasOneUser(t *testing.T) {
	b := openWithPasswords(t)
	first, second := b.behindProxy(), b.behindProxy()
	b.submitAt(first, loginPath, passwordOf("ann"))
	b.submitAt(second, loginPath, passwordOf("bob"))
	shows(t, b.topicsAt(second), "<span>bob</span>")
	b.submitAt(second, "/logout", nil)
	shows(t, b.topicsAt(second), loginHeading)
}

func TestRestartsLeaveOneCookie(t *testing.T) {
	b := openWithPasswords(t)
	for range 3 {
		b.restartConsole()
		b.logIn("ann", "")
	}
	site, _ := url.Parse(b.console.URLs()[0])
	if cookies := b.client.Jar.Cookies(site); len(cookies) != 1 {
		t.Errorf("the browser has the cookies %v", cookies)
	}
}

// The person begins to log in at both consoles, and then finishes both logins.
func TestConsolesOnOneHostSignOnAtOnce(t *testing.T) {
	p, first := signOn(t)
	second := browse(t, first.address, Config{
		Cluster: web.Cluster{Seeds: []string{first.address}, Mechanism: web.TokenMechanism},
		SignOn:  &sso.Config{Issuer: p.URL, ClientID: "console"},
	})
	first.client = ssotest.Browser()
	second.client = first.client
	untilCallback := *first.client
	untilCallback.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		if r.URL.Path == callbackPath {
			return http.ErrUseLastResponse
		}
		return nil
	}
	begin := func(b *browser) (callback string) {
		resp, err := untilCallback.PostForm(b.console.URLs()[0]+signOnPath, url.Values{"next": {"/topics"}})
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		return strings.TrimPrefix(resp.Header.Get("Location"), b.console.URLs()[0])
	}
	firstCallback, secondCallback := begin(first), begin(second)
	shows(t, first.get(http.StatusOK, firstCallback), "orders")
	shows(t, second.get(http.StatusOK, secondCallback), "orders")
	shows(t, first.get(http.StatusOK, "/topics"), "orders")
}

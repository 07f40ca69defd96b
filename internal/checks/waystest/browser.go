package waystest

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"kserver/security/sso/ssotest"
)

// Browser visits a console with single sign-on, and keeps its cookies.
type Browser struct {
	t       *testing.T
	console string // base URL
	client  *http.Client
}

// NewBrowser returns a browser without cookies.
func NewBrowser(t *testing.T, console string) *Browser {
	return &Browser{t, console, ssotest.Browser()}
}

// send returns the body and the response to a form, which must have this status. An address may be a path of the console. headers are
// alternating names and values.
func (b *Browser) send(client *http.Client, status int, method, address, form string, headers ...string) (string, *http.Response) {
	b.t.Helper()
	if strings.HasPrefix(address, "/") {
		address = b.console + address
	}
	r, err := http.NewRequestWithContext(b.t.Context(), method, address, strings.NewReader(form))
	if err != nil {
		b.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp, err := client.Do(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status {
		b.t.Errorf("%s %s: status %d, want %d: %s (%v)", method, address, resp.StatusCode, status, body, err)
	}
	return string(body), resp
}

// Page follows all redirects, and returns the last page, which must have this status and text.
func (b *Browser) Page(status int, method, address, text string) string {
	b.t.Helper()
	page, _ := b.send(b.client, status, method, address, "")
	if !strings.Contains(page, text) {
		b.t.Errorf("%s %s lacks %q:\n%s", method, address, text, page)
	}
	return page
}

// Step sends one request, and returns where its response leads, or nil.
func (b *Browser) Step(status int, method, address, form string, headers ...string) (*url.URL, *http.Response) {
	b.t.Helper()
	once := *b.client
	once.CheckRedirect = remote.CheckRedirect
	_, resp := b.send(&once, status, method, address, form, headers...)
	to, _ := resp.Location()
	return to, resp
}

// Begin logs in at the provider, and returns the callback that the browser has yet to open.
func (b *Browser) Begin(next string) *url.URL {
	b.t.Helper()
	atProvider, _ := b.Step(http.StatusSeeOther, "POST", "/login/provider", "next="+url.QueryEscape(next))
	callback, _ := b.Step(http.StatusFound, "GET", atProvider.String(), "")
	return callback
}

// refused checks that a callback opens no session.
func (b *Browser) refused(callback *url.URL, reason string) {
	b.t.Helper()
	b.Page(http.StatusForbidden, "GET", callback.String(), reason)
	b.Page(http.StatusOK, "GET", "/topics", "<h1>Log in</h1>")
}

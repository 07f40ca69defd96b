package main

import (
	"html"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kserver/security/certificates/certificatestest"
)

// A person logs in, confirms a form and logs out, with the headers and cookies of a browser.
func TestConsoleOverHTTPS(t *testing.T) {
	t.Parallel()
	ca := certificatestest.New(t, "ca")
	pair := ca.Issue(t, "web", nil, "127.0.0.1")
	s := startSite(t, slices.Concat(withPasswords, []string{
		"console.listeners", "https://127.0.0.1:0", "listener.name.console.ssl.keystore.type", "PEM",
		"listener.name.console.ssl.keystore.location", certificatestest.File(t, t.TempDir(), "web.pem", pair.Key, pair.Certificate),
	})...)
	s.setPassword("admin", "secret")
	browser := webClient(t, "127.0.0.1", ca)
	browser.Jar, _ = cookiejar.New(nil)
	submit := func(status int, origin, path, form string) (string, *http.Response) {
		t.Helper()
		return s.ask(browser, status, "POST", s.console+path, form, "Content-Type", "application/x-www-form-urlencoded", "Origin", origin)
	}
	created := func() bool {
		topics, err := s.admin().ListTopics(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return topics.Has("orders")
	}

	_, resp := submit(http.StatusSeeOther, s.console, "/login", "user=admin&password=secret")
	if c := resp.Cookies(); len(c) != 1 || !c[0].Secure || !c[0].HttpOnly || c[0].SameSite != http.SameSiteStrictMode {
		t.Fatalf("the login sets the cookies %v", c)
	}
	plan, _ := submit(http.StatusOK, s.console, "/topic/create", "topic=orders")
	confirmation := url.Values{"step": {"do"}}
	hiddenField := regexp.MustCompile(`<input type="hidden" name="([^"]*)" value="([^"]*)">`)
	for _, field := range hiddenField.FindAllStringSubmatch(plan, -1) {
		confirmation.Add(field[1], html.UnescapeString(field[2]))
	}
	submit(http.StatusForbidden, "https://127.0.0.1:1", "/topic/create", confirmation.Encode())
	if created() {
		t.Error("a page on another port has confirmed the form")
	}
	_, resp = submit(http.StatusSeeOther, s.console, "/topic/create", confirmation.Encode())
	page, _ := s.ask(browser, http.StatusOK, "GET", s.console+resp.Header.Get("Location"), "")
	if !created() || !strings.Contains(page, "Done") {
		t.Errorf("the confirmed form leads to:\n%s", page)
	}

	_, resp = submit(http.StatusSeeOther, s.console, "/logout", "")
	if left := browser.Jar.Cookies(resp.Request.URL); len(left) > 0 {
		t.Errorf("the logout leaves the cookies %v", left)
	}
	s.ask(browser, http.StatusSeeOther, "GET", s.console+"/topics", "")
}

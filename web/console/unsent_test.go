//go:build e2e

package console

import (
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/web"
)

const nothingChanged = "Nothing was changed or sent."

// nextOf returns the page to which a login form leads.
func nextOf(t *testing.T, login string) string {
	t.Helper()
	found := regexp.MustCompile(`name="next" value="([^"]*)"`).FindStringSubmatch(login)
	if found == nil {
		t.Fatalf("this is no login form:\n%s", login)
	}
	return html.UnescapeString(found[1])
}

func TestAFormAfterItsSessionHasEnded(t *testing.T) {
	b := openWithPasswords(t)
	b.produce(&kgo.Record{Topic: "orders"})
	for name, end := range map[string]func(){
		"logout":  func() { b.post(http.StatusOK, "/logout", nil) },
		"restart": b.restartConsole,
	} {
		b.logIn("ann", "")
		plan := b.get(http.StatusOK, "/topic/delete?topic=orders")
		end()
		login := b.confirm(http.StatusOK, "/topic/delete", plan, url.Values{"typed": {"orders"}})
		shows(t, login, "Your session had ended.", nothingChanged)
		shows(t, b.logIn("ann", nextOf(t, login)), "<h1>Delete topic orders?</h1>", "Your form was not submitted.")
		if topics, err := b.admin().ListTopics(t.Context()); err != nil || !topics.Has("orders") {
			t.Fatalf("after a %s, the topics are %v (%v)", name, topics.Names(), err)
		}
	}
}

// The way back has the fields that identify a form, and nothing that may be confidential.
func TestALoginLeadsBackToTheForm(t *testing.T) {
	b := openWithPasswords(t)
	const message = "/message?offset=0&partition=0&topic=orders"
	large := strings.Repeat("x", maxFormBytes/2)
	for _, c := range []struct{ path, form, want string }{
		{"/messages/send", "topic=orders&key=private&value=private&headers=a%3Dprivate", "/messages/send?topic=orders"},
		{"/messages/send?topic=orders&partition=0&offset=0", "topic=orders&value=corrected", "/messages/send?topic=orders"},
		{"/quota/set", "user=ann&value=1MB", "/quota/set?user=ann&value=1MB"},
		{"/messages/send", "topic=orders&value=" + large, "/messages/send?topic=orders"},
		{message, "to=retry", "/message?offset=0&partition=0&to=retry&topic=orders"},
		{"/user/add", "user=eve&secret=private&step=do&plan=1&once=2", "/user/add?user=eve"},
		{"/settings/set", "kind=broker&name=1&key=ssl.key.password&value=private", "/settings/set?key=ssl.key.password&kind=broker&name=1"},
		{"/topic/create", "topic=a%26b&partitions=3&replicas=&config=private", "/topic/create?partitions=3&topic=a%26b"},
		{"/rule/add", "operation=read&operation=write", "/rule/add?operation=read&operation=write"},
		{"/rule/add?host=10.0.0.1&deny=yes", "user=ann&host=", "/rule/add?user=ann"},
		{"/group/delete", "group=" + large, "/group/delete"},
	} {
		login := b.read(http.StatusOK, c.path, func(at string) (*http.Response, error) {
			return b.client.Post(at, "application/x-www-form-urlencoded", strings.NewReader(c.form))
		})
		next, _ := url.Parse(nextOf(t, login))
		query := next.Query()
		query.Del(unsentParameter)
		if got := strings.TrimSuffix(next.Path+"?"+query.Encode(), "?"); got != c.want {
			t.Errorf("%s with %.80s leads back to %.80q, want %q", c.path, c.form, got, c.want)
		}
	}
	lacks(t, b.get(http.StatusOK, "/topic/create"), nothingChanged)
}

func TestAFormAfterSingleSignOnHasEnded(t *testing.T) {
	p, b := signOn(t)
	p.EndSessions()
	b.editToken(expire)
	login := b.post(http.StatusForbidden, "/messages/send", url.Values{"topic": {"orders"}, "value": {"v"}})
	shows(t, login, p.URL+" has ended the session", nothingChanged)
	shows(t, b.post(http.StatusOK, signOnPath, url.Values{"next": {nextOf(t, login)}}), "<h1>Send a message to orders</h1>")
	shows(t, b.get(http.StatusOK, "/messages?topic=orders"), "No messages found.")
}

func TestAFormAfterThePasswordHasChanged(t *testing.T) {
	b := openWithPasswords(t)
	site, _ := url.Parse(b.console.URLs()[0])
	beginWithOldPassword := func() {
		w := httptest.NewRecorder()
		b.console.handler.sessions.Begin(w, site.String(), web.Credentials{User: "ann", Password: "old", Mechanism: "PLAIN"})
		b.client.Jar.SetCookies(site, w.Result().Cookies())
	}
	beginWithOldPassword()
	login := b.post(http.StatusOK, "/topic/create", url.Values{"topic": {"orders"}})
	shows(t, login, nothingChanged, `value="/topic/create?topic=orders&amp;unsent=1"`)

	beginWithOldPassword()
	shows(t, b.get(http.StatusOK, "/groups"), loginHeading, `value="/groups"`)
}

//go:build e2e

package console

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kserver/web"
)

const loginHeading = "<h1>Log in</h1>"

// openWithPasswords starts a broker whose console has the users ann and bob. Its first listener needs no login.
func openWithPasswords(t *testing.T) *browser {
	t.Helper()
	broker, _, _ := startBroker(t, "listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required user_ann="secret" user_bob="secret";`)
	to := web.Cluster{Seeds: []string{addressOf(broker, "SASL_PLAINTEXT")}, Mechanism: "PLAIN"}
	return browse(t, addressOf(broker, "PLAINTEXT"), Config{Cluster: to})
}

func passwordOf(user string) url.Values { return url.Values{"user": {user}, "password": {"secret"}} }

// logIn returns the page that follows the login of a user of openWithPasswords.
func (b *browser) logIn(user, next string) string {
	b.t.Helper()
	form := passwordOf(user)
	form.Set("next", next)
	return b.post(http.StatusOK, loginPath, form)
}

// restartConsole replaces the console by a new one at the same address.
func (b *browser) restartConsole() {
	b.t.Helper()
	old, addresses := b.console.handler, b.console.URLs()
	if err := b.console.Close(); err != nil {
		b.t.Fatal(err)
	}
	b.client.CloseIdleConnections()
	b.console = serveAt(b.t, addresses[0], Config{Cluster: old.cluster})
}

// Users log in with their Kafka password and get their own permissions.
func TestLogin(t *testing.T) {
	b := open(t, "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"security.inter.broker.protocol", "SASL_PLAINTEXT", "sasl.mechanism.inter.broker.protocol", "PLAIN", "sasl.enabled.mechanisms", "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="a" user_admin="a" user_ann="b";`,
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:admin")
	login := func(status int, user, password, next string) string {
		t.Helper()
		return b.post(status, "/login", url.Values{"user": {user}, "password": {password}, "next": {next}})
	}
	shows(t, b.get(http.StatusOK, "/topics?q=a"), "<h1>Log in</h1>", `value="/topics?q=a"`)
	shows(t, login(http.StatusForbidden, "ann", "wrong", ""), "Wrong user name or password")
	shows(t, login(http.StatusForbidden, "", "", ""), "Enter a user name")

	shows(t, login(http.StatusOK, "ann", "b", "/topics"), "<h1>Topics</h1>", "<span>ann</span>")
	shows(t, b.get(http.StatusForbidden, "/users"), "You are not authorized")
	const limited = "requires the Describe permission on the cluster"
	b.await("/", limited, "<dt>Brokers up</dt>", "Only this broker is shown. You are not authorized")
	shows(t, b.get(http.StatusOK, "/moves"), limited)
	shows(t, b.get(http.StatusOK, "/brokers"), limited, "127.0.0.1:")
	shows(t, b.get(http.StatusForbidden, "/health/stop?node=1"), limited)
	if page := b.get(http.StatusOK, "/health"); strings.Contains(page, "is healthy") || strings.Contains(page, "be stopped") {
		t.Errorf("an estimate is shown as the cluster's answer:\n%s", page)
	}
	shows(t, b.post(http.StatusOK, "/logout", nil), "<h1>Log in</h1>")
	shows(t, b.get(http.StatusOK, "/topics"), "<h1>Log in</h1>")

	shows(t, login(http.StatusOK, "admin", "a", "/\t/127.0.0.1/"), "<h1>Overview</h1>")
	shows(t, login(http.StatusOK, "admin", "a", "//evil.example.com/"), "<h1>Overview</h1>")
	shows(t, b.get(http.StatusOK, "/users"), "<h1>Users</h1>")
}

// A user who was removed cannot log in, and open sessions end, although the console still has an
// authenticated connection of that user.
func TestRemovedUserIsLoggedOut(t *testing.T) {
	b := open(t, "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "SCRAM-SHA-256,PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="a";`)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.SASL(plain.Auth{User: "admin", Pass: "a"}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	alter := func(remove []kadm.DeleteSCRAM, add []kadm.UpsertSCRAM) {
		t.Helper()
		if done, err := kadm.NewClient(client).AlterUserSCRAMs(t.Context(), remove, add); err != nil || done.Error() != nil {
			t.Fatal(err, done.Error())
		}
	}
	alter(nil, []kadm.UpsertSCRAM{{User: "ann", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "b"}})
	ann := url.Values{"user": {"ann"}, "password": {"b"}}
	shows(t, b.post(http.StatusOK, "/login", ann), "<span>ann</span>")
	shows(t, b.get(http.StatusOK, "/topics"), "<h1>Topics</h1>")

	alter([]kadm.DeleteSCRAM{{User: "ann", Mechanism: kadm.ScramSha256}}, nil)
	shows(t, b.post(http.StatusForbidden, "/login", ann), "Wrong user name or password")
	for end := time.Now().Add(20 * web.ReauthenticateInterval); !strings.Contains(b.get(http.StatusOK, "/topics"), "<h1>Log in</h1>"); {
		if time.Now().After(end) {
			t.Fatal("the session of the removed user goes on")
		}
		time.Sleep(web.ReauthenticateInterval / 10)
	}
}

package gate

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kserver/cluster/api/login"
	"kserver/cluster/configs"
	"kserver/internal/clock"
	"kserver/security/acl"
	"kserver/security/audit"
	"kserver/security/certificates"
	"kserver/security/certificates/certificatestest"
	"kserver/security/sasl"
	"kserver/web"
)

// A remembered token stops working when it expires, although the verifier allows for clock skew.
func TestTokenExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		oauth := configs.Mechanism{Name: sasl.OAuthBearer, OAuth: &configs.OAuth{OAuthConfig: sasl.OAuthConfig{ClockSkew: time.Minute}}}
		b := &configs.Broker{}
		b.Network.Security = map[string]configs.Security{"OUT": {SASL: &configs.SASL{Mechanisms: []configs.Mechanism{oauth}}}}
		logins, err := login.New(login.Config{Security: b.Network.Security})
		if err != nil {
			t.Fatal(err)
		}
		g := New(Config{
			Listeners: []string{"OUT"}, Broker: b, Logins: logins, Logger: slog.New(slog.DiscardHandler),
			Certificates: func(string) *certificates.Store { return nil },
		})
		encode := base64.RawURLEncoding.EncodeToString
		claims := fmt.Appendf(nil, `{"sub":"eve","exp":%d}`, time.Now().Unix()+10)
		r := httptest.NewRequest("GET", "/", nil)
		r.Header.Set("Authorization", "bearer "+encode([]byte(`{"alg":"none"}`))+"."+encode(claims)+".")
		for range 10 {
			if c, err := g.Login(t.Context(), r); err != nil || c.Principal != "User:eve" {
				t.Fatal(c, err)
			}
			time.Sleep(time.Second)
		}
		if c, err := g.Login(t.Context(), r); !errors.Is(err, web.ErrUnauthenticated) {
			t.Errorf("an expired token: %v, %v", c, err)
		}
	})
}

func TestOnlySuperUsersWhileACLsLoad(t *testing.T) {
	b := &configs.Broker{Authorizer: &acl.Authorizer{Open: true, SuperUsers: []acl.Principal{{Type: "User", Name: "CN=a:b"}}}}
	g := New(Config{Broker: b, ACLs: func(int16) *acl.Set { return nil }})
	for principal, want := range map[string]bool{"User:CN=a:b": true, "User:ann": false} {
		if got := g.Allowed(web.Caller{Principal: principal}, acl.Describe, acl.Topic, "orders"); got != want {
			t.Errorf("%s is allowed: %t", principal, got)
		}
	}
}

func TestLoginsAreRecheckedAndBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, trusted := newLogins(), true
		key := l.key(proof{Credentials: web.Credentials{User: "ab", Password: "c"}})
		if key == l.key(proof{Credentials: web.Credentials{User: "a", Password: "bc"}}) {
			t.Error("different credentials have the same key")
		}
		l.add(key, &identity{created: time.Now(), recheck: func() bool { return trusted }})
		time.Sleep(recheckInterval)
		if l.find(key) == nil {
			t.Error("a valid login is forgotten")
		}
		trusted = false
		if time.Sleep(recheckInterval); l.find(key) != nil {
			t.Error("a login outlives its CA")
		}
		for i := range maxLogins + 10 {
			l.add(loginKey{byte(i), byte(i >> 8)}, &identity{})
		}
		if len(l.known) != maxLogins {
			t.Errorf("%d logins are remembered", len(l.known))
		}
	})
}

// An address that guesses passwords is slowed down, and others are not.
func TestThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 100 * time.Millisecond
		th := newThrottle(delay)
		guesser := netip.MustParseAddr("192.0.2.1")
		var checked, busy atomic.Int64
		var guesses sync.WaitGroup
		for range 200 {
			guesses.Go(func() {
				err := th.do(t.Context(), guesser, func() error {
					checked.Add(1)
					return web.ErrUnauthenticated
				})
				if errors.Is(err, web.ErrBusy) {
					busy.Add(1)
				}
			})
		}
		synctest.Wait()
		other, start := guesser, time.Now()
		for th.queue(other) == th.queue(guesser) {
			other = other.Next()
		}
		if err := th.do(t.Context(), other, func() error { return nil }); err != nil || time.Since(start) > 0 {
			t.Errorf("another address waited %v: %v", time.Since(start), err)
		}
		guesses.Wait()
		if checked.Load() > int64(maxWait/delay)+1 || checked.Load()+busy.Load() != 200 {
			t.Errorf("%d guesses were checked, and %d turned away", checked.Load(), busy.Load())
		}
	})
}

// A remembered password is answered at once, so a guesser need not wait for the verdict on a wrong one.
func TestAbandonedLoginsAreAudited(t *testing.T) {
	var lines strings.Builder
	log := audit.New(clock.System, func(line []byte) { lines.Write(line) })
	g := New(Config{Name: "REGISTRY", Broker: &configs.Broker{}, Audit: log})
	guess := proof{Credentials: web.Credentials{User: "ann", Password: "guess"}, from: netip.MustParseAddr("192.0.2.1")}
	g.throttle.queue(guess.from) <- struct{}{} // an earlier guess
	ctx, hangUp := context.WithCancel(t.Context())
	hangUp()
	if _, err := g.login(ctx, guess); !errors.Is(err, web.ErrBusy) {
		t.Fatal(err)
	}
	if log.Close(); !strings.Contains(lines.String(), `"192.0.2.1","listener":"REGISTRY","mechanism":"Basic","result":"REQUEST_TIMED_OUT"`) {
		t.Errorf("audited: %q", lines.String())
	}
}

func TestURIsOfAChainAreLimited(t *testing.T) {
	authority := certificatestest.New(t, "Authority")
	own := authority.Issue(t, "broker", nil, "127.0.0.1")
	b, err := configs.ParseBroker(
		configs.FlagSetting("listeners", "SSL://127.0.0.1:0"), configs.FlagSetting("ssl.keystore.type", "PEM"),
		configs.FlagSetting("ssl.keystore.location", certificatestest.File(t, t.TempDir(), "broker.pem", own.Key, own.Certificate)))
	if err != nil {
		t.Fatal(err)
	}
	store, err := certificates.Open(b.Network.Security["SSL"].TLS.Certificates, certificates.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	b.Network.Security["MUTUAL"] = configs.Security{TLS: &configs.TLS{Certificates: &certificates.Config{ClientAuth: "required"}}}
	g := New(Config{Name: "SSL", Listeners: []string{"MUTUAL"}, Broker: b, Certificates: func(string) *certificates.Store { return store }})

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	uris := slices.Repeat([]*url.URL{{Scheme: "spiffe", Host: "a"}}, maxURIs)
	pair := authority.Issue(t, "client", func(c *x509.Certificate) { c.URIs = uris })
	handshake := func(copies int) error {
		chain, err := tls.X509KeyPair([]byte(strings.Repeat(pair.Certificate, copies)), []byte(pair.Key))
		if err != nil {
			t.Fatal(err)
		}
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		server, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		var connecting sync.WaitGroup
		defer connecting.Wait()
		// In TLS 1.3 the client has finished before the server reads its certificates.
		connecting.Go(func() {
			_ = tls.Client(client, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{chain}}).Handshake()
		})
		return tls.Server(server, g.TLS()).Handshake()
	}
	if one, two := handshake(1), handshake(2); one != nil || two == nil || !strings.Contains(two.Error(), "URI names") {
		t.Errorf("at the limit: %v; above it: %v", one, two)
	}
}

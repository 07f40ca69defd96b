//go:build e2e

package main

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/cookiejar"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/testkit"
)

// startWithPasswords starts a broker on which ann has the password "old" for both mechanisms, as Kafka's tools store it.
func startWithPasswords(t *testing.T) (admin user, address string) {
	address = startBroker(t, testkit.Pairs(configs.FlagSetting, []string{
		"listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512",
		"cluster.initial.scram.users",
		"SCRAM-SHA-256=[name=root,password=r],SCRAM-SHA-256=[name=ann,password=old],SCRAM-SHA-512=[name=ann,password=old]",
	})...)
	admin = user{t, nil}
	admin.environ = []string{cli.EnvFile + "=" + admin.file("bootstrap.servers="+address+`
security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-256
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="root" password="r";`)}
	return admin, address
}

func (u user) setPassword(name, password string, flags ...string) {
	u.t.Helper()
	u.run(exitOK, append([]string{"user", "add", name, "--password-file", u.file(password)}, flags...)...)
}

// session is a client that counts its connections.
type session struct {
	ask   func() error
	dials atomic.Int64
}

func newSession(t *testing.T, address string, login sasl.Mechanism) *session {
	s := &session{}
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.SASL(login), kgo.DisableClientMetrics(),
		kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
			s.dials.Add(1)
			return new(net.Dialer).DialContext(ctx, network, host)
		}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	s.ask = func() error {
		_, err := cl.SeedBrokers()[0].Request(t.Context(), kmsg.NewPtrMetadataRequest())
		return err
	}
	if err := s.ask(); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *session) awaitLockout(t *testing.T) {
	t.Helper()
	testkit.Slow.WaitFor(t, "the end of the old password", func() bool { return errors.Is(s.ask(), kerr.SaslAuthenticationFailed) })
}

// The chart's Job sets the passwords again at each upgrade.
func TestUserAddWithTheSamePassword(t *testing.T) {
	t.Parallel()
	admin, address := startWithPasswords(t)
	admin.setPassword("bob", "old")
	ann, bob := scram.Auth{User: "ann", Pass: "old"}, scram.Auth{User: "bob", Pass: "old"}
	kept := []*session{newSession(t, address, ann.AsSha256Mechanism()), newSession(t, address, ann.AsSha512Mechanism())}
	ended := newSession(t, address, bob.AsSha512Mechanism())
	admin.setPassword("ann", "old")
	admin.setPassword("ann", "old", "--mechanism", "scram-sha-512")
	admin.setPassword("bob", "new")
	ended.awaitLockout(t)
	for _, s := range kept {
		if err := s.ask(); err != nil || s.dials.Load() != 1 {
			t.Errorf("%d connections, %v", s.dials.Load(), err)
		}
	}
}

func TestNewPasswordEndsTheOldOneOfEveryMechanism(t *testing.T) {
	t.Parallel()
	admin, address := startWithPasswords(t)
	thief := newSession(t, address, scram.Auth{User: "ann", Pass: "old"}.AsSha256Mechanism())
	plan, _ := admin.run(exitOK, "user", "add", "ann", "--mechanism", "scram-sha-512", "--dry-run")
	if !strings.Contains(plan, "SCRAM-SHA-256") {
		t.Errorf("the plan lacks a mechanism:\n%s", plan)
	}
	admin.setPassword("ann", "new", "--mechanism", "scram-sha-512")
	thief.awaitLockout(t)
	newSession(t, address, scram.Auth{User: "ann", Pass: "new"}.AsSha256Mechanism())
}

// The node and the console know the password of an HTTP login, so not even another salt ends it.
func TestHTTPLoginsOutlastTheSamePassword(t *testing.T) {
	t.Parallel()
	s := startSite(t, slices.Concat(withPasswords, []string{
		"metrics.listeners", "http://127.0.0.1:0", "console.listeners", "http://127.0.0.1:0", "super.users", "User:admin;User:bob",
	})...)
	remote := webClient(t, elsewhere, nil)
	remote.Jar, _ = cookiejar.New(nil)
	s.setPassword("bob", "b")
	s.ask(remote, http.StatusSeeOther, "POST", s.console+"/login", "user=bob&password=b", "Content-Type", "application/x-www-form-urlencoded")
	served := func() {
		s.scrape(remote, http.StatusOK, basicAuth("bob", "b"))
		s.list(remote, http.StatusOK, basicAuth("bob", "b"))
		s.ask(remote, http.StatusOK, "GET", s.console+"/topics", "")
	}
	served()
	s.setPassword("bob", "b")
	served()
	testkit.Slow.WaitFor(t, "the end of the console's connection", func() bool {
		return regexp.MustCompile(`"removed_user"} [1-9]`).MatchString(s.scrape(remote, http.StatusOK, basicAuth("bob", "b")))
	})
	served()
}

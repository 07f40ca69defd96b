//go:build e2e

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/testkit/testport"
	"kserver/protocol"
)

const bobsLogin = "\x00bob\x00secret"

// loginSite is a source with a link that logs in.
type loginSite struct {
	*imitation
	target user
	file   string // of the link
}

// linkWithLogin mirrors one record as the user ann. The source refuses each login for which admits returns false.
func linkWithLogin(t *testing.T, admits func(login []byte) bool) *loginSite {
	secured := testport.Address(t)
	open := startBroker(t, configs.FlagSetting("listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://"+secured),
		configs.FlagSetting("sasl.enabled.mechanisms", "PLAIN"),
		configs.FlagSetting("listener.name.sasl_plaintext.plain.sasl.jaas.config", plainModule+` user_ann="secret" user_bob="secret";`))
	s := &loginSite{file: filepath.Join(t.TempDir(), "prod.properties")}
	s.imitation = imitateAt(t, open, secured, func(x exchange) {
		if req, ok := x.req.(*kmsg.SASLAuthenticateRequest); ok && !admits(req.SASLAuthBytes) {
			resp := x.resp.(*kmsg.SASLAuthenticateResponse)
			resp.ErrorCode, resp.ErrorMessage = int16(protocol.SASLAuthenticationFailed), new("Too many connects")
		}
	})
	s.real.run(exitOK, words("produce orders -v a")...)
	s.logInAs(t, "ann")
	s.target = user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, configs.FlagSetting(configs.LinkDirKey, filepath.Dir(s.file)))}}
	s.target.run(exitOK, words("link create prod --topics orders --source-config prod.properties")...)
	s.target.awaitMirrored(1)
	return s
}

func (s *loginSite) logInAs(t *testing.T, name string) {
	text := fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		"sasl.jaas.config=%s username=%q password=\"secret\";", s.leader, plainModule, name)
	if err := os.WriteFile(s.file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// awaitProgress changes a topic and a group at the source, and waits until the link has copied both.
func (s *loginSite) awaitProgress() {
	s.real.run(exitOK, words("produce orders -v b")...)
	s.real.run(exitOK, words("consume orders --group billing -n 1")...)
	s.target.awaitMirrored(2)
	s.target.awaitOutput("billing", words("group list")...)
}

// Small brokers of Amazon MSK admit fewer logins a second than a link has connections. This source refuses every other one.
// Only bob's logins count, because one of ann's may still be on its way from a connection that the source has closed.
func TestLinkKeepsItsConnectionsWhenALoginIsRefused(t *testing.T) {
	t.Parallel()
	var annIsGone atomic.Bool
	var logins atomic.Int32
	s := linkWithLogin(t, func(login []byte) bool {
		if string(login) != bobsLogin {
			return !annIsGone.Load()
		}
		return logins.Add(1)%2 == 1
	})
	annIsGone.Store(true)
	s.disconnect()
	s.logInAs(t, "bob")
	s.awaitProgress()
	tried := logins.Load()
	if open, admitted := s.open.Load(), (tried+1)/2; admitted == tried || open < admitted {
		t.Errorf("%d of %d logins were admitted, and %d connections are open", admitted, tried, open)
	}
}

func TestLinkReadsItsFileAgainWhenALoginIsRefused(t *testing.T) {
	t.Parallel()
	var annIsGone atomic.Bool
	s := linkWithLogin(t, func(login []byte) bool { return !annIsGone.Load() || string(login) == bobsLogin })
	s.logInAs(t, "bob")
	annIsGone.Store(true)
	s.disconnect()
	s.awaitProgress()
}

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/testkit/testport"
	"kserver/protocol"
)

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

// Small brokers of Amazon MSK admit fewer logins a second than a link has connections.
func TestLinkKeepsItsConnectionsWhenALoginIsRefused(t *testing.T) {
	t.Parallel()
	const loginPause = 500 * time.Millisecond
	var (
		mu                sync.Mutex
		last              time.Time
		limited           bool
		admitted, refused int32
	)
	s := linkWithLogin(t, func([]byte) bool {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case !limited:
		case time.Since(last) < loginPause:
			refused++
			return false
		default:
			last = time.Now()
			admitted++
		}
		return true
	})
	mu.Lock()
	limited = true
	s.disconnect()
	mu.Unlock()
	s.awaitProgress()
	mu.Lock()
	defer mu.Unlock()
	if open := s.open.Load(); refused == 0 || open < admitted {
		t.Errorf("%d logins were refused and %d admitted, and %d connections are open", refused, admitted, open)
	}
}

func TestLinkReadsItsFileAgainWhenALoginIsRefused(t *testing.T) {
	t.Parallel()
	var annIsGone atomic.Bool
	s := linkWithLogin(t, func(login []byte) bool { return !annIsGone.Load() || string(login) == "\x00bob\x00secret" })
	s.logInAs(t, "bob")
	annIsGone.Store(true)
	s.disconnect()
	s.awaitProgress()
}

//go:build e2e

package cluster

import (
	"crypto/ed25519"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/cluster/configs"
	"kserver/cluster/metrics"
	"kserver/protocol/operations"
	"kserver/security/certificates/certificatestest"
)

// alterPassword sets a user's password, or removes the user if it is "".
func alterPassword(t *testing.T, cl *kgo.Client, user, password string) error {
	t.Helper()
	var remove []kadm.DeleteSCRAM
	set := []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}}
	if password == "" {
		remove, set = []kadm.DeleteSCRAM{{User: user, Mechanism: kadm.ScramSha256}}, nil
	}
	results, err := kadm.NewClient(cl).AlterUserSCRAMs(testContext(t), remove, set)
	return errors.Join(err, results[user].Err)
}

// awaitProblem waits until the cluster's only problem has this text, or until it is healthy if the text is "".
func awaitProblem(t *testing.T, b *Broker, text string) (s *operations.Status) {
	t.Helper()
	waitFor(t, "the problem: "+text, func() bool {
		var err error
		s, err = b.readiness.status(testContext(t))
		return err == nil && len(s.Health.Problems) == min(1, len(text)) && strings.Contains(fmt.Sprint(s.Health.Problems), text)
	})
	return s
}

// Each of two dedicated controllers and a broker has its own user.
func TestHealthNoticesLockedOutNode(t *testing.T) {
	t.Parallel()
	layout, nodes := newLayout(t, "controller", "controller", "broker"), make([]*Broker, 3)
	users := "SCRAM-SHA-256=[name=n1,password=p],SCRAM-SHA-256=[name=n2,password=p],SCRAM-SHA-256=[name=n3,password=p]"
	var starting sync.WaitGroup
	for i := range nodes {
		starting.Go(func() {
			nodes[i], _ = startNode(t, i+1, layout.Settings(i+1, withID(i+1, []string{
				"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "controlled.shutdown.enable", "false",
				"sasl.enabled.mechanisms", "SCRAM-SHA-256", "cluster.initial.scram.users", users,
				"sasl.jaas.config", `org.apache.kafka.common.security.scram.ScramLoginModule required username="n%d" password="p";`,
			})...)...)
		})
	}
	starting.Wait()
	b, cl := nodes[2], client(t, nodes[2])
	awaitProblem(t, b, "")
	for id := 1; id <= 3; id++ {
		user := fmt.Sprint("n", id)
		if err := alterPassword(t, cl, user, ""); !errors.Is(err, kerr.PolicyViolation) {
			t.Fatalf("removing %s: %v", user, err)
		}
		for _, step := range [][2]string{{"other", fmt.Sprintf("node %d could not log in", id)}, {"p", ""}} {
			if err := alterPassword(t, cl, user, step[0]); err != nil {
				t.Fatal(err)
			}
			for _, n := range awaitProblem(t, b, step[1]).Nodes {
				if n.SafeToStop != (step[1] == "") {
					t.Errorf("%s has the password %q, and stopping node %d risks %q", user, step[0], n.ID, n.StopRisks)
				}
			}
		}
	}
}

// The three steps to a new CA end the connections of the old one's clients and nodes, and move no leader.
func TestChangeOfCA(t *testing.T) {
	t.Parallel()
	old, next, dir := certificatestest.New(t, "Old"), certificatestest.New(t, "Next"), t.TempDir()
	trust := certificatestest.File(t, dir, "trust", old.Certificate, next.Certificate)
	nodes := startNodes(t, 3, append(withTLS(t, old, 3), "ssl.truststore.location", trust)...)
	refresh := func() {
		for _, b := range nodes {
			b.Certificates("SSL").Refresh()
			b.Certificates("CONTROLLER").Refresh()
		}
	}
	for i, b := range nodes {
		pair := next.Issue(t, fmt.Sprint("broker", i+1), nil, "127.0.0.1")
		certificatestest.File(t, "", b.cfg.Broker.Network.Security["SSL"].TLS.Certificates.Keys.Location, pair.Key, pair.Certificate)
	}
	refresh()
	cl := client(t, nodes[0], certified(t, next, next.Issue(t, "client", nil)), kgo.DefaultProduceTopic("t"))
	createOnNodes(t, nodes, cl, "t", 3, 3, minInSync(3))
	connect := func(pair certificatestest.Pair) *rawConn {
		own, _ := tls.X509KeyPair([]byte(pair.Certificate), []byte(pair.Key))
		c := dialRaw(t, nodes[0])
		c.Conn = tls.Client(c.Conn, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{own}})
		c.wantServed()
		return c
	}
	stale, current := connect(old.Issue(t, "alice", nil)), connect(next.Issue(t, "alice", nil))
	certificatestest.File(t, dir, "trust", next.Certificate)
	if refresh(); !stale.ended() {
		t.Error("a client of the removed CA is served")
	}
	current.wantServed()
	if err := cl.ProduceSync(testContext(t), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	awaitProblem(t, nodes[0], "")
	for i, p := range nodes[0].topic(t, "t").Partitions {
		if p.LeaderEpoch > 0 || len(p.ISR) < 3 {
			t.Errorf("partition %d: %+v", i, p)
		}
	}
}

// Node 1 gets a certificate from a CA that node 2 does not trust yet. Only the follower connects to the other node.
func TestHealthNoticesSkippedStepOfNewCA(t *testing.T) {
	t.Parallel()
	t.Run("server", func(t *testing.T) { skipStepOfNewCA(t, 1, 2) })
	t.Run("client", func(t *testing.T) { skipStepOfNewCA(t, 2, 1) })
}

func skipStepOfNewCA(t *testing.T, leader, follower int32) {
	old, next, dir := certificatestest.New(t, "Old"), certificatestest.New(t, "Next"), t.TempDir()
	certificatestest.File(t, dir, "1", old.Certificate, next.Certificate)
	certificatestest.File(t, dir, "2", old.Certificate)
	nodes := startNodes(t, 2, append(withTLS(t, old, 2), "ssl.truststore.location", dir+"/%d",
		"listener.security.protocol.map", "SSL:SSL,CONTROLLER:PLAINTEXT")...)
	cl := client(t, nodes[0], certified(t, old, old.Issue(t, "client", nil)), kgo.DefaultProduceTopic("t"))
	assignTopic(t, cl, "t", leader, follower)
	if err := cl.ProduceSync(testContext(t), kgo.StringRecord("x")).FirstErr(); err != nil { // the follower is now connected
		t.Fatal(err)
	}
	pair, keys := next.Issue(t, "broker1", nil, "127.0.0.1"), nodes[0].cfg.Broker.Network.Security["SSL"].TLS.Certificates.Keys
	certificatestest.File(t, "", keys.Location, pair.Key, pair.Certificate)
	nodes[0].Certificates("SSL").Refresh()
	nodes[follower-1].security.RecheckPeers(t.Context())
	awaitProblem(t, nodes[0], fmt.Sprintf("node %d could not log in to other nodes again: the TLS handshake", follower))
	certificatestest.File(t, dir, "2", old.Certificate, next.Certificate)
	nodes[1].Certificates("SSL").Refresh()
	nodes[follower-1].security.RecheckPeers(t.Context())
	awaitProblem(t, nodes[0], "")
}

// authenticate sends a SASL message, after a handshake if a mechanism is given.
func (c *rawConn) authenticate(mechanism string, message []byte) {
	if mechanism != "" {
		c.send(1, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism})
		c.receive(1, kmsg.NewPtrSASLHandshakeResponse())
	}
	c.send(2, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: message})
}

func (c *rawConn) wantServed() {
	c.send(3, kmsg.NewPtrMetadataRequest())
	c.receive(3, kmsg.NewPtrMetadataResponse())
}

func logInRaw(t *testing.T, b *Broker, who scram.Auth) *rawConn {
	c, resp := dialRaw(t, b), kmsg.NewPtrSASLAuthenticateResponse()
	session, message, _ := who.AsSha256Mechanism().Authenticate(t.Context(), "")
	for _, mechanism := range []string{"SCRAM-SHA-256", ""} {
		c.authenticate(mechanism, message)
		c.receive(2, resp)
		_, message, _ = session.Challenge(resp.SASLAuthBytes)
	}
	c.wantServed()
	return c
}

func TestRemovedUserIsDisconnected(t *testing.T) {
	t.Parallel()
	b, _ := startNode(t, 1, withSASL("delegation.token.secret.key", "k")...)
	admin := client(t, b, adminLogin)
	logIn := func(who scram.Auth) *rawConn { return logInRaw(t, b, who) }
	token, err := kadm.NewClient(admin).CreateDelegationToken(testContext(t), kadm.CreateDelegationToken{})
	err = errors.Join(err, alterPassword(t, admin, "bob", "1"), alterPassword(t, admin, "eve", "1"), alterPassword(t, admin, "ann", "1"))
	if err != nil {
		t.Fatal(err)
	}
	ann := logIn(scram.Auth{User: "ann", Pass: "1"})
	bob, eve := logIn(scram.Auth{User: "bob", Pass: "1"}), logIn(scram.Auth{User: "eve", Pass: "1"})
	job := logIn(scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true})
	_, err = kadm.NewClient(admin).ExpireDelegationToken(testContext(t), token.HMAC, -time.Millisecond)
	err = errors.Join(err, alterPassword(t, admin, "bob", "2"), alterPassword(t, admin, "eve", ""), alterPassword(t, admin, "eve", "2"))
	again := logIn(scram.Auth{User: "bob", Pass: "2"})
	if err != nil || !bob.ended() || !eve.ended() || !job.ended() {
		t.Errorf("a connection is still open; %v", err)
	}
	again.wantServed()
	ann.wantServed()
	logIn(scram.Auth{User: "eve", Pass: "2"})
}

// The nodes' user is special only with the password in their settings.
func TestOtherPasswordOfTheNodesUser(t *testing.T) {
	t.Parallel()
	b, _ := startNode(t, 1, withSASL(scramLogin("node", "configured")...)...)
	admin := client(t, b, adminLogin)
	var sessions []*rawConn
	for _, password := range []string{"configured", "leaked"} {
		if err := alterPassword(t, admin, "node", password); err != nil {
			t.Fatal(err)
		}
		sessions = append(sessions, logInRaw(t, b, scram.Auth{User: "node", Pass: password}))
	}
	if err := alterPassword(t, admin, "node", "configured"); err != nil || !sessions[1].ended() {
		t.Errorf("the leaked password still works; %v", err)
	}
	sessions[0].wantServed()
}

func TestRevokedClientIsDisconnected(t *testing.T) {
	t.Parallel()
	authority, dir := certificatestest.New(t, "Ours"), t.TempDir()
	b, _ := startNode(t, 1, append(withID(1, withTLS(t, authority, 1)),
		"ssl.crl.location", certificatestest.File(t, dir, "crl", authority.Revoke(t)),
		"metrics.listeners", "https://127.0.0.1:0", "listener.name.metrics.ssl.client.auth", "required")...)
	connect := func(pair certificatestest.Pair) (c *rawConn, scrape func() error) {
		own, _ := tls.X509KeyPair([]byte(pair.Certificate), []byte(pair.Key))
		config := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{own}}
		c = dialRaw(t, b)
		c.Conn = tls.Client(c.Conn, config)
		c.wantServed()
		web := &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
		t.Cleanup(web.CloseIdleConnections)
		return c, func() error {
			resp, err := web.Head(b.Metrics()[0])
			if err == nil {
				err = resp.Body.Close()
			}
			return err
		}
	}
	stolen := authority.Issue(t, "alice", nil)
	thief, thiefScrapes := connect(stolen)
	alice, aliceScrapes := connect(authority.Issue(t, "alice", nil))
	if err := thiefScrapes(); err != nil {
		t.Fatal(err)
	}
	certificatestest.File(t, dir, "crl", authority.Revoke(t, stolen))
	b.Certificates("SSL").Refresh()
	b.Certificates(configs.MetricsListener).Refresh()
	if !thief.ended() || thiefScrapes() == nil {
		t.Error("a revoked client is served")
	}
	if alice.wantServed(); aliceScrapes() != nil {
		t.Error("the new certificate gets no metrics")
	}
}

// A broker without the provider's keys refuses no token, is not ready, and leads only what no other broker can.
func TestBrokerWithoutKeys(t *testing.T) {
	t.Parallel()
	encode, dir := base64.RawURLEncoding.EncodeToString, t.TempDir()
	public, private, _ := ed25519.GenerateKey(nil)
	keys := fmt.Sprintf(`{"keys":[{"kty":"OKP","crv":"Ed25519","x":%q}]}`, encode(public))
	token := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":"alice","exp":%d}`, time.Now().Unix()+3600))
	token += "." + encode(ed25519.Sign(private, []byte(token)))
	certificatestest.File(t, dir, "1", keys)
	nodes := startNodes(t, 2, "listeners", "SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0", "inter.broker.listener.name", "PLAINTEXT",
		"listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"sasl.enabled.mechanisms", "OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url", "file://"+dir+"/%d",
		"sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "100", "sasl.oauthbearer.allow.unverified.issuer", "true")
	b := nodes[1]
	logIn := func() *rawConn {
		c := dialRaw(t, b)
		c.authenticate("OAUTHBEARER", []byte("n,,\x01auth=Bearer "+token+"\x01\x01"))
		return c
	}
	ready := func() bool {
		return !slices.ContainsFunc(b.readiness.conditions(), func(c metrics.Condition) bool { return c.Problem != "" })
	}
	if !logIn().ended() || ready() {
		t.Errorf("the token got a response, or the broker is ready: %v", b.readiness.conditions())
	}
	awaitProblem(t, nodes[0], "node 2: listener SASL_PLAINTEXT cannot check logins with OAUTHBEARER")
	assignTopic(t, clientOf(t, b.listener(t, "PLAINTEXT").Addr()), "t", 2, 1)
	awaitMetadata(t, nodes)
	waitFor(t, "the other leader", func() bool { return b.topic(t, "t").Partitions[0].Leader == 1 })

	certificatestest.File(t, dir, "2", keys)
	waitFor(t, "readiness and leadership", func() bool { return ready() && b.topic(t, "t").Partitions[0].Leader == 2 })
	c := logIn()
	c.receive(2, kmsg.NewPtrSASLAuthenticateResponse())
	c.wantServed()
}

func TestCustomTokenValidator(t *testing.T) {
	t.Parallel()
	const key = saslListener + "oauthbearer.sasl.oauthbearer.jwt.validator.class"
	pairs := []string{
		"log.dirs", t.TempDir(), "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "OAUTHBEARER",
		"sasl.jaas.config", unsecuredTokens, key, "com.example.Strict",
	}
	var given []configs.Setting
	for pair := range slices.Chunk(pairs, 2) {
		given = append(given, configs.Setting{Key: pair[0], Value: pair[1], Layer: configs.FromEnvironment})
	}
	b, stop := startNode(t, 1, append(pairs, key, "org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator")...)
	awaitProblem(t, b, "")
	stop()
	if _, err := configs.ParseBroker(given...); !strings.Contains(fmt.Sprint(err), "would get in") {
		t.Errorf("a node with data: %v", err)
	}
}

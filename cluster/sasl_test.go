//go:build e2e

package cluster

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/internal/testkit"
)

const saslListener = "listener.name.sasl_plaintext."

// withSASL returns the settings of a broker that requires SASL. The users admin and alice have passwords.
func withSASL(more ...string) []string {
	return append([]string{
		"listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
		saslListener + "plain.sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="admin-secret" user_alice="a";`,
	}, more...)
}

var adminLogin = kgo.SASL(plain.Auth{User: "admin", Pass: "admin-secret"}.AsMechanism())

func TestClientsLogIn(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := startBroker(t, "epoll", dir, withSASL()...)
	admin := kadm.NewClient(client(t, b, adminLogin))
	changed, err := admin.AlterUserSCRAMs(testContext(t), nil, []kadm.UpsertSCRAM{{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "b"}})
	if err != nil || changed["bob"].Err != nil {
		t.Fatal(err, changed)
	}
	if _, err := admin.CreateTopic(testContext(t), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	stopBroker(t, b)
	b = startBroker(t, "io_uring", dir, withSASL()...)
	defer stopBroker(t, b)
	bob := scram.Auth{User: "bob", Pass: "b"}
	cl := client(t, b, kgo.SASL(bob.AsSha256Mechanism()), kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"))
	if err := cl.ProduceSync(testContext(t), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if got := cl.PollFetches(testContext(t)).Records(); len(got) != 1 || string(got[0].Value) != "x" {
		t.Errorf("read %v", got)
	}
	for _, wrong := range []kgo.Opt{
		kgo.SASL(bob.AsSha512Mechanism()), kgo.SASL(scram.Auth{User: "bob", Pass: "c"}.AsSha256Mechanism()),
		kgo.SASL(plain.Auth{User: "alice", Pass: "b"}.AsMechanism()),
	} {
		if err := client(t, b, wrong).Ping(testContext(t)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("a wrong password: %v", err)
		}
	}
}

// ended reports whether the broker has closed the connection.
func (c *rawConn) ended() bool {
	_, err := c.Read(make([]byte, 1))
	return errors.Is(err, io.EOF) || err != nil && strings.Contains(err.Error(), "reset")
}

func TestWhatIsServedBeforeALogin(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), withSASL("connection.failed.authentication.delay.ms", "1")...)
	defer stopBroker(t, b)
	handshake := func(c *rawConn, version int16, mechanism string) *kmsg.SASLHandshakeResponse {
		req := kmsg.NewPtrSASLHandshakeRequest()
		req.Version, req.Mechanism = version, mechanism
		resp := kmsg.NewPtrSASLHandshakeResponse()
		c.send(1, req)
		c.receive(1, resp)
		return resp
	}

	c := dialRaw(t, b)
	c.send(5, kmsg.NewPtrApiVersionsRequest())
	c.receive(5, kmsg.NewPtrApiVersionsResponse())
	c.send(6, kmsg.NewPtrMetadataRequest())
	if !c.ended() {
		t.Error("Metadata is answered before a login")
	}

	c = dialRaw(t, b)
	if resp := handshake(c, 1, "GSSAPI"); resp.ErrorCode != 33 || len(resp.SupportedMechanisms) != 3 || !c.ended() {
		t.Errorf("an unknown mechanism: %+v", resp)
	}

	c = dialRaw(t, b)
	if _, err := c.Write(binary.BigEndian.AppendUint32(nil, 65537)); err != nil || !c.ended() {
		t.Errorf("a long frame: %v", err)
	}

	c = dialRaw(t, b)
	handshake(c, 0, "PLAIN")
	if _, err := c.Write([]byte("\x00\x00\x00\x08\x00alice\x00b")); err != nil || !c.ended() {
		t.Errorf("a wrong password: %v", err)
	}

	// Clients that predate SaslAuthenticate send raw SASL tokens.
	c = dialRaw(t, b)
	if resp := handshake(c, 0, "PLAIN"); resp.ErrorCode != 0 {
		t.Fatalf("%+v", resp)
	}
	if _, err := c.Write([]byte("\x00\x00\x00\x08\x00alice\x00a")); err != nil {
		t.Fatal(err)
	}
	answer := make([]byte, 4)
	if _, err := io.ReadFull(c, answer); err != nil || binary.BigEndian.Uint32(answer) != 0 {
		t.Fatalf("%v, %v", answer, err)
	}
	long := kmsg.NewPtrMetadataRequest() // too large before authentication
	for range 70 {
		topic, name := kmsg.NewMetadataRequestTopic(), strings.Repeat("x", 1000)
		topic.Topic = &name
		long.Topics = append(long.Topics, topic)
	}
	c.send(7, long)
	c.receive(7, kmsg.NewPtrMetadataResponse())
	if resp := handshake(c, 1, "PLAIN"); resp.ErrorCode != 34 {
		t.Errorf("a second login: %+v", resp)
	}
}

// TestNodesLogIn: brokers and controllers authenticate to each other with their configured
// credentials, and reauthenticate when their sessions expire. Clients use those credentials first, and
// then the users that they create.
func TestNodesLogIn(t *testing.T) {
	nodes := startNodes(t, 3, "listeners", "SASL_PLAINTEXT://127.0.0.1:0",
		"listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms", "SCRAM-SHA-256", "connections.max.reauth.ms", "400",
		"sasl.jaas.config", `org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="first";`)
	node := kgo.SASL(scram.Auth{User: "node", Pass: "first"}.AsSha256Mechanism())
	cl := client(t, nodes[0], node, kgo.DefaultProduceTopic("t"))
	createOnNodes(t, nodes, cl, "t", 1, 3, nil)
	if err := cl.ProduceSync(testContext(t), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for i, b := range nodes {
		waitFor(t, "a session that goes on", func() bool { return b.logins.Counts()["renewed"] > 0 })
		if n := b.logins.Counts()["refused"]; n > 0 {
			t.Errorf("node %d refused %d logins", i+1, n)
		}
	}
	set := []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Password: "a"}}
	if _, err := kadm.NewClient(client(t, nodes[1], node)).AlterUserSCRAMs(testContext(t), nil, set); err != nil {
		t.Fatal(err)
	}
	alice := client(t, nodes[2], kgo.SASL(scram.Auth{User: "alice", Pass: "a"}.AsSha256Mechanism()))
	waitFor(t, "the new user", func() bool { return alice.Ping(testContext(t)) == nil })
}

// unsecuredToken returns an unsigned token for a user.
func unsecuredToken(user string, life time.Duration) string {
	claims := fmt.Sprintf(`{"sub":"%s","exp":%d}`, user, time.Now().Add(life).Unix())
	return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + "."
}

const unsecuredTokens = `org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="x";`

// TestRefusedTokenIsLogged: the client disconnects without acknowledging the failure.
func TestRefusedTokenIsLogged(t *testing.T) {
	t.Parallel()
	log := &testkit.Log{}
	b := start(t, Config{Logger: logger(t, 1, log)},
		"listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "OAUTHBEARER", "sasl.jaas.config", unsecuredTokens)
	defer stopBroker(t, b)
	c, token := dialRaw(t, b), unsecuredToken("alice", -time.Hour)
	c.send(1, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "OAUTHBEARER"})
	c.receive(1, kmsg.NewPtrSASLHandshakeResponse())
	c.send(2, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("n,,\x01auth=Bearer " + token + "\x01\x01")})
	c.receive(2, kmsg.NewPtrSASLAuthenticateResponse())
	_ = c.Close()
	waitFor(t, "the reason in the log", func() bool { return log.Has("the token expired at") })
	if refused := b.logins.Counts()["refused"]; log.Has(token) || refused != 1 {
		t.Errorf("the log has the token: %t; %d refusals are counted", log.Has(token), refused)
	}
}

// TestNodesLogInWithTokens: nodes authenticate with tokens that they read from a file.
func TestNodesLogInWithTokens(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte(unsecuredToken("node", time.Hour)), 0o600); err != nil {
		t.Fatal(err)
	}
	replicateWithTokens(t, "sasl.oauthbearer.token.endpoint.url", "file://"+path)
}

func TestNodesLogInWithUnsignedTokens(t *testing.T) {
	t.Parallel()
	replicateWithTokens(t, "sasl.mechanism.inter.broker.protocol", "OAUTHBEARER", "sasl.mechanism.controller.protocol", "OAUTHBEARER")
}

func replicateWithTokens(t *testing.T, settings ...string) {
	nodes := startNodes(t, 3, append(settings, "listeners", "SASL_PLAINTEXT://127.0.0.1:0",
		"listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms", "OAUTHBEARER", "sasl.jaas.config", unsecuredTokens)...)
	cl := client(t, nodes[0], kgo.SASL(oauth.Auth{Token: unsecuredToken("alice", time.Hour)}.AsMechanism()), kgo.DefaultProduceTopic("t"))
	createOnNodes(t, nodes, cl, "t", 1, 3, nil)
	if err := cl.ProduceSync(testContext(t), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// TestTokensOfAProvider: a client authenticates with a token, and reauthenticates with new ones.
func TestTokensOfAProvider(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "OAUTHBEARER",
		"sasl.jaas.config", unsecuredTokens)
	defer stopBroker(t, b)
	cl := client(t, b, kgo.SASL(oauth.Oauth(func(context.Context) (oauth.Auth, error) {
		return oauth.Auth{Token: unsecuredToken("alice", 3*time.Second)}, nil
	})))
	waitFor(t, "a renewed session", func() bool {
		_ = cl.Ping(testContext(t)) // a slow machine may send the next token too late
		return b.logins.Counts()["renewed"] > 0
	})
	old := client(t, b, kgo.SASL(oauth.Auth{Token: unsecuredToken("alice", -time.Hour)}.AsMechanism()))
	if err := old.Ping(testContext(t)); err == nil {
		t.Error("a token that has ended is good")
	}
}

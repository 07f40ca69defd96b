//go:build e2e

package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kserver/cluster/peer"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
	"kserver/security/certificates/certificatestest"
	"kserver/security/clientconfig"
)

// withTLS creates certificate files for nodes 1 to n and returns the settings that use them.
// Connections between nodes use mutual TLS.
func withTLS(t *testing.T, a *certificatestest.Authority, n int) (settings []string) {
	t.Helper()
	dir := t.TempDir()
	for i := range n {
		pair := a.Issue(t, fmt.Sprint("broker", i+1), nil, "127.0.0.1")
		certificatestest.File(t, dir, fmt.Sprintf("%d.pem", i+1), pair.Key, pair.Certificate)
	}
	return []string{
		"listeners", "SSL://127.0.0.1:0", "listener.security.protocol.map", "SSL:SSL,CONTROLLER:SSL", "ssl.client.auth", "required",
		"ssl.keystore.type", "PEM", "ssl.keystore.location", dir + "/%d.pem",
		"ssl.truststore.type", "PEM", "ssl.truststore.location", certificatestest.File(t, dir, "ca.pem", a.Certificate),
	}
}

// certified makes a client present a certificate.
func certified(t *testing.T, a *certificatestest.Authority, pair certificatestest.Pair) kgo.Opt {
	t.Helper()
	own, err := tls.X509KeyPair([]byte(pair.Certificate), []byte(pair.Key))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(a.Certificate))
	return kgo.DialTLSConfig(&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{own}})
}

// TestNodesOverTLS: controllers, replicas and clients connect to listeners that require a client certificate.
func TestNodesOverTLS(t *testing.T) {
	t.Parallel()
	authority := certificatestest.New(t, "Ours")
	nodes := startNodes(t, 3, withTLS(t, authority, 3)...)
	ctx := testContext(t)
	cl := client(t, nodes[0], certified(t, authority, authority.Issue(t, "client", nil)), kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"))
	createOnNodes(t, nodes, cl, "t", 3, 3, minInSync(3))
	if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte("v")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if fetches := cl.PollFetches(ctx); fetches.Err() != nil || fetches.NumRecords() != 1 {
		t.Fatalf("%d records, %v", fetches.NumRecords(), fetches.Err())
	}
}

// TestCertifiedUsers: a client's principal comes from its certificate. A client that matches no
// mapping rule cannot connect.
func TestCertifiedUsers(t *testing.T) {
	t.Parallel()
	authority := certificatestest.New(t, "Ours")
	settings := append(withTLS(t, authority, 1), "ssl.principal.mapping.rules", "RULE:^CN=(a.*?),.*$/$1/U", "io.backend", "epoll")
	for i := range settings {
		settings[i] = strings.ReplaceAll(settings[i], "%d", "1")
	}
	b := startBroker(t, "epoll", t.TempDir(), settings...)
	defer stopBroker(t, b)
	alice := client(t, b, certified(t, authority, authority.Issue(t, "alice", nil)))
	createTopic(t, alice, "t", 1, nil)
	entry := kmsg.NewAlterClientQuotasRequestEntry()
	entry.Entity = []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: str("ALICE")}}
	entry.Ops = []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 100}}
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = append(req.Entries, entry)
	if resp, err := req.RequestWith(testContext(t), alice); err != nil || resp.Entries[0].ErrorCode != 0 {
		t.Fatal(err, resp)
	}
	for name, limited := range map[string]bool{"alice": true, "adam": false} {
		cl := client(t, b, certified(t, authority, authority.Issue(t, name, nil)))
		resp, err := produceOf(t, 1, 2000).RequestWith(testContext(t), cl)
		if err != nil {
			t.Fatal(err)
		}
		if (resp.ThrottleMillis > 0) != limited {
			t.Errorf("%s is told to pause for %d ms", name, resp.ThrottleMillis)
		}
	}
	stranger := client(t, b, certified(t, authority, authority.Issue(t, "bob", nil)), kgo.RetryTimeout(time.Second))
	if stranger.Ping(testContext(t)) == nil {
		t.Error("a client without a rule is served")
	}
	// The socket is closed before the counter is updated.
	waitFor(t, "the count of unknown certificates", func() bool { return b.front.Closed()["unknown_certificate"] > 0 })
}

// TestNewCertificate: new connections use a new certificate file, and existing connections stay open.
func TestNewCertificate(t *testing.T) {
	t.Parallel()
	authority, dir := certificatestest.New(t, "Ours"), t.TempDir()
	write := func() string {
		pair := authority.Issue(t, "broker", nil, "127.0.0.1")
		return certificatestest.File(t, dir, "broker.pem", pair.Key, pair.Certificate)
	}
	b := startBroker(t, "epoll", t.TempDir(), "listeners", "SSL://127.0.0.1:0", "ssl.keystore.type", "PEM", "ssl.keystore.location", write())
	defer stopBroker(t, b)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(authority.Certificate))
	dial := func() *tls.Conn {
		c, err := tls.Dial("tcp", b.address(), &tls.Config{RootCAs: roots})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	before := dial()
	write()
	b.security.Certificates("SSL").Refresh()
	if was, is := before.ConnectionState().PeerCertificates[0], dial().ConnectionState().PeerCertificates[0]; was.Equal(is) {
		t.Error("a new connection has the old certificate")
	}
	if _, err := before.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1)); err != nil {
		t.Fatal(err)
	}
	if _, err := before.Read(make([]byte, 1)); err != nil {
		t.Errorf("a connection from before the change: %v", err)
	}
}

// TestAlterCertificate: an administrator switches to another file at run time, and gets an error for
// an unusable file.
func TestAlterCertificate(t *testing.T) {
	t.Parallel()
	authority, dir := certificatestest.New(t, "Ours"), t.TempDir()
	file := func(name, subject string) string {
		pair := authority.Issue(t, subject, nil, "127.0.0.1")
		return certificatestest.File(t, dir, name, pair.Key, pair.Certificate)
	}
	nodes := startNodes(t, 2, "listeners", "SSL://127.0.0.1:0", "listener.security.protocol.map", "SSL:SSL,CONTROLLER:PLAINTEXT",
		"ssl.keystore.type", "PEM", "ssl.keystore.location", file("1.pem", "broker"),
		"ssl.truststore.type", "PEM", "ssl.truststore.location", certificatestest.File(t, dir, "ca.pem", authority.Certificate))
	b := nodes[slices.IndexFunc(nodes, func(b *Broker) bool { return !b.control.Leads() })] // it forwards the request
	admin := kadm.NewClient(client(t, b, certified(t, authority, authority.Issue(t, "client", nil))))
	renewed := file("2.pem", "broker")
	clientOnly := authority.Issue(t, "broker", func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }, "127.0.0.1")
	for _, c := range []struct{ location, want string }{
		{renewed, ""}, {dir + "/missing.pem", "no such file"}, {file("3.pem", "other"), "ssl.allow.dn.changes=true"},
		{certificatestest.File(t, dir, "4.pem", clientOnly.Key, clientOnly.Certificate), "serverAuth"},
	} {
		set := []kadm.AlterConfig{{Name: "listener.name.ssl.ssl.keystore.location", Value: &c.location}}
		resp, err := admin.AlterBrokerConfigs(testContext(t), set, b.cfg.Broker.NodeID)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(resp[0].Err, resp[0].ErrMessage); (resp[0].Err != nil) != (c.want != "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %s", c.location, got)
		}
	}
	c, err := tls.Dial("tcp", b.address(), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if n := c.ConnectionState().PeerCertificates[0].SerialNumber.Int64(); n != 4 { // after the authority, the first file and the client
		t.Errorf("certificate %d", n)
	}
}

// TestSecretsStayHidden: a broker's passwords appear neither in its log, at any level, nor in its responses.
func TestSecretsStayHidden(t *testing.T) {
	t.Parallel()
	slowtest.SkipIfShort(t)
	pairs, file := certificatestest.Listener(t)
	const store = "store secret"
	pairs = append(pairs, "log.dirs", t.TempDir(), "listener.name.sasl_ssl.ssl.keystore.type", "PKCS12",
		"listener.name.sasl_ssl.ssl.keystore.location", "../security/certificates/testdata/keys.p12", "listener.name.sasl_ssl.ssl.keystore.password", store)
	shown := &testkit.Log{}
	b := start(t, Config{Logger: slog.New(slog.NewTextHandler(shown, &slog.HandlerOptions{Level: slog.LevelDebug}))}, pairs...)
	right, err := clientconfig.Load(file, nil)
	if err != nil {
		t.Fatal(err)
	}
	connect := kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) { // the certificate is for another host
		return (&tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}).DialContext(ctx, network, address)
	})
	described, err := kadm.NewClient(client(t, b, connect, kgo.SASL(right.Login))).DescribeBrokerConfigs(testContext(t), 1)
	if err != nil || len(described) != 1 || len(described[0].Configs) < 100 {
		t.Fatalf("%d resources, %v", len(described), err)
	}
	for _, c := range described[0].Configs {
		fmt.Fprintln(shown, c.Key, c.MaybeValue())
		for _, s := range c.Synonyms {
			if s.Value != nil {
				fmt.Fprintln(shown, c.Key, *s.Value)
			}
		}
	}
	wrong := client(t, b, connect, kgo.SASL(plain.Auth{User: "alice", Pass: "hush-wrong"}.AsMechanism()))
	fmt.Fprintln(shown, wrong.Ping(testContext(t)))
	stopBroker(t, b)
	for line := range strings.Lines(shown.String()) {
		if strings.Contains(line, certificatestest.Password) || strings.Contains(line, store) || strings.Contains(line, "hush-wrong") {
			t.Error(line)
		}
	}
}

// TestWrongProtocol: using TLS on a plaintext listener, or plaintext on a TLS listener, is reported.
func TestWrongProtocol(t *testing.T) {
	t.Parallel()
	authority := certificatestest.New(t, "Ours")
	settings := withTLS(t, authority, 1)
	for i := range settings {
		settings[i] = strings.ReplaceAll(settings[i], "%d", "1")
	}
	b := startBroker(t, "epoll", t.TempDir(), append(settings, "listeners", "SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0",
		"listener.security.protocol.map", "SSL:SSL,PLAINTEXT:PLAINTEXT")...)
	defer stopBroker(t, b)
	ask := func(cfg peer.Config, at, as string) error {
		node := b.listener(t, at)
		node.Listener = as
		answered := make(chan error, 1)
		c := peer.New(cfg)
		defer c.Close()
		req := kmsg.NewPtrMetadataRequest()
		req.Version = 12
		c.Send(node, "test", req, 10*time.Second, func(_ kmsg.Response, err error) { answered <- err })
		return <-answered
	}
	for _, c := range []struct{ at, as, want string }{
		{"SSL", "SSL", ""}, {"PLAINTEXT", "PLAINTEXT", ""},
		{"PLAINTEXT", "SSL", "may map the listener to different protocols"},
		{"SSL", "PLAINTEXT", "may map the listener to different protocols"},
		{"SSL", "OTHER", "no security protocol is configured for listener"},
	} {
		err := ask(peer.Config{ClientID: "test", Protect: b.security.Handshake}, c.at, c.as)
		if (err != nil) != (c.want != "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s as %s: %v", c.at, c.as, err)
		}
	}
}

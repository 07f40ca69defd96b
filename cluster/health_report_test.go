//go:build e2e

package cluster

import (
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/security/certificates/certificatestest"
)

func awaitWarning(t *testing.T, b *Broker, text string, present bool) {
	t.Helper()
	waitFor(t, "the warning: "+text, func() bool {
		s, err := b.readiness.status(testContext(t))
		return err == nil && s.Health.Healthy && strings.Contains(fmt.Sprint(s.Health.Warnings), text) == present
	})
}

// A dedicated controller has an HTTPS listener, and a broker has a listener for clients and a certificate for its identity provider.
func TestHealthNoticesExpiry(t *testing.T) {
	t.Parallel()
	a, dir := certificatestest.New(t, "Ours"), t.TempDir()
	issue := func(name string, left time.Duration) string {
		pair := a.Issue(t, name, func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = time.Now().Add(-24*time.Hour), time.Now().Add(left)
		}, "127.0.0.1")
		return certificatestest.File(t, dir, name, pair.Key, pair.Certificate)
	}
	layout, nodes := newLayout(t, "controller", "broker"), make([]*Broker, 2)
	var starting sync.WaitGroup
	for i, settings := range [][]string{
		{"ssl.keystore.location", issue("controller", -time.Hour), "metrics.listeners", "https://127.0.0.1:0"},
		{
			"ssl.keystore.location", issue("broker", -time.Hour), "metrics.listeners", "http://127.0.0.1:0",
			"listeners", "PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0", "sasl.enabled.mechanisms", "OAUTHBEARER",
			"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
			"sasl.oauthbearer.expected.audience", "kafka", "sasl.oauthbearer.expected.issuer", "us",
			"sasl.oauthbearer.jwks.endpoint.url", "file://" + certificatestest.File(t, dir, "keys",
				`{"keys":[{"kty":"OKP","crv":"Ed25519","x":"`+strings.Repeat("Q", 43)+`"}]}`),
			"sasl.jaas.config", `org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required ssl.keystore.type="PEM" ` +
				`ssl.keystore.location="` + issue("oauth", time.Hour) + `";`,
		},
	} {
		settings = append(settings, "ssl.keystore.type", "PEM", "controlled.shutdown.enable", "false")
		starting.Go(func() { nodes[i], _ = startNode(t, i+1, layout.Settings(i+1, settings...)...) })
	}
	if starting.Wait(); t.Failed() {
		return
	}
	b := nodes[1]
	for _, n := range awaitProblem(t, b, "node 2: listener SASL_SSL: the certificate of CN=broker,O=Example has expired").Nodes {
		if !n.SafeToStop || len(n.Logins.Outages) > 0 {
			t.Errorf("%+v", n)
		}
	}
	has(t, scrape(t, b, ""), `kserver_network_tls_expiry_time_seconds{kind="certificate",listener="SASL_SSL",required="true",`)
	issue("broker", time.Hour)
	b.Certificates("SASL_SSL").Refresh()
	awaitWarning(t, b, "CN=controller,O=Example has expired", true)
	for _, name := range []string{"broker", "oauth"} {
		awaitWarning(t, b, "CN="+name+",O=Example expires soon", true)
	}
}

func TestHealthNoticesRefusedGroups(t *testing.T) {
	t.Parallel()
	b, _ := startNode(t, 1, "group.coordinator.max.bytes", "1000", "metrics.listeners", "http://127.0.0.1:0")
	cl := client(t, b)
	createTopic(t, cl, "t", 1, nil)
	admin := kadm.NewClient(cl)
	if err := admin.CommitAllOffsets(testContext(t), "g", kadm.Offsets{"t": {0: {Topic: "t", LeaderEpoch: -1}}}); err != nil {
		t.Fatal(err)
	}
	awaitWarning(t, b, "node 1: new groups are refused", true)
	if n := awaitProblem(t, b, "").Node(1); !n.SafeToStop {
		t.Error(n.StopRisks)
	}
	has(t, scrape(t, b, ""), `kserver_broker_limit_used_ratio{limit="groups"} 1.`, `kserver_broker_limit_used_ratio{limit="acls"} 0`)
	if _, err := admin.DeleteGroup(testContext(t), "g"); err != nil {
		t.Fatal(err)
	}
	awaitWarning(t, b, "new groups", false)
}

func TestHealthNoticesFullListener(t *testing.T) {
	t.Parallel()
	b, _ := startNode(t, 1)
	admin := dialRaw(t, b)
	admin.alterBroker("max.connections", "1")
	dialRaw(t, b).send(1, kmsg.NewPtrApiVersionsRequest())
	awaitWarning(t, b, "new connections", true)
	admin.alterBroker("max.connections", "100")
	awaitWarning(t, b, "new connections", false)
}

func TestRevocationsOutlastARestart(t *testing.T) {
	t.Parallel()
	a, other, dir, data := certificatestest.New(t, "Ours"), certificatestest.New(t, "Other"), t.TempDir(), t.TempDir()
	own, alice, saved := a.Issue(t, "broker", nil), a.Issue(t, "alice", nil), filepath.Join(data, "kserver-revocations")
	var b *Broker
	stop := func() {}
	restart := func(lists string, revoked bool) {
		t.Helper()
		stop()
		b, stop = startNode(t, 1, "log.dirs", data, "listeners", "PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0",
			"ssl.keystore.type", "PEM", "ssl.keystore.location", certificatestest.File(t, dir, "key", own.Key, own.Certificate),
			"ssl.truststore.type", "PEM", "ssl.truststore.certificates", a.Certificate+other.Certificate,
			"ssl.crl.location", certificatestest.File(t, dir, "crl", lists), "metrics.listeners", "http://127.0.0.1:0")
		if err := b.Certificates("SSL").VerifyClient([]*x509.Certificate{alice.Parse(t)}); (err != nil) != revoked {
			t.Fatalf("want revoked: %v, got %v", revoked, err)
		}
	}
	replace := func(lists string) {
		certificatestest.File(t, dir, "crl", lists)
		b.Certificates("SSL").Refresh()
	}
	restart(a.Revoke(t), false)
	replace(a.Revoke(t, alice))
	stop()
	_, stop = startNode(t, 1, "log.dirs", data, "listeners", "PLAINTEXT://127.0.0.1:0") // a start without the setting forgets nothing
	restart(other.Revoke(t), true)
	awaitWarning(t, b, "delete kserver-revocations", true)
	has(t, scrape(t, b, ""), `kserver_network_tls_expiry_time_seconds{kind="crl",listener="SSL",required="false",subject="CN=Ours`)
	before, _ := os.Stat(saved)
	restart("damaged", true)
	awaitWarning(t, b, "ssl.crl.location cannot be used", true)
	if after, err := os.Stat(saved); err != nil || !os.SameFile(before, after) {
		t.Errorf("the same lists were written again: %v", err)
	}

	stop()
	if err := errors.Join(os.Truncate(saved, 50), os.Mkdir(saved+".tmp", 0o700), os.WriteFile(saved+".tmp/x", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	restart(other.Revoke(t), false)
	awaitWarning(t, b, "earlier revocations may be lost", true)
	awaitWarning(t, b, "cannot be saved", true)
	if replace("damaged"); len(b.healthReport().Lockouts) != 1 {
		t.Errorf("the node would not start, and reports %+v", b.healthReport())
	}
}

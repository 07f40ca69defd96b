//go:build e2e

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"software.sslmate.com/src/go-pkcs12"

	"kserver/cluster/configs"
	"kserver/internal/testkit/slowtest"
	"kserver/internal/testkit/testport"
	"kserver/security/certificates/certificatestest"
)

const composeClusterID = "q1Sh-9_ISia_zwGINzRvyQ"

// TestComposeEnvironments starts a secured cluster from the environment of each image in testdata/images, with the
// settings file of kserver's image and a volume where the other image has its data.
func TestComposeEnvironments(t *testing.T) {
	slowtest.SkipIfShort(t)
	authority := certificatestest.New(t, "authority")
	files := mountedSecrets(t, authority)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(authority.Certificate))
	byPlain := func(password string) sasl.Mechanism { return plain.Auth{User: "alice", Pass: password}.AsMechanism() }
	byScram := func(password string) sasl.Mechanism {
		return scram.Auth{User: "alice", Pass: password}.AsSha512Mechanism()
	}
	for _, image := range []struct {
		name, volume, data string
		login              func(password string) sasl.Mechanism
	}{
		{"apache", "/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs", byPlain},
		{"confluent", "/var/lib/kafka/data", "/var/lib/kafka/data", byPlain},
		{"bitnami", "/bitnami", "/bitnami/kafka/data", byScram},
	} {
		t.Run(image.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			files["/proc/self/mountinfo"] = "36 35 98:0 / " + image.volume + " rw - ext4 /dev/sda rw\n"
			brokers := readCompose(t, image.name, files)
			for _, b := range brokers {
				var printed strings.Builder
				if err := b.Print(&printed, true); err != nil || strings.Contains(printed.String(), "-secret") {
					t.Errorf("--print-config shows a secret, or fails with %v:\n%s", err, &printed)
				}
				if len(b.Notices) > 0 || !strings.HasSuffix(b.Storage.Dirs[0], image.data) {
					t.Errorf("data in %s, notices %q", b.Storage.Dirs, b.Notices)
				}
			}
			startTogether(ctx, t, brokers)
			connect := func(options ...kgo.Opt) *kgo.Client {
				client, err := kgo.NewClient(append(options, kgo.SeedBrokers(brokers[0].Network.Advertised[0].Addr()),
					kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.MetadataMinAge(50*time.Millisecond))...)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(client.Close)
				return client
			}

			alice := connect(kgo.SASL(image.login("alice-secret")))
			admin := kadm.NewClient(alice)
			for {
				m, err := admin.BrokerMetadata(ctx)
				if err != nil || m.Cluster != composeClusterID {
					t.Fatalf("cluster %q: %v", m.Cluster, err)
				}
				if len(m.Brokers) == len(brokers) {
					break
				}
				time.Sleep(10 * time.Millisecond)
			}
			if _, err := admin.CreateTopic(ctx, 1, 3, map[string]*string{"min.insync.replicas": new("3")}, "orders"); err != nil {
				t.Fatal(err)
			}
			if err := alice.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("one")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if err := connect(kgo.SASL(image.login("wrong"))).Ping(ctx); !errors.Is(err, kerr.SaslAuthenticationFailed) {
				t.Errorf("with a wrong password: %v", err)
			}
			if err := connect().Ping(ctx); err == nil {
				t.Error("a client without a login is served")
			}
		})
	}
}

// mountedSecrets returns the files that the environments mount, by path.
func mountedSecrets(t *testing.T, authority *certificatestest.Authority) map[string]string {
	pair := authority.Issue(t, "kafka", nil, "127.0.0.1")
	parsed, err := tls.X509KeyPair([]byte(pair.Certificate), []byte(pair.Key))
	block, _ := pem.Decode([]byte(authority.Certificate))
	ca, caErr := x509.ParseCertificate(block.Bytes)
	if err := errors.Join(err, caErr); err != nil {
		t.Fatal(err)
	}
	keys, err := pkcs12.Modern.Encode(parsed.PrivateKey, parsed.Leaf, nil, "store-secret")
	trust, trustErr := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{ca}, "store-secret")
	if err := errors.Join(err, trustErr); err != nil {
		t.Fatal(err)
	}
	return map[string]string{
		"/etc/kafka/secrets/kafka.keystore.jks":   string(keys),
		"/etc/kafka/secrets/kafka.truststore.jks": string(trust),
		"/etc/kafka/secrets/credentials":          "store-secret\n",
		"/etc/kafka/secrets/jaas.conf": `KafkaServer {
			org.apache.kafka.common.security.plain.PlainLoginModule required
			username="broker" password="broker-secret" user_broker="broker-secret" user_alice="alice-secret";
		};`,
		"/bitnami/kafka/config/certs/kafka.keystore.pem":   pair.Certificate,
		"/bitnami/kafka/config/certs/kafka.keystore.key":   pair.Key,
		"/bitnami/kafka/config/certs/kafka.truststore.pem": authority.Certificate,
		"/run/secrets/clients":                             "alice-secret,bob-secret\n",
	}
}

// readCompose returns the configurations of three nodes, each with a root directory of its own.
func readCompose(t *testing.T, image string, files map[string]string) (brokers []*configs.Broker) {
	text, err := os.ReadFile(filepath.Join("testdata/images", image+".env"))
	if err != nil {
		t.Fatal(err)
	}
	address := func() string { return testport.Address(t) }
	controllers := []string{address(), address(), address()}
	for i, controller := range controllers {
		root := t.TempDir()
		for path, content := range files {
			path = filepath.Join(root, path)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		values := map[string]string{
			"ID": strconv.Itoa(i + 1), "ROOT": root, "CLUSTER": composeClusterID, "CLIENT": address(), "INTERNAL": address(),
			"CONTROLLER": controller, "VOTERS": fmt.Sprintf("1@%s,2@%s,3@%s", controllers[0], controllers[1], controllers[2]),
		}
		environ := []string{"KSERVER_METRICS_LISTENERS=", "KSERVER_NUM_NETWORK_THREADS=1"}
		for line := range strings.SplitSeq(os.Expand(string(text), func(name string) string { return values[name] }), "\n") {
			if strings.HasPrefix(line, " ") {
				environ[len(environ)-1] += "\n" + line
			} else if !strings.HasPrefix(line, "#") {
				environ = append(environ, line)
			}
		}
		config := addConfigFlags(pflag.NewFlagSet("", pflag.ContinueOnError))
		config.file, config.root = "../../release/container.properties", root
		b, err := config.read(environ)
		if err != nil {
			t.Fatal(err)
		}
		brokers = append(brokers, b)
	}
	return brokers
}

// startTogether runs nodes that wait for each other, until the test ends.
func startTogether(ctx context.Context, t *testing.T, brokers []*configs.Broker) {
	var starting sync.WaitGroup
	for _, b := range brokers {
		starting.Go(func() {
			n, err := composeCluster(ctx, b, slog.New(slog.DiscardHandler))
			if err == nil {
				t.Cleanup(func() { _ = n.Stop(expired()) }) // the last nodes have no quorum for a controlled shutdown
				err = n.Start()
			}
			if err != nil {
				t.Errorf("node %d: %v", b.NodeID, err)
			}
		})
	}
	if starting.Wait(); t.Failed() {
		t.FailNow()
	}
}

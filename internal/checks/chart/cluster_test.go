//go:build e2e

package chart

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/security/certificates/certificatestest"
)

const (
	topic = "orders"
	// patient keeps a busy machine from looking like a failure, and the balancer from waiting.
	patient = "config: {broker.session.timeout.ms: 9000, controller.quorum.election.timeout.ms: 2000, balancer.delay.ms: 1000, " +
		"log.dir.reserve.bytes: 0, replica.fetch.max.bytes: 16384}"
)

// cluster is a release whose pods run.
type cluster struct {
	*namespace
	command  func(string) (string, error) // runs kserver in the first pod
	values   []string
	options  []kgo.Opt      // of a client that may use the topic
	roots    *x509.CertPool // that the clients trust, after secure
	produced int            // the number of records in the topic
}

// secure creates the Secret "tls" with a certificate for some names, and makes the clients use TLS over dial.
func (c *cluster) secure(dial func(context.Context, string, string) (net.Conn, error), names ...string) *certificatestest.Authority {
	authority := certificatestest.New(c.t, "Kafka")
	c.roots = x509.NewCertPool()
	c.roots.AppendCertsFromPEM([]byte(authority.Certificate))
	pair := authority.Issue(c.t, "kafka", nil, names...)
	c.secret("tls", map[string]string{"tls.crt": pair.Certificate, "tls.key": pair.Key, "ca.crt": authority.Certificate})
	c.options = append(c.options, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // as the client's own dialer does
		defer cancel()
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		host, _, _ := strings.Cut(address, ":")
		return tls.Client(conn, &tls.Config{RootCAs: c.roots, ServerName: host}), nil
	}))
	return authority
}

func login(user, password string) kgo.Opt {
	return kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())
}

// change upgrades the release with more values, and waits until the update is complete.
func (c *cluster) change(values string) {
	c.t.Helper()
	c.begin(values)
	c.settle()
}

func (c *cluster) begin(values string) {
	c.t.Helper()
	c.t.Log("upgrading with", values)
	c.values = append(c.values, values)
	c.upgrade(c.values...)
}

// settle waits until all pods are up to date and ready.
func (c *cluster) settle() {
	c.t.Helper()
	eventually(c.t, func() error {
		sets, err := list[statefulSet](c.namespace, "apps/v1 statefulsets")
		for _, s := range sets {
			n, status := s.Spec.Replicas, s.Status
			stale := status.ObservedGeneration < s.Metadata.Generation
			if stale || status.Replicas != n || status.UpdatedReplicas != n || status.ReadyReplicas != n {
				return fmt.Errorf("%s wants %d pods, and has %+v", s.Metadata.Name, n, status)
			}
		}
		return err
	})
}

// kserver runs a command in the first pod until it succeeds.
func (c *cluster) kserver(command string) (out string) {
	c.t.Helper()
	eventually(c.t, func() (err error) {
		out, err = c.command(command)
		return err
	})
	return out
}

func (c *cluster) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(slices.Concat(c.options, options)...)
	must(c.t, err)
	c.t.Cleanup(client.Close)
	return client
}

func (c *cluster) context() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	c.t.Cleanup(cancel)
	return ctx
}

// produce appends numbered records of 1 KiB, spread over all partitions.
func (c *cluster) produce(count int, options ...kgo.Opt) {
	c.t.Helper()
	var records []*kgo.Record
	for range count {
		value := make([]byte, 1024)
		rand.Read(value)
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, c.produced), Value: value})
		c.produced++
	}
	client := c.client(append(options, kgo.ProducerBatchMaxBytes(8192))...)
	defer client.Close()
	must(c.t, client.ProduceSync(c.context(), records...).FirstErr())
}

// checkRecords reads every record that was produced.
func (c *cluster) checkRecords(options ...kgo.Opt) {
	c.t.Helper()
	client, ctx := c.client(append(options, kgo.ConsumeTopics(topic))...), c.context()
	defer client.Close()
	for seen := map[string]bool{}; len(seen) < c.produced; {
		for _, r := range client.PollFetches(ctx).Records() {
			if seen[string(r.Key)] {
				c.t.Fatalf("record %s is repeated", r.Key)
			}
			seen[string(r.Key)] = true
		}
		if ctx.Err() != nil {
			c.t.Fatalf("read %d of %d records", len(seen), c.produced)
		}
	}
}

// awaitReplicasOn waits until exactly these brokers hold the topic, and every partition has three replicas in sync.
func (c *cluster) awaitReplicasOn(want ...int32) {
	c.t.Helper()
	admin := kadm.NewClient(c.client())
	defer admin.Close()
	eventually(c.t, func() error {
		m, err := admin.Metadata(c.context(), topic)
		var got []int32
		for _, p := range m.Topics[topic].Partitions {
			if got = append(got, p.Replicas...); len(p.Replicas) != 3 || len(p.ISR) != 3 {
				return fmt.Errorf("partition %d has the replicas %v and the ISR %v", p.Partition, p.Replicas, p.ISR)
			}
		}
		slices.Sort(got)
		if got = slices.Compact(got); !slices.Equal(got, want) {
			return fmt.Errorf("the replicas are on %v, want %v: %v", got, want, err)
		}
		return nil
	})
}

// awaitVoters waits until the quorum has this many voters.
func (c *cluster) awaitVoters(want int) {
	c.t.Helper()
	eventually(c.t, func() error {
		out := c.kserver("cluster controllers --output json")
		if got := strings.Count(out, `"voter"`) + strings.Count(out, `"leader"`); got != want {
			return fmt.Errorf("want %d voters:\n%s", want, out)
		}
		return nil
	})
}

func (c *cluster) await(what string, done func() bool) {
	c.t.Helper()
	eventually(c.t, func() error {
		if !done() {
			return fmt.Errorf("timed out waiting until %s", what)
		}
		return nil
	})
}

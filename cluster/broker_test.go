package cluster

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"kserver/cluster/metadata"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// onBothBackends runs a test on every back-end this machine has.
func onBothBackends(t *testing.T, test func(t *testing.T, backend string)) {
	for _, backend := range []string{"io_uring", "epoll"} {
		t.Run(backend, func(t *testing.T) { test(t, backend) })
	}
}

func (b *Broker) address() string {
	_, addr, _ := strings.Cut(b.Listening()[0], "://")
	return addr
}

func client(t *testing.T, b *Broker, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	return clientOf(t, b.address(), opts...)
}

// clientOf makes a client of the broker at an address.
func clientOf(t *testing.T, address string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(address)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

func createTopic(t *testing.T, cl *kgo.Client, topic string, partitions int32, overrides map[string]*string) {
	t.Helper()
	resp, err := kadm.NewClient(cl).CreateTopic(testContext(t), partitions, 1, overrides, topic)
	if err != nil || resp.Err != nil {
		t.Fatalf("create %s: %v, %v", topic, err, resp.Err)
	}
}

// consume reads n records from the beginning.
func consume(t *testing.T, b *Broker, topic string, n int) []*kgo.Record {
	t.Helper()
	cl := client(t, b, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	var out []*kgo.Record
	for ctx := testContext(t); len(out) < n; {
		f := cl.PollFetches(ctx)
		if err := f.Err0(); err != nil {
			t.Fatalf("after %d of %d records: %v", len(out), n, err)
		}
		out = append(out, f.Records()...)
	}
	return out
}

// What is produced is read back identically, and again after a restart.
func TestProduceConsumeRestart(t *testing.T) {
	t.Parallel()
	onBothBackends(t, func(t *testing.T, backend string) {
		dir := t.TempDir()
		b := startBroker(t, backend, dir)
		cl := client(t, b, kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.Lz4Compression(), kgo.NoCompression()))
		createTopic(t, cl, "t", 3, nil)
		const n = 500
		want := map[string]string{}
		var records []*kgo.Record
		for i := range n {
			r := &kgo.Record{Key: fmt.Appendf(nil, "key-%d", i), Value: bytes.Repeat([]byte{byte(i)}, i*20), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("v")}}}
			want[string(r.Key)] = string(r.Value)
			records = append(records, r)
		}
		if err := cl.ProduceSync(testContext(t), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		check := func(b *Broker) {
			seen := map[string]bool{}
			for _, r := range consume(t, b, "t", n) {
				if want[string(r.Key)] != string(r.Value) || len(r.Headers) != 1 || seen[string(r.Key)] {
					t.Fatalf("record %s of %s-%d@%d came back different or twice", r.Key, r.Topic, r.Partition, r.Offset)
				}
				seen[string(r.Key)] = true
			}
		}
		check(b)
		stopBroker(t, b)
		b = startBroker(t, backend, dir)
		check(b)
		stopBroker(t, b)
	})
}

// image returns the published metadata.
func (n *Node) image() *metadata.MetadataImage { return n.control.Image() }

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/metadata"
	"kserver/engine/vfs"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
)

// withID returns settings with a node.id in place of %d.
func withID(id int, settings []string) (out []string) {
	for _, s := range settings {
		out = append(out, strings.ReplaceAll(s, "%d", fmt.Sprint(id)))
	}
	return out
}

// newLayout is testkit.NewLayout for a test that starts the nodes.
func newLayout(t *testing.T, roles ...string) testkit.Layout {
	t.Helper()
	slowtest.SkipIfShort(t)
	return testkit.NewLayout(t, roles...)
}

// startNodes starts n nodes of one new cluster, numbered from 1. %d in a setting is the number.
func startNodes(t *testing.T, n int, settings ...string) []*Broker {
	t.Helper()
	return startNodesOn(t, make([]vfs.FS, n), settings...)
}

// startNodesOn is startNodes with a file system for each node; nil means the real one.
func startNodesOn(t *testing.T, disks []vfs.FS, settings ...string) []*Broker {
	t.Helper()
	n := len(disks)
	layout := newLayout(t, testkit.AllCombined(n)...)
	nodes := make([]*Broker, n)
	var starting sync.WaitGroup
	for i := range nodes {
		// A node derives its roles and its controller listener from the voters. It keeps its address over a restart: otherwise a
		// client could be left with only old addresses.
		own := []string{"node.id", "%d", "controller.quorum.voters", layout.Voters(), "num.network.threads", "1",
			"listeners", "PLAINTEXT://" + layout.Nodes[i].BrokerAddress}
		cfg := configure(t, Config{FS: disks[i]}, withID(i+1, append(own, settings...))...)
		starting.Go(func() {
			var err error
			if nodes[i], err = serve(t, cfg); err != nil {
				t.Errorf("node %d: %v", i+1, err)
			}
		})
	}
	starting.Wait()
	t.Cleanup(func() {
		for _, b := range nodes {
			if b != nil {
				stopBroker(t, b)
			}
		}
	})
	if t.Failed() {
		t.FailNow()
	}
	for _, b := range nodes { // so that clients learn of all brokers
		waitFor(t, "all nodes on each", func() bool {
			return len(b.image().Brokers()) == n && !slices.ContainsFunc(b.image().Brokers(), func(o *metadata.Broker) bool { return !o.Active() })
		})
	}
	return nodes
}

// awaitMetadata waits until every node has the newest metadata that any of them has now. The response
// to a change proves only that the responding node has applied it. Stopped nodes are nil.
func awaitMetadata(t *testing.T, nodes []*Broker) {
	t.Helper()
	running := slices.DeleteFunc(slices.Clone(nodes), func(b *Broker) bool { return b == nil })
	newest := int64(0)
	for _, b := range running {
		newest = max(newest, b.image().Version)
	}
	for _, b := range running {
		waitFor(t, "the newest metadata on every node", func() bool { return b.image().Version >= newest })
	}
}

// createOnNodes creates a topic and waits until every node has it.
func createOnNodes(t *testing.T, nodes []*Broker, cl *kgo.Client, name string, partitions int32, replicas int16, cfg map[string]*string) {
	t.Helper()
	if r, err := kadm.NewClient(cl).CreateTopic(testContext(t), partitions, replicas, cfg, name); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	awaitMetadata(t, nodes)
}

// minInSync is the configuration of a topic that needs n replicas in sync.
func minInSync(n int) map[string]*string {
	return map[string]*string{"min.insync.replicas": kadm.StringPtr(fmt.Sprint(n))}
}

// TestFailover: records acknowledged by all replicas survive the death of their leader, and writes continue.
func TestFailover(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	ctx := testContext(t)
	cl := client(t, nodes[0], kgo.SeedBrokers(nodes[0].address(), nodes[1].address(), nodes[2].address()), kgo.DefaultProduceTopic("t"))
	createOnNodes(t, nodes, cl, "t", 1, 3, minInSync(2))
	produce := func(value string) {
		t.Helper()
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatalf("%s: %v", value, err)
		}
	}
	produce("before")
	topic, _ := nodes[0].image().Topic("t")
	leader := int(topic.Partitions[0].Leader) - 1
	if err := nodes[leader].Close(); err != nil {
		t.Fatal(err)
	}
	nodes[leader] = nil
	produce("after")
	other := nodes[(leader+1)%3]
	var values []string
	for _, r := range consume(t, other, "t", 2) {
		values = append(values, string(r.Value))
	}
	if !slices.Equal(values, []string{"before", "after"}) {
		t.Errorf("read %q", values)
	}
}

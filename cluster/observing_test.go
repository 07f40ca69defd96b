//go:build e2e

package cluster

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/internal/testkit"
)

// TestBrokersWithoutVote: broker-only nodes follow a controller, lead partitions, forward client
// requests to the controller, and reconnect after it restarts.
func TestBrokersWithoutVote(t *testing.T) {
	t.Parallel()
	layout := newLayout(t, testkit.Combined, testkit.Broker)
	first, stop := startNode(t, 1, layout.Settings(1)...)
	second, _ := startNode(t, 2, layout.Settings(2)...)
	third, _ := startNode(t, 3, "process.roles", "broker", "controller.quorum.bootstrap.servers", first.controllerAddress())
	for i, b := range []*Broker{second, third} {
		createTopic(t, client(t, b), fmt.Sprintf("t%d", i), 3, nil)
	}
	for _, b := range []*Broker{first, second, third} {
		waitFor(t, "the topics on every node", func() bool { _, ok := b.image().Topic("t1"); return ok })
		if b.image().ClusterID != first.image().ClusterID {
			t.Errorf("cluster %q and %q", b.image().ClusterID, first.image().ClusterID)
		}
	}
	cl := client(t, second, kgo.DefaultProduceTopic("t0"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	for i := range 9 {
		if err := cl.ProduceSync(testContext(t), &kgo.Record{Value: fmt.Append(nil, i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	consume(t, third, "t0", 9)

	stop()
	first, _ = startNode(t, 1, layout.Settings(1)...)
	createTopic(t, client(t, third), "after", 1, nil)
	waitFor(t, "a topic on every node", func() bool { _, ok := second.image().Topic("after"); return ok })
	if _, ok := first.image().Topic("t0"); !ok {
		t.Error("a topic has gone")
	}
}

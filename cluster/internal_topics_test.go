//go:build e2e

package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/internal/testkit"
	"kserver/protocol"
)

// TestInternalTopicsReachTheirFactor: a configured replication factor waits for enough brokers, and
// the default factor grows as brokers join.
func TestInternalTopicsReachTheirFactor(t *testing.T) {
	t.Parallel()
	layout := newLayout(t, testkit.Combined, testkit.Broker, testkit.Broker)
	common := []string{
		"min.insync.replicas", "2", "offsets.topic.num.partitions", "2", "transaction.state.log.num.partitions", "2",
		"share.coordinator.state.topic.num.partitions", "2", "share.coordinator.state.topic.replication.factor", "3",
	}
	first, _ := startNode(t, 1, layout.Settings(1, common...)...)
	ensure := func(name string) error {
		done := make(chan error, 1)
		first.control.EnsureTopic(name, func(err error) { done <- err })
		return <-done
	}
	for _, topic := range configs.InternalTopics {
		if err := ensure(topic.Name); (err != nil) != (topic.Name == protocol.ShareGroupStateTopic) {
			t.Fatalf("%s on one broker: %v", topic.Name, err)
		}
	}
	for id := 2; id <= 3; id++ {
		startNode(t, id, layout.Settings(id, common...)...)
	}
	for _, topic := range configs.InternalTopics {
		testkit.Slow.WaitFor(t, fmt.Sprint("three replicas of ", topic.Name), func() bool {
			if ensure(topic.Name) != nil {
				return false
			}
			image := first.image()
			created, _ := image.Topic(topic.Name)
			whole := func(p *metadata.Partition) bool { return len(p.ISR) == 3 && !p.Reassigning() }
			return whole(created.Partitions[0]) && whole(created.Partitions[1]) && first.control.MinISR(created) == 2
		})
	}
}

// Without settings, a topic that is created while nodes still start ends up on three of them, and needs two.
func TestDefaultReplication(t *testing.T) {
	t.Parallel()
	layout := newLayout(t, testkit.Combined, testkit.Broker, testkit.Broker)
	first, _ := startNode(t, 1, layout.Settings(1)...)
	cl := client(t, first)
	expect := func(kind kmsg.ConfigResourceType, name, key, want string) {
		t.Helper()
		if got := described(t, cl, kind, name, key); got != want+"/5" {
			t.Errorf("%s of %s is %s, want the default %s", key, name, got, want)
		}
	}
	createOnNodes(t, []*Broker{first}, cl, "early", 2, -1, nil)
	createOnNodes(t, []*Broker{first}, cl, "single", 1, 1, nil)
	expect(kmsg.ConfigResourceTypeBroker, "1", "default.replication.factor", "1")
	awaitWarning(t, first, "single replica", false)

	second, stopSecond := startNode(t, 2, layout.Settings(2)...)
	third, stopThird := startNode(t, 3, layout.Settings(3)...)
	testkit.Slow.WaitFor(t, "three replicas", func() bool {
		return !slices.ContainsFunc(first.topic(t, "early").Partitions,
			func(p *metadata.Partition) bool { return len(p.ISR) < 3 || p.Reassigning() })
	})
	createOnNodes(t, []*Broker{first, second, third}, cl, "late", 1, -1, nil)
	if replicas := first.topic(t, "late").Partitions[0].Replicas; len(replicas) != 3 {
		t.Errorf("a new topic has the replicas %v", replicas)
	}
	expect(kmsg.ConfigResourceTypeBroker, "1", "default.replication.factor", "3")
	expect(kmsg.ConfigResourceTypeTopic, "early", "min.insync.replicas", "2")
	expect(kmsg.ConfigResourceTypeTopic, "single", "min.insync.replicas", "1")
	awaitWarning(t, first, "1 partition has a single replica", true)

	stopSecond()
	stopThird()
	waitFor(t, "one replica in sync", func() bool { p := first.topic(t, "late").Partitions[0]; return p.Leader == 1 && len(p.ISR) == 1 })
	for _, acks := range []kgo.Acks{kgo.AllISRAcks(), kgo.LeaderAck()} { // after a crash, the followers would go on without either
		alone := client(t, first, kgo.RecordRetries(0), kgo.DisableIdempotentWrite(), kgo.RequiredAcks(acks))
		if err := alone.ProduceSync(testContext(t), &kgo.Record{Topic: "late"}).FirstErr(); !errors.Is(err, kerr.NotEnoughReplicas) {
			t.Errorf("a write to a single copy with the acks %v: %v", acks, err)
		}
	}
}

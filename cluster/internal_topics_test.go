package cluster

import (
	"fmt"
	"testing"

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

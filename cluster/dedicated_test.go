package cluster

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// longSessions keeps a busy machine from fencing brokers.
var longSessions = []string{"broker.session.timeout.ms", "3600000", "broker.heartbeat.interval.ms", "100"}

// dedicatedSettings are those of node 1 as the only controller, and those of its brokers.
func dedicatedSettings(t *testing.T) (controller, broker []string) {
	address := freeAddresses(t, 1)[0]
	shared := append([]string{"controller.quorum.voters", "1@" + address, "offsets.topic.num.partitions", "2"}, longSessions...)
	return slices.Concat(shared, []string{"process.roles", "controller", "listeners", "CONTROLLER://" + address, "log.dirs", t.TempDir()}),
		slices.Concat(shared, []string{"process.roles", "broker"})
}

// TestDedicatedController: a node with process.roles=controller is ready without being a broker.
func TestDedicatedController(t *testing.T) {
	asController, asBroker := dedicatedSettings(t)
	controller, stop := startNode(t, 1, asController...)
	for _, c := range controller.readiness.conditions() {
		if c.Problem != "" {
			t.Errorf("not ready: %+v", c)
		}
	}
	broker, _ := startNode(t, 2, asBroker...)
	if _, ok := broker.image().Broker(1); ok {
		t.Fatal("the controller has registered as a broker")
	}
	cl := client(t, broker, kgo.DefaultProduceTopic("t"))
	createTopic(t, cl, "t", 2, nil)
	if err := cl.ProduceSync(testContext(t), &kgo.Record{}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 1, -1)
	waitFor(t, "a commit", func() bool {
		r, err := kadm.NewClient(cl).CommitOffsets(testContext(t), "g", offsets)
		return err == nil && r.Error() == nil
	})
	if replicas := broker.topic(t, "__consumer_offsets").Partitions[0].Replicas; !slices.Equal(replicas, []int32{2}) {
		t.Errorf("__consumer_offsets has the replicas %v", replicas)
	}

	stop()
	controller, _ = startNode(t, 1, asController...)
	createTopic(t, cl, "after", 1, nil)
	if logs := controller.logs.Logs(); len(logs) != 1 {
		t.Errorf("the controller has %d logs, and needs only that of the metadata", len(logs))
	}
}

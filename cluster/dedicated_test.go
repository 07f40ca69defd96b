//go:build e2e

package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/internal/testkit"
)

// longSessions keeps a busy machine from fencing brokers.
var longSessions = []string{"broker.session.timeout.ms", "3600000", "broker.heartbeat.interval.ms", "100"}

// dedicatedSettings returns the settings for node 1 as the only controller, and the settings for its brokers.
func dedicatedSettings(t *testing.T) (controller, broker []string) {
	layout, shared := newLayout(t, testkit.Controller), append([]string{"offsets.topic.num.partitions", "2"}, longSessions...)
	return layout.Settings(1, shared...),
		slices.Concat(shared, []string{"process.roles", "broker", "controller.quorum.voters", layout.Voters()})
}

// TestDedicatedController: a node with process.roles=controller is ready without being a broker.
func TestDedicatedController(t *testing.T) {
	t.Parallel()
	asController, asBroker := dedicatedSettings(t)
	controller, stop := startNode(t, 1, append(asController, "metrics.listeners", "http://127.0.0.1:0")...)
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
	has(t, scrape(t, controller, "text/plain"), "kserver_controller_active 1", "kserver_controller_brokers 1", "kserver_controller_topics 2")

	stop()
	controller, _ = startNode(t, 1, asController...)
	createTopic(t, cl, "after", 1, nil)
	if logs := controller.logs.Logs(); len(logs) != 1 {
		t.Errorf("the controller has %d logs, and needs only that of the metadata", len(logs))
	}
}

// assignTopic creates a topic with one partition on these brokers.
func assignTopic(t *testing.T, cl *kgo.Client, name string, replicas ...int32) {
	t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}}
	if resp, err := req.RequestWith(testContext(t), cl); err != nil || resp.Topics[0].ErrorCode != 0 {
		t.Fatal(err, resp)
	}
}

// TestBrokerThatBecomesADedicatedController: a replica with the only copy of its records stays until the operator drains it.
func TestBrokerThatBecomesADedicatedController(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", []string{"broker,controller", "broker", "broker"}, "broker.session.timeout.ms", "3000")
	combined := slices.Clone(c.settings[0])
	c.start(1, 2, 3)
	cl := client(t, c.nodes[1], kgo.MetadataMinAge(50*time.Millisecond))
	admin := kadm.NewClient(cl)
	partition := func(topic string) *metadata.Partition { return c.nodes[1].topic(t, topic).Partitions[0] }
	assignTopic(t, cl, "records", 1)
	if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "records"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	controllerListener := "CONTROLLER://" + c.nodes[0].controllerAddress()
	c.stop(1)
	c.set(1, "process.roles", "controller", "listeners", controllerListener)
	c.start(1)
	if p := partition("records"); !slices.Equal(p.Replicas, []int32{1}) {
		t.Fatalf("the only copy of records was given up: %+v", p)
	}

	c.stop(1)
	c.settings[0] = combined
	c.start(1)
	var drain kadm.AlterPartitionAssignmentsReq
	drain.Assign("records", 0, []int32{2})
	if r, err := admin.AlterPartitionAssignments(testContext(t), drain); err != nil || r.Error() != nil {
		t.Fatal(err, r.Error())
	}
	waitFor(t, "the end of the move", func() bool { return slices.Equal(partition("records").Replicas, []int32{2}) })
	consume(t, c.nodes[1], "records", 1)
}

// TestDedicatedControllerJoins: a new dedicated controller finds the quorum by its bootstrap servers and becomes a voter.
func TestDedicatedControllerJoins(t *testing.T) {
	t.Parallel()
	dedicated := []string{"process.roles", "controller", "listeners", "CONTROLLER://127.0.0.1:0"}
	first, _ := startNode(t, 1, dedicated...)
	second, _ := startNode(t, 2, append(dedicated,
		"controller.quorum.bootstrap.servers", first.controllerAddress(), "controller.quorum.auto.join.enable", "true")...)
	waitFor(t, "a second voter", func() bool { return len(second.control.Controllers()) == 2 })
	if brokers := second.image().Brokers(); len(brokers) > 0 {
		t.Errorf("%d brokers are registered", len(brokers))
	}
}

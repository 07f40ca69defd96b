package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/protocol"
	"kserver/protocol/operations"
)

func (f *fleet) changeState(change operations.AlterNodeState) *protocol.Error {
	return wait(f.t.Context(), func(t time.Duration, done func(*protocol.Error)) { f.AlterNodeState(t, change, done) })
}

// force sets the state of a node without the checks.
func (f *fleet) force(id int32, state operations.NodeState) {
	f.t.Helper()
	if err := f.changeState(operations.AlterNodeState{Node: id, State: state, Force: true}); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) refuses(change operations.AlterNodeState, code protocol.ErrorCode, text string) {
	f.t.Helper()
	if err := f.changeState(change); err == nil || err.Code != code || !strings.Contains(err.Message, text) {
		f.t.Errorf("%+v: %v, want %s with %q", change, err, code, text)
	}
}

func (f *fleet) nodeState(id int32) metadata.NodeState {
	got := make(chan metadata.NodeState, 1)
	f.cfg.Executor.Post(func() { got <- f.draft.NodeState(id) })
	return <-got
}

// setISR changes the ISR of a topic's only partition, as its leader would.
func (f *fleet) setISR(topic *metadata.Topic, isr ...int32) {
	f.t.Helper()
	p := f.partition(topic.Name)
	if r := f.alter(topic, p.Leader, p.LeaderEpoch, p.PartitionEpoch, isr...); r.ErrorCode != 0 {
		f.t.Fatalf("%+v", r)
	}
}

func (f *fleet) ledBy(topic string, want int32) {
	f.t.Helper()
	if got := f.partition(topic).Leader; got != want {
		f.t.Errorf("%s is led by %d, want %d", topic, got, want)
	}
}

func TestMaintenanceKeepsLeadershipAway(t *testing.T) {
	f := newFleet(t)
	topic := f.topic("t", 2, 3, 4)
	f.topic("second", 3, 2, 4)
	f.topic("single", 2)
	f.force(2, operations.InMaintenance)
	f.expect("t", "3 1 [2 3 4]")
	f.ledBy("single", 2)
	f.topic("new", 2, 4)
	f.ledBy("new", 4)

	f.join(2, 2)
	f.setISR(topic, 3, 4, 2)
	outcomes, _ := f.ElectLeaders(t.Context(), ElectPreferred, []TopicPartitions{{"t", []int32{0}}})
	if err := outcomes[0].Partitions[0].Err; protocol.CodeOf(err) != protocol.PreferredLeaderNotAvailable ||
		!strings.Contains(err.Error(), "maintenance") {
		t.Errorf("preferred election: %v", err)
	}
	f.gone(3)
	f.ledBy("t", 4)

	// It leads as the only candidate, and until another replica is in sync.
	f.gone(4)
	f.ledBy("t", 2)
	f.join(3, 2)
	f.setISR(topic, 2, 3)
	f.ledBy("t", 3)

	f.force(2, operations.InService)
	f.ledBy("t", 2)
}

func TestReassignmentPassesOverMaintenance(t *testing.T) {
	f := newFleet(t)
	f.topic("t", 4, 2, 3)
	f.force(2, operations.InMaintenance)
	shrink := Reassignment{Topic: "t", Partitions: []PartitionReassignment{{0, []int32{2, 3}}}}
	if _, err := f.AlterReassignments(t.Context(), []Reassignment{shrink}); err != nil {
		t.Fatal(err)
	}
	f.expect("t", "3 1 [2 3]")
}

func TestNodeStateRefusals(t *testing.T) {
	type change = operations.AlterNodeState
	f := newFleetWith(t, func(c *Config) { c.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return 2 } })
	topic := f.topic("t", 2, 3, 4)
	f.refuses(change{Node: 9, State: operations.Draining, Force: true}, protocol.BrokerIDNotRegistered, "no node 9")
	f.refuses(change{Node: 2, State: "asleep"}, protocol.InvalidRequest, "asleep")

	f.setISR(topic, 2, 3)
	f.refuses(change{Node: 2, State: operations.InMaintenance}, protocol.PolicyViolation, "not safe")
	f.setISR(topic, 2, 3, 4)
	if err := f.changeState(change{Node: 2, State: operations.InMaintenance, ValidateOnly: true}); err != nil || f.nodeState(2) != "" {
		t.Errorf("validation: %v, state %q", err, f.nodeState(2))
	}
	for range 2 {
		if err := f.changeState(change{Node: 2, State: operations.InMaintenance}); err != nil {
			t.Error(err)
		}
	}
	f.refuses(change{Node: 3, State: operations.InMaintenance}, protocol.PolicyViolation, "Node 2 is already in maintenance")

	f.force(2, operations.Draining)
	f.refuses(change{Node: 2, State: operations.InMaintenance, Force: true}, protocol.InvalidRequest, "is draining")
	f.refuses(change{Node: 1, State: operations.Draining}, protocol.PolicyViolation, "only 2 broker(s)")
	f.force(1, operations.Draining)
	f.force(3, operations.Draining)
	f.refuses(change{Node: 4, State: operations.Draining, Force: true}, protocol.InvalidRequest, "No other broker")
}

func TestDrainingNeedsDiskSpace(t *testing.T) {
	f := newFleet(t)
	f.topic("t", 2, 3)
	report := func(free int64) {
		f.cfg.Executor.Post(func() {
			f.evidence.Usage()[1] = &metadata.Usage{Dirs: []metadata.DirUsage{{Used: 1000}}}
			f.evidence.Usage()[4] = &metadata.Usage{Dirs: []metadata.DirUsage{{Used: 1000, Free: free}}}
		})
	}
	drain := operations.AlterNodeState{Node: 2, State: operations.Draining}
	report(0) // broker 3 has room, but also a replica
	f.refuses(drain, protocol.PolicyViolation, "too little disk space")
	report(500)
	if err := f.changeState(drain); err != nil {
		t.Error(err)
	}
}

func TestNodeStateNeedsFeature(t *testing.T) {
	_, records := wideCluster(2, 1, 1)
	s := newStepped(t, testConfig(), append(records, &metadata.RegisterBrokerRecord{Broker: *brokerRunning(9, "kafka")})...)
	if err := s.checkNodeState(s.draft, 1, metadata.NodeDraining, true); !strings.Contains(fmt.Sprint(err), metadata.NeedsOwnFeatures) {
		t.Error(err)
	}
}

// A partition that is placed only on fenced brokers has an empty ISR, and so never gets a leader.
func TestPlacementPrefersMaintenanceToFencedBrokers(t *testing.T) {
	f := newFleet(t)
	f.force(2, operations.InMaintenance)
	f.force(1, operations.Draining)
	f.gone(3)
	f.gone(4)
	for name, factor := range map[string]int16{"one": 1, "two": 2} {
		created := f.CreateTopics(t.Context(), []CreatableTopic{{Name: name, NumPartitions: 8, ReplicationFactor: factor}}, false, nil)[0]
		for _, p := range created.Topic.Partitions {
			if p.Leader != 2 {
				t.Errorf("topic %s has the partition %+v", name, p)
			}
		}
	}
}

func TestPlacementAvoidsNodesOutOfService(t *testing.T) {
	f := newFleet(t)
	f.force(2, operations.InMaintenance)
	f.force(3, operations.Draining)
	create := func(name string, factor int16) TopicResult {
		return f.CreateTopics(t.Context(), []CreatableTopic{{Name: name, NumPartitions: 8, ReplicationFactor: factor}}, false, nil)[0]
	}
	for name, want := range map[string][]int32{"two": {1, 4}, "three": {1, 2, 4}} {
		for _, p := range create(name, int16(len(want))).Topic.Partitions {
			if !idset.Equal(p.Replicas, want) || p.Replicas[0] == 2 {
				t.Errorf("topic %s has the replicas %v", name, p.Replicas)
			}
		}
	}
	if err := create("four", 4).Err; err == nil || !strings.Contains(err.Message, "a broker is draining") {
		t.Error(err)
	}
	manual := CreatableTopic{Name: "manual", NumPartitions: -1, ReplicationFactor: -1, Assignments: []Assignment{{0, []int32{3}}}}
	outcomes, _ := f.AlterReassignments(t.Context(), []Reassignment{{Topic: "two", Partitions: []PartitionReassignment{{0, []int32{1, 3}}}}})
	created := f.CreateTopics(t.Context(), []CreatableTopic{manual}, false, nil)
	for _, err := range []*protocol.Error{created[0].Err, outcomes[0].Partitions[0].Err} {
		if err == nil || err.Code != protocol.InvalidReplicaAssignment || !strings.Contains(err.Message, "drain 3 --cancel") {
			t.Error(err)
		}
	}

	f.force(1, operations.InMaintenance)
	f.force(4, operations.InMaintenance)
	if err := create("last", 1).Err; err != nil {
		t.Errorf("with all brokers in maintenance: %v", err)
	}
}

func TestGrowthAvoidsNodesOutOfService(t *testing.T) {
	g := newGrowing(t, offsetsTopic, 1)
	g.apply(g.broker(2, "b"), g.broker(3, "c"), g.broker(4, "d"),
		metadata.NodeStateRecord(2, metadata.NodeInMaintenance), metadata.NodeStateRecord(3, metadata.NodeDraining))
	g.now.Advance(growthDelayFenced)
	if got := g.growthTargets(g.draft, g.draft.TopicNotes(g.topic())); !slices.Equal(got, []int32{1, 4}) {
		t.Error(got)
	}
}

func TestUnregisteringForgetsState(t *testing.T) {
	f := newFleetWith(t, func(c *Config) { c.InQuorum = func(id int32) bool { return id == 7 } })
	unregister := func(id int32, want metadata.NodeState) {
		t.Helper()
		err := wait(t.Context(), func(t time.Duration, done func(*protocol.Error)) { f.UnregisterBroker(t, id, done) })
		if got := f.nodeState(id); err != nil || got != want {
			t.Errorf("node %d: %v, state %q, want %q", id, err, got, want)
		}
	}
	f.force(2, operations.Draining)
	unregister(2, metadata.NodeDraining) // it still runs
	f.join(2, 2)
	f.gone(2)
	unregister(2, metadata.NodeInService)
	f.force(7, operations.Draining)
	unregister(7, metadata.NodeInService)
}

package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/protocol"
)

// uncleanByTopic reads unclean.leader.election.enable from the topic alone.
func uncleanByTopic(c *Config) {
	c.Unclean = func(_ *metadata.MetadataImage, t *metadata.Topic) bool {
		return t.Configs[elect.UncleanElectionKey] == "true"
	}
}

func (f *fleet) allowUnclean() {
	f.t.Helper()
	if r := f.AlterConfigs(f.t.Context(), []ConfigAlteration{{
		Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"},
		Changes:  []ConfigChange{{Name: elect.UncleanElectionKey, Value: "true"}},
	}}, false); r[0] != nil {
		f.t.Fatal(r[0])
	}
}

// assign reports which log directory of a broker holds a topic's only partition.
func (f *fleet) assign(topic *metadata.Topic, id int32, dir [16]byte) {
	f.t.Helper()
	req := kmsg.NewPtrAssignReplicasToDirsRequest()
	req.BrokerID, req.BrokerEpoch = id, f.epochs[id]
	req.Directories = []kmsg.AssignReplicasToDirsRequestDirectory{{ID: dir, Topics: []kmsg.AssignReplicasToDirsRequestDirectoryTopic{{
		TopicID: topic.ID, Partitions: []kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{{}},
	}}}}
	if r := serve[*kmsg.AssignReplicasToDirsResponse](f.node, req); r.ErrorCode != 0 {
		f.t.Fatalf("%+v", r)
	}
}

// TestElectionFollowsEvent: every event that makes another leader possible triggers an election.
func TestElectionFollowsEvent(t *testing.T) {
	for name, test := range map[string]struct {
		event func(f *fleet)
		want  int32
	}{
		"the leader is unregistered": {func(f *fleet) {
			f.topic("t", 2, 3)
			unregister := func(timeout time.Duration, done func(*protocol.Error)) { f.UnregisterBroker(timeout, 2, done) }
			if err := wait(t.Context(), unregister); err != nil {
				f.t.Fatal(err)
			}
		}, 3},
		"unclean elections are enabled": {func(f *fleet) {
			f.topic("t", 2, 3)
			f.gone(3)
			f.gone(2)
			f.join(3, 2)
			f.allowUnclean()
		}, 3},
		"the only replica is on a new disk": {func(f *fleet) {
			topic := f.topic("t", 2)
			f.gone(2)
			f.joinWith(2, 2, [16]byte{99})
			f.assign(topic, 2, [16]byte{99})
		}, 2},
		"the leader's replica is in an offline directory": {func(f *fleet) {
			f.assign(f.topic("t", 2, 3), 2, [16]byte{99})
		}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleetWith(t, uncleanByTopic)
			test.event(f)
			if got := f.partition("t").Leader; got != test.want {
				t.Errorf("the leader is %d, want %d", got, test.want)
			}
		})
	}
}

// TestNewControllerElects: a new controller runs the elections that its predecessor missed, or that
// only its own settings allow.
func TestNewControllerElects(t *testing.T) {
	now := clock.NewManual(time.Unix(1_000_000, 0))
	cfg := testConfig()
	cfg.Clock, cfg.SessionTimeout = now, testSession
	cfg.Unclean = func(*metadata.MetadataImage, *metadata.Topic) bool { return true }
	s := newStepped(t, cfg,
		&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 2, Fenced: true}},
		&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 3}},
		&metadata.TopicRecord{Name: "t", ID: metadata.UUID{9}},
		&metadata.PartitionRecord{TopicID: metadata.UUID{9}, Partition: placed(metadata.NoLeader, []int32{2, 3}, []int32{2})})
	now.Advance(testSession / 2)
	s.Serve(&kmsg.BrokerHeartbeatRequest{BrokerID: 3}, func(kmsg.Response) {})
	now.Advance(testSession / 2)
	if topic, _ := s.draft.Topic("t"); topic.Partitions[0].Leader != 3 {
		t.Errorf("the leader is %d", topic.Partitions[0].Leader)
	}
}

// TestNewControllerDropsELR: the controllers were restarted with a lower min.insync.replicas, so that
// writes can continue without a dead replica. The leader commits nothing until that replica has left
// the ELR.
func TestNewControllerDropsELR(t *testing.T) {
	for minISR, want := range map[int]int{1: 0, 2: 1} {
		now := clock.NewManual(time.Unix(1_000_000, 0))
		cfg := testConfig()
		cfg.Clock, cfg.SessionTimeout = now, testSession
		cfg.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return minISR }
		p := placed(3, []int32{2, 3}, []int32{3})
		p.ELR = []int32{2}
		s := newStepped(t, cfg,
			&metadata.FeatureLevelRecord{Name: metadata.EligibleReplicasFeature, Level: 1},
			&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 2, Fenced: true}},
			&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 3}},
			&metadata.TopicRecord{Name: "t", ID: metadata.UUID{9}},
			&metadata.PartitionRecord{TopicID: metadata.UUID{9}, Partition: p})
		now.Advance(testSession / 2)
		s.Serve(&kmsg.BrokerHeartbeatRequest{BrokerID: 3}, func(kmsg.Response) {})
		now.Advance(testSession / 2)
		if topic, _ := s.draft.Topic("t"); len(topic.Partitions[0].ELR) != want {
			t.Errorf("min.insync.replicas=%d: %+v", minISR, topic.Partitions[0])
		}
	}
}

// TestCancelNeedsUncleanElection: only a replica that is being added is in sync.
func TestCancelNeedsUncleanElection(t *testing.T) {
	f := newFleetWith(t, uncleanByTopic)
	topic := f.topic("t", 2)
	move := func(to []int32) *protocol.Error {
		r, err := f.AlterReassignments(t.Context(), []Reassignment{{Topic: "t", Partitions: []PartitionReassignment{{0, to}}}})
		if err != nil {
			t.Fatal(err)
		}
		return r[0].Partitions[0].Err
	}
	if err := move([]int32{3, 4}); err != nil {
		t.Fatal(err)
	}
	p := f.partition("t")
	f.alter(topic, 2, p.LeaderEpoch, p.PartitionEpoch, 2, 3)
	f.join(2, 2)
	f.expect("t", "3 1 [3] +[3 4] -[2]")
	if err := move(nil); err == nil || err.Code != protocol.InvalidReplicaAssignment {
		t.Errorf("without unclean elections: %v", err)
	}
	f.allowUnclean()
	if err := move(nil); err != nil {
		t.Errorf("with unclean elections: %v", err)
	}
	f.expect("t", "2 2 [2]")
}

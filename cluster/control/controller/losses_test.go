package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// withoutLeader creates the topic "t" on brokers 2 and 3, then takes down broker 3 and then broker 2.
func withoutLeader(t *testing.T, minISR int) *fleet {
	f := newFleetWith(t, func(c *Config) { c.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return minISR } })
	f.topic("t", 2, 3)
	f.gone(3)
	f.gone(2)
	return f
}

// joinAfterLoss starts a broker whose replica of "t" is empty, or may have lost records. Its report
// includes a duplicate entry and an entry for a partition that does not exist.
func (f *fleet) joinAfterLoss(id int32, empty bool) {
	f.t.Helper()
	extent := map[bool]metadata.LossExtent{true: metadata.LostAll, false: metadata.LostPerhaps}[empty]
	topic, _ := f.Image().Topic("t")
	f.losses = []metadata.Loss{{TopicID: topic.ID, Extent: extent}, {TopicID: topic.ID, Extent: extent}, {TopicID: topic.ID, Index: 7}}
	f.join(id, 2)
}

// TestLossesOfEqualPartitions: an image stores equal neighbours as one value, but each has its own loss.
func TestLossesOfEqualPartitions(t *testing.T) {
	f := newFleetWith(t, func(c *Config) { c.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return 2 } })
	topic := f.CreateTopics(t.Context(), []CreatableTopic{{
		Name: "t", NumPartitions: -1, ReplicationFactor: -1, Assignments: []Assignment{{0, []int32{2, 3}}, {1, []int32{2, 3}}},
	}}, false, nil)[0].Topic
	f.gone(3)
	f.gone(2)
	f.losses = []metadata.Loss{{TopicID: topic.ID}, {TopicID: topic.ID, Index: 1}}
	f.join(3, 2)
	(&damageCase{fleet: f}).onExecutor(func() { topic, _ = f.draft.Topic("t") })
	for i, p := range topic.Partitions {
		if p.Leader != metadata.NoLeader {
			t.Errorf("partition %d: %+v", i, p)
		}
	}
}

// TestLastCandidateIsEmpty: committed records are certainly lost, so the partition waits for the operator.
func TestLastCandidateIsEmpty(t *testing.T) {
	o := newOrders(t, orderSetup{factor: 3, minISR: 1})
	for _, id := range trio {
		o.halt(id, crashes)
		o.passTime()
	}
	o.restart(2, intact)
	o.restart(3, intact)
	o.restart(4, emptyDisk)
	if o.passTime(); o.state.Leader != metadata.NoLeader {
		t.Errorf("%+v", o.state)
	}
}

// TestEmptyReplicaLeavesISR: without eligible leader replicas the last replica in sync is kept in the ISR.
func TestEmptyReplicaLeavesISR(t *testing.T) {
	f := newFleet(t)
	if err := f.UpdateFeatures(t.Context(), []FeatureUpdate{{metadata.EligibleReplicasFeature, 0, SafeDowngrade}}, false); err != nil {
		t.Fatal(err)
	}
	f.topic("t", 2, 3)
	f.gone(3)
	f.gone(2)
	f.expectEligible("-1 [2] [] []")
	f.joinAfterLoss(2, true)
	f.expectEligible("-1 [] [] []")
}

// TestUntrustedReport: a broker's loss report is used only if it refers to the broker's last registration.
func TestUntrustedReport(t *testing.T) {
	f := withoutLeader(t, 2)
	f.epochs[3]-- // as with a disk restored from a snapshot
	f.join(3, 2)
	f.expectEligible("-1 [] [2] [2 3]")

	req := &kmsg.BrokerHeartbeatRequest{BrokerID: 3, BrokerEpoch: f.epochs[3]}
	req.UnknownTags.Set(protocol.TagLosses, []byte{1})
	if r := serve[*kmsg.BrokerHeartbeatResponse](f.node, req); r.ErrorCode != int16(protocol.InvalidRequest) {
		t.Errorf("a malformed report: %+v", r)
	}
}

// TestUncleanElectionPrefersShortReplica: the last candidate, broker 2, is gone permanently. A replica
// that may have all records is preferred to one that is known to lag; an empty replica is not.
func TestUncleanElectionPrefersShortReplica(t *testing.T) {
	for empty, want := range map[bool]string{false: "3 [3] [] []", true: "4 [4] [] []"} {
		f := newFleetWith(t, func(c *Config) { c.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return 2 } })
		f.topic("t", 4, 3, 2)
		f.gone(4)
		f.gone(2)
		f.gone(3)
		f.join(4, 2)
		if !empty {
			f.joinAfterLoss(3, false)
		}
		unregister := func(timeout time.Duration, done func(*protocol.Error)) { f.UnregisterBroker(timeout, 2, done) }
		if err := wait(t.Context(), unregister); err != nil {
			t.Fatal(err)
		}
		if empty {
			f.joinAfterLoss(3, true)
		}
		if _, err := f.ElectLeaders(t.Context(), ElectUnclean, nil); err != nil {
			t.Fatal(err)
		}
		f.expectEligible(want)
	}
}

// TestRepeatedRegistration: a broker registers twice if the first response is lost. After a clean shutdown
// it must stay eligible, because it may have the only complete replica.
func TestRepeatedRegistration(t *testing.T) {
	for _, test := range []struct {
		name        string
		clean       bool
		secondStart byte
		want        string
	}{
		{"clean", true, 2, "-1 [] [2 3] [2]"},
		{"unclean", false, 2, "-1 [] [2] [2 3]"},
		{"restarted in between", true, 3, "-1 [] [2] [2 3]"},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := withoutLeader(t, 2)
			for _, start := range []byte{2, test.secondStart} {
				req := kmsg.NewPtrBrokerRegistrationRequest()
				req.BrokerID, req.IncarnationID, req.LogDirs, req.Features = 3, [16]byte{3, start}, [][16]byte{{3}}, ownFeatures()
				if test.clean {
					req.PreviousBrokerEpoch = f.epochs[3]
				}
				if r := serve[*kmsg.BrokerRegistrationResponse](f.node, req); r.ErrorCode != 0 {
					t.Fatalf("%+v", r)
				}
			}
			f.expectEligible(test.want)
		})
	}
}

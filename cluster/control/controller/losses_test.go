package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// withoutLeader has the topic "t" on brokers 2 and 3, of which first 3 and then 2 has gone.
func withoutLeader(t *testing.T, minISR int) *fleet {
	f := newFleetWith(t, func(c *Config) { c.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return minISR } })
	f.topic("t", 2, 3)
	f.gone(3)
	f.gone(2)
	return f
}

// joinAfterLoss starts a broker whose replica of "t" is empty, or possibly short. The report has a
// repeated entry and one of a partition that does not exist.
func (f *fleet) joinAfterLoss(id int32, empty bool) {
	f.t.Helper()
	topic, _ := f.Image().Topic("t")
	f.losses = []metadata.Loss{{TopicID: topic.ID, Empty: empty}, {TopicID: topic.ID, Empty: empty}, {TopicID: topic.ID, Index: 7}}
	f.join(id, 2)
}

// TestShortReplicaBeatsEmptyOne: in whichever order they return, the replica that may have everything leads.
func TestShortReplicaBeatsEmptyOne(t *testing.T) {
	for _, short := range []int32{2, 3} {
		for _, order := range [][]int32{{2, 3}, {3, 2}} {
			f := withoutLeader(t, 2)
			for i, id := range order {
				f.joinAfterLoss(id, id != short)
				if want := []int32{metadata.NoLeader, short}[i]; f.partition("t").Leader != want {
					t.Errorf("short is %d, %v have returned: %+v", short, order[:i+1], f.partition("t"))
				}
			}
		}
	}
}

// TestLastCandidateIsEmpty: it takes an unclean election, and that prefers a replica with records.
func TestLastCandidateIsEmpty(t *testing.T) {
	for _, test := range []struct {
		otherReturns bool
		want         string
	}{{true, "3 [3] [] []"}, {false, "2 [2] [] []"}} {
		f := withoutLeader(t, 1)
		f.joinAfterLoss(2, true)
		if test.otherReturns {
			f.join(3, 2)
		}
		f.expectEligible("-1 [] [] [2]")
		if _, err := f.ElectLeaders(t.Context(), ElectUnclean, nil); err != nil {
			t.Fatal(err)
		}
		f.expectEligible(test.want)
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

// TestUntrustedReport: what a broker has tracked counts only if it is about its last registration.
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

// TestUncleanElectionPrefersShortReplica: the last candidate, 2, is gone for good. A replica that may have
// everything beats one that is known to lag, and an empty one does not.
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

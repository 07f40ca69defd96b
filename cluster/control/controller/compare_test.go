package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/internal/idset"
)

// inDoubtCase returns a partition on brokers 2 to 4 that has no leader. The brokers in kafka do not answer.
func inDoubtCase(t *testing.T, elr, lastKnown []int32, kafka ...int32) *leaderless {
	l := &leaderless{now: clock.NewManual(time.Unix(1_000_000, 0))}
	cfg := testConfig()
	cfg.Clock = l.now
	records := []metadata.Record{&metadata.FeatureLevelRecord{Name: metadata.EligibleReplicasFeature, Level: 1}}
	for _, id := range kafka {
		records = append(records, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: id}})
	}
	for _, id := range idset.Without(trio, kafka...) {
		features := metadata.BrokerFeatures()
		records = append(records, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: id, Features: features}})
	}
	p := metadata.Partition{Leader: metadata.NoLeader, Replicas: trio, ELR: elr, LastKnownELR: lastKnown}
	l.stepped = newStepped(t, cfg, append(records,
		&metadata.TopicRecord{Name: "t", ID: metadata.UUID{9}}, &metadata.PartitionRecord{TopicID: metadata.UUID{9}, Partition: p})...)
	l.Post(l.reconcileInherited)
	return l
}

func TestComparison(t *testing.T) {
	type ids = []int32
	type logs = [3][3]int64 // of brokers 2 to 4: the last epoch, its start, and the log end offset
	for name, c := range map[string]struct {
		elr, lastKnown, kafka ids
		logs                  logs
		want                  int32
		unclean               int64
	}{
		"equal logs":                 {ids{3}, ids{3}, nil, logs{{1, 0, 6}, {1, 0, 6}, {1, 0, 6}}, 3, 0},
		"a deposed leader diverges":  {ids{3}, ids{3}, nil, logs{{2, 5, 9}, {1, 0, 6}, {1, 0, 4}}, 3, 0},
		"the witness is an old copy": {ids{3}, ids{3}, nil, logs{{2, 6, 9}, {1, 0, 6}, {1, 0, 4}}, 2, 1},
		"an uncommitted tail":        {ids{3, 4}, ids{3, 4}, nil, logs{{1, 0, 7}, {1, 0, 6}, {1, 0, 6}}, 2, 0},
		"no witness":                 {nil, ids{3, 4}, nil, logs{{1, 0, 4}, {1, 0, 5}, {1, 0, 6}}, 4, 1},
		"all records have expired":   {ids{3, 4}, ids{3, 4}, nil, logs{{1, 0, 10}, {-1, 30, 30}, {-1, 30, 30}}, 3, 0},
		"an unusable candidate":      {ids{3, 4}, ids{3, 4}, nil, logs{{1, 0, 6}, {1, 0, 6}, {-1, -1, -1}}, -1, 0},
		"an unusable other replica":  {ids{3}, ids{3}, nil, logs{{1, 0, 6}, {1, 0, 6}, {-1, -1, -1}}, 3, 0},
		"Kafka's last leader":        {nil, ids{4, 3}, ids{2, 3, 4}, logs{}, 4, 1},
		"a witness beside Kafka":     {ids{3}, ids{4, 3}, ids{2, 4}, logs{1: {1, 0, 6}}, 3, 0},
		"emptied, beside Kafka":      {nil, ids{3}, ids{2, 4}, logs{1: {-1, 0, 0}}, -1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			l := inDoubtCase(t, c.elr, c.lastKnown, c.kafka...)
			for i, log := range c.logs {
				if ends := l.beat(trio[i], nil); len(ends) > 0 {
					ends[0].LastEpoch, ends[0].EpochLength, ends[0].Offset = int32(log[0]), log[2]-log[1], log[2]
					l.beat(trio[i], ends)
				}
			}
			l.expectLeader(t, c.want)
			l.decide(nil)
			if n := l.Metrics().UncleanElections.Load(); n != c.unclean {
				t.Errorf("%d unclean elections, want %d", n, c.unclean)
			}
		})
	}
}

// TestComparisonHasNoTimeout: broker 4 answers late, and broker 3 cannot open its log at first.
func TestComparisonHasNoTimeout(t *testing.T) {
	l := inDoubtCase(t, []int32{2, 3}, []int32{2, 3})
	l.answer(2, 1, 5)
	l.answer(3, -1, -1)
	for range 3 * evidence.InquiryTimeout / time.Second {
		l.now.Advance(time.Second)
		l.answer(3, 1, 7)
		l.beat(4, nil)
		l.expectLeader(t, metadata.NoLeader)
	}
	l.answer(4, 1, 6)
	l.expectLeader(t, 3)
}

// TestQuestionWaitsForTheMetadata: until a broker knows that the partition has no leader, its log may grow.
func TestQuestionWaitsForTheMetadata(t *testing.T) {
	l := newLeaderless(t, true)
	l.beat(3, nil)
	l.Serve(&kmsg.BrokerHeartbeatRequest{BrokerID: 3, CurrentMetadataOffset: l.draft.Version - 1}, func(kmsg.Response) {})
	if len(l.evidence.QuestionsFor(3)) > 0 {
		t.Error("a broker that still follows the old leader is asked")
	}
}

// TestUncleanElectionAvoidsAnEmptyLog: a broker that cannot answer has no less.
func TestUncleanElectionAvoidsAnEmptyLog(t *testing.T) {
	l := inDoubtCase(t, nil, nil, 3, 4)
	l.ElectLeaders(time.Minute, ElectUnclean, nil, func(Outcomes) {})
	l.answer(2, -1, 0)
	l.expectLeader(t, 3)
}

// TestCompleteReplicaIsCompared: broker 3 has shut down cleanly, and broker 2 has crashed.
func TestCompleteReplicaIsCompared(t *testing.T) {
	for name, c := range map[string]struct {
		crashed metadata.LogEnd
		want    int32
	}{
		"equal":                     {metadata.LogEnd{LastEpoch: 1, Offset: 6}, 3},
		"records with acks=1":       {metadata.LogEnd{LastEpoch: 1, Offset: 9}, 2},
		"the same in a later epoch": {metadata.LogEnd{LastEpoch: 2, Offset: 9, EpochLength: 3}, 2},
		"longer, but it diverges":   {metadata.LogEnd{LastEpoch: 2, Offset: 9, EpochLength: 4}, 3},
		"unusable":                  {metadata.LogEnd{LastEpoch: -1, Offset: -1}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			l := inDoubtCase(t, []int32{2, 3}, []int32{2})
			l.Unreachable(4, 0)
			l.answer(3, 1, 6)
			l.expectLeader(t, metadata.NoLeader)
			c.crashed.PartitionID = orderPartition
			l.beat(2, []metadata.LogEnd{c.crashed})
			l.expectLeader(t, c.want)
		})
	}
}

// TestStartThatNeverEnds: a complete replica waits for it only for a while.
func TestStartThatNeverEnds(t *testing.T) {
	o := newOrders(t, orderSetup{factor: 2, minISR: 2})
	o.halt(3, stopsCleanly)
	o.halt(2, crashes)
	o.restart(2, slowly)
	o.restart(3, intact)
	for waited := time.Duration(0); waited <= evidence.InquiryTimeout; waited += time.Second {
		if o.answerAll(); (o.state.Leader == 3) != (waited == evidence.InquiryTimeout) {
			t.Fatalf("after %v: %+v", waited, o.state)
		}
		o.now = o.now.Add(time.Second)
		o.restart(2, slowly)
	}
}

package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/protocol"
)

// leaderless is a partition whose only in-sync replica, 2, is gone. Brokers 3 and 4 lag, and report their log ends.
type leaderless struct {
	*stepped
	now *clock.Manual
}

func newLeaderless(t *testing.T, automatic bool) *leaderless {
	l := &leaderless{now: clock.NewManual(time.Unix(1_000_000, 0))}
	cfg := testConfig()
	cfg.Clock, cfg.Unclean = l.now, func(*metadata.MetadataImage, *metadata.Topic) bool { return automatic }
	features := metadata.BrokerFeatures()
	l.stepped = newStepped(t, cfg,
		&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 2}},
		&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 3, Features: features}},
		&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 4, Features: features}},
		&metadata.TopicRecord{Name: "t", ID: metadata.UUID{9}},
		&metadata.PartitionRecord{TopicID: metadata.UUID{9}, Partition: placed(2, []int32{2, 3, 4}, []int32{2})})
	l.Unreachable(2, 0)
	if !automatic {
		l.ElectLeaders(time.Minute, ElectUnclean, nil, func(o Outcomes) {
			if o.Err != nil || o.Topics[0].Partitions[0].Err != nil {
				t.Errorf("the election failed: %+v", o)
			}
		})
	}
	return l
}

// beat sends a heartbeat with answers, and returns the questions in the response.
func (l *leaderless) beat(broker int32, answers []metadata.LogEnd) (questions []metadata.LogEnd) {
	req := &kmsg.BrokerHeartbeatRequest{BrokerID: broker, CurrentMetadataOffset: l.draft.Version}
	(&metadata.BrokerReport{LogEnds: answers}).Encode(&req.UnknownTags)
	l.Serve(req, func(r kmsg.Response) {
		questions = metadata.DecodeLogEnds(&r.(*kmsg.BrokerHeartbeatResponse).UnknownTags, protocol.TagLogEnds)
	})
	return questions
}

func (l *leaderless) answer(broker, lastEpoch int32, offset int64) {
	ends := l.beat(broker, nil)
	for i := range ends {
		ends[i].LastEpoch, ends[i].Offset = lastEpoch, offset
	}
	l.beat(broker, ends)
}

func (l *leaderless) expectLeader(t *testing.T, want int32) {
	t.Helper()
	if topic, _ := l.draft.Topic("t"); topic.Partitions[0].Leader != want {
		t.Fatalf("the leader is %d, want %d", topic.Partitions[0].Leader, want)
	}
}

func TestUncleanElectionTakesTheMostCompleteReplica(t *testing.T) {
	for name, c := range map[string]struct {
		epoch  int32 // of broker 4; broker 3 ends at offset 100 in epoch 2
		offset int64
		want   int32
	}{"longer": {2, 101, 4}, "shorter": {2, 99, 3}, "equal": {2, 100, 3}, "later epoch": {3, 50, 4}, "unusable": {-1, -1, 3}} {
		for _, automatic := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				l := newLeaderless(t, automatic)
				l.answer(3, 2, 100)
				l.expectLeader(t, metadata.NoLeader)
				l.answer(4, c.epoch, c.offset)
				l.expectLeader(t, c.want)
				l.decide(nil)
				if n := l.Metrics().UncleanElections.Load(); n != 1 {
					t.Errorf("%d unclean elections are counted, want 1", n)
				}
				l.beat(3, nil)
				asked := evidence.Question{PartitionID: metadata.PartitionID{TopicID: metadata.UUID{9}}, LeaderEpoch: 1}
				if _, kept := l.evidence.Answer(asked, &metadata.Broker{ID: 3}); kept {
					t.Error("the inquiry is left")
				}
			})
		}
	}
}

func TestUncleanElectionDoesNotWaitForEver(t *testing.T) {
	for _, automatic := range []bool{true, false} {
		l := newLeaderless(t, automatic)
		l.answer(3, 2, 100)
		for range evidence.InquiryTimeout / time.Second {
			l.expectLeader(t, metadata.NoLeader)
			l.now.Advance(time.Second)
			l.beat(4, nil)
		}
		l.expectLeader(t, 3)
	}
}

// TestUnfinishedCopyIsNotElectedByItself: the only replica restarts during a move.
func TestUnfinishedCopyIsNotElectedByItself(t *testing.T) {
	f := newFleetWith(t, uncleanByTopic)
	f.topic("t", 2)
	f.allowUnclean()
	f.mustMove(3)
	f.gone(2)
	f.expect("t", "-1 1 [] +[3] -[2]")
	f.join(2, 2)
	f.expect("t", "2 2 [2] +[3] -[2]")
}

// TestUncleanElectionCompletesNoMove: the old replica stays until it is back or the operator gives it up.
func TestUncleanElectionCompletesNoMove(t *testing.T) {
	for name, end := range map[string]func(*damageCase){
		"it returns": func(c *damageCase) { c.join(2, 2); c.setISR(3, 2) },
		"it is decommissioned and gone": func(c *damageCase) {
			c.setState(2, metadata.NodeDraining)
			c.expect("t", "3 2 [3] +[3] -[2]")
			c.commit(metadata.NewImage("").BalancerNotes().Set(metadata.GoneNote(2), ""))
		},
		"it is unregistered": func(c *damageCase) {
			_ = wait(t.Context(), func(timeout time.Duration, done func(*protocol.Error)) { c.UnregisterBroker(timeout, 2, done) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newDamageCase(t, 1, 2)
			c.gone(2)
			c.mustMove(3)
			if _, err := c.ElectLeaders(t.Context(), ElectUnclean, nil); err != nil {
				t.Fatal(err)
			}
			c.onExecutor(func() {
				if id := (metadata.PartitionID{TopicID: c.t.ID}); c.draft.CleanSince(id, 1) || !c.draft.CleanSince(id, 2) {
					t.Error("the metadata does not show an unclean election in epoch 2")
				}
			})
			c.join(4, 2)  // any event
			c.mustMove(3) // as a command does that resumes waiting
			c.expect("t", "3 2 [3] +[3] -[2]")
			end(c)
			c.expect("t", "3 3 [3]")
		})
	}
}

// TestUnfinishedCopyOfAnEarlierMoveIsNotElected: the move has got another target before the only replica restarts.
func TestUnfinishedCopyOfAnEarlierMoveIsNotElected(t *testing.T) {
	f := newFleetWith(t, uncleanByTopic)
	f.topic("t", 2)
	f.allowUnclean()
	f.mustMove(3)
	f.mustMove(4)
	f.gone(2)
	f.expect("t", "-1 2 [] +[4] -[2]")
	r, _ := f.AlterReassignments(t.Context(), []Reassignment{{Topic: "t", Partitions: []PartitionReassignment{{0, []int32{3}}}}})
	if r[0].Partitions[0].Err == nil {
		t.Error("the only copy that is running is discarded")
	}
}

// TestRebuiltReplicaStartsEmpty: the leader must forget how far the replica on the failed disk had come, and the new copy
// must not lead before it has caught up.
func TestRebuiltReplicaStartsEmpty(t *testing.T) {
	s := stageWith(t, nil, []int64{100, 100})
	s.cfg.Unclean = func(*metadata.MetadataImage, *metadata.Topic) bool { return true }
	s.assigned("t", 1, 1, 2)
	partition := func() *metadata.Partition { topic, _ := s.draft.Topic("t"); return topic.Partitions[0] }
	s.run(time.Second)
	s.disks[2][0], s.slow[2] = 0, true
	s.run(12 * time.Minute) // the balancer waits for 10
	if p := partition(); p.Directories[1] != stageDir(2, 1) || p.LeaderEpoch != 1 {
		t.Errorf("the rebuild has not begun with a new leader epoch: %+v", p)
	}
	s.down(2)
	s.run(2 * time.Second)
	s.up(2)
	if s.down(1); partition().Leader != metadata.NoLeader {
		t.Errorf("the unfinished copy leads: %+v", partition())
	}
}

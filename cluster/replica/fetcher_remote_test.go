package replica_test

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	. "kserver/cluster/replica"
	"kserver/cluster/replica/fetcher"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/protocol"
)

// ReadState implements RemoteStates.
func (s *simulation) ReadState(_ [16]byte, _ int32, done func(*fetcher.RemoteState, error)) {
	s.clock.AfterFunc(5*time.Millisecond, func() {
		if s.remote == nil {
			done(nil, errors.New("the store is down"))
			return
		}
		done(s.remote, nil)
	})
}

func (n *simNode) offsetForLeaderEpoch(req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	asked, part := req.Topics[0].Partitions[0], kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
	end, err := n.s.replicaOn(n.id).EpochEndOffset(asked.LeaderEpoch, asked.CurrentLeaderEpoch)
	if part.LeaderEpoch, part.EndOffset = end.Epoch, end.EndOffset; err != nil {
		part.ErrorCode = int16(err.Code)
	}
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	resp.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{part}}}
	return resp
}

func (s *simulation) replicaOn(id int32) *Partition {
	p, err := s.nodes[id-1].m.Partition("t", 0)
	if err != nil {
		s.t.Fatal(err)
	}
	return p
}

// tierTen commits ten records on a leader, and moves its whole log to tiered storage.
func (s *simulation) tierTen(leader int32) *fetcher.RemoteState {
	s.t.Helper()
	log := s.replicaOn(leader).Log()
	for range 10 {
		s.produce(0)
	}
	s.run(50 * time.Millisecond)
	if err := log.Seal(); err != nil {
		s.t.Fatal(err)
	}
	sealed, err := engine.UploadsOf(log).OpenSealed(log.LogEndOffset() - 1)
	if err != nil || sealed == nil {
		s.t.Fatal(sealed, err)
	}
	sealed.Range.Release()
	log.SetUploaded(sealed.End)
	if err := s.nodes[leader-1].logs.RunRetention(); err != nil {
		s.t.Fatal(err)
	}
	maps.DeleteFunc(s.acked[0], func(offset int64, _ string) bool { return offset < sealed.End })
	return &fetcher.RemoteState{End: sealed.End, LastEpoch: log.LatestEpoch(), Epochs: sealed.Epochs, Producers: sealed.Producers}
}

// simulateTiered returns three brokers with a tiered partition, of which broker 3 is down.
func simulateTiered(t *testing.T) *simulation {
	s := simulate(t, 1, 3, 1)
	s.settings.Log.Tiered, s.settings.Log.LocalRetentionMs, s.settings.MinISR = true, -1, 1
	s.crash(3)
	s.run(500 * time.Millisecond)
	return s
}

// expectReplica checks the log start, local log start and log end offsets of a replica.
func (s *simulation) expectReplica(id int32, inSync bool, offsets ...int64) {
	s.t.Helper()
	log := s.replicaOn(id).Log()
	got := []int64{log.LogStartOffset(), log.LocalLogStartOffset(), log.LogEndOffset()}
	if isr := s.state(0).ISR; !slices.Equal(got, offsets) || slices.Contains(isr, id) != inSync {
		s.t.Fatalf("broker %d has the offsets %v and the ISR is %v, want %v and in sync: %v", id, got, isr, offsets, inSync)
	}
}

func TestFollowerRestartsAfterRemoteRecords(t *testing.T) {
	s := simulateTiered(t)
	behind := s.tierTen(1)
	state := s.tierTen(1)
	if _, err := s.replicaOn(1).DeleteBelow(4); err != nil {
		t.Fatal(err)
	}
	s.produce(0)
	s.restart(3)
	otherEpoch, tooLong := *state, *state
	otherEpoch.LastEpoch, otherEpoch.Epochs, tooLong.End = 0, []engine.EpochEntry{{}}, 30
	for _, s.remote = range []*fetcher.RemoteState{nil, &otherEpoch, &tooLong} {
		s.run(1500 * time.Millisecond)
		s.expectReplica(3, false, 4, 4, 4)
	}
	s.remote = behind
	s.run(1500 * time.Millisecond)
	s.expectReplica(3, false, 4, 10, 10)
	s.remote = state
	s.run(1500 * time.Millisecond)
	s.expectReplica(3, true, 4, 20, 21)
	s.check(true)

	low := int64(-1)
	s.replicaOn(1).DeleteRecords(15, time.Second, func(lowWatermark int64, _ *protocol.Error) { low = lowWatermark })
	s.run(time.Second)
	if s.expectReplica(3, true, 15, 20, 21); low != 15 {
		t.Errorf("the low watermark is %d, want 15", low)
	}
}

func TestFollowerDivergesBelowLocalStart(t *testing.T) {
	s := simulateTiered(t)
	s.produce(0)
	s.run(50 * time.Millisecond)
	s.crash(2)
	s.run(500 * time.Millisecond)
	s.remote = s.tierTen(1)
	s.crash(1)
	s.restart(2)
	s.run(100 * time.Millisecond)
	s.change(&metadata.PartitionChangeRecord{TopicID: testID, Leader: new(int32(2)), ISR: []int32{2}}) // an unclean election
	s.run(500 * time.Millisecond)
	s.produce(0)
	s.restart(1)
	s.run(time.Second)
	s.expectReplica(1, true, 0, 0, 2)
	s.check(true)
}

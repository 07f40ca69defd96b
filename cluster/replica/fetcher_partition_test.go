package replica_test

import (
	"testing"
	"time"

	"kserver/cluster/metadata"
)

// divergeUncleanly lets broker 1 commit three records alone, and delete those below start. Broker 2 then wins an unclean
// election with its records of an earlier epoch, and broker 1 follows it.
func divergeUncleanly(t *testing.T, earlier int, start int64) *simulation {
	s := simulate(t, 1, 2, 1)
	s.settings.MinISR = 1
	leadAlone := func(id int32, records int) {
		s.restart(id)
		s.run(100 * time.Millisecond)
		s.change(&metadata.PartitionChangeRecord{TopicID: testID, Leader: &id, ISR: []int32{id}})
		s.run(500 * time.Millisecond)
		clear(s.acked[0])
		for range records {
			s.produce(0)
		}
		s.run(100 * time.Millisecond)
	}
	s.crash(1)
	s.crash(2)
	leadAlone(2, earlier)
	s.crash(2)
	leadAlone(1, 3)
	if err := s.replicaOn(1).Log().SetLogStartOffset(start); err != nil {
		t.Fatal(err)
	}
	if err := s.nodes[0].logs.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	s.crash(1)
	leadAlone(2, 1)
	s.restart(1)
	s.run(time.Second)
	s.expectReplica(1, true, 0, 0, int64(earlier)+1)
	return s
}

// TestEmptyFollowerDiverges: a follower has no record to truncate, but its last epoch is unknown to the leader.
func TestEmptyFollowerDiverges(t *testing.T) { divergeUncleanly(t, 5, 3).check(true) }

// TestFollowerSavesCommittedRecords: in a partial and in a full truncation.
func TestFollowerSavesCommittedRecords(t *testing.T) {
	for start, want := range []int64{1, 1, 1, 0} {
		if got := divergeUncleanly(t, 0, int64(start)).nodes[0].logs.TruncatedFiles(); got != want {
			t.Errorf("log start offset %d: %d files, want %d", start, got, want)
		}
	}
}

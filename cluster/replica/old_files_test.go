package replica_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	. "kserver/cluster/replica"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// assign gives the partition to replicas in a new leader epoch. The first one leads.
func (s *simulation) assign(isr []int32, replicas ...int32) {
	s.change(&metadata.PartitionChangeRecord{TopicID: testID, Leader: &replicas[0], Replicas: replicas, ISR: isr})
	s.run(time.Second)
}

// TestOldFilesReviveNoKey: broker 3 misses that its replica is removed and assigned again.
func TestOldFilesReviveNoKey(t *testing.T) {
	snapshot := func(s compactedTopic) {
		s.settings.Delta = metadata.NewDelta(metadata.NewImage(""))
		if err := s.settings.Delta.ApplyAll(metadata.Changes(metadata.NewImage(""), s.image)); err != nil {
			s.t.Fatal(err)
		}
	}
	for name, returns := range map[string]func(compactedTopic){
		"cut off":  func(s compactedTopic) { s.nodes[2].publish() },
		"snapshot": func(s compactedTopic) { snapshot(s); s.nodes[2].publish() },
		"restart":  func(s compactedTopic) { s.crash(3); s.restart(3) },
		"a former mirror, whose ISR names the replica": func(s compactedTopic) {
			s.settings.Mirror, s.settings.Cuts = metadata.Mirror{State: operations.MirrorPromoted}, []metadata.Cut{{Offset: 1}}
			s.change(&metadata.PartitionChangeRecord{TopicID: testID, ISR: []int32{1, 2, 3}})
			for _, s.deaf = range [][]int32{{1, 2, 3}, nil} { // at first no broker learns that broker 3 has left the ISR again
				s.mute = s.deaf != nil
				for _, n := range s.nodes {
					n.publish()
				}
				s.run(50 * time.Millisecond)
			}
		},
		"crash before the first fetch": func(s compactedTopic) {
			s.nodes[2].publish()
			s.crash(3)
			snapshot(s)
			s.restart(3)
		},
		"crash after the first append": func(s compactedTopic) {
			s.nodes[2].publish()
			for log := s.replica(3).Log(); log.DurableEndOffset() == 1; {
				s.run(10 * time.Microsecond)
			}
			s.crash(3)
			s.settings.Delta = nil // only the mark is left
			s.restart(3)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newCompactedTopic(t)
			s.put("deleted", []byte("old"), recordbatch.BuilderConfig{})
			s.deaf = []int32{3}
			s.assign([]int32{1, 2}, 1, 2)
			s.put("kept", make([]byte, 3<<10), recordbatch.BuilderConfig{}) // so the first fetch has no gap
			s.put("kept too", make([]byte, 3<<10), recordbatch.BuilderConfig{})
			s.put("deleted", nil, recordbatch.BuilderConfig{})
			s.compact()
			if slices.Contains(s.keys(1), "deleted") {
				t.Fatal("the leader still has the tombstone")
			}
			added := &metadata.PartitionChangeRecord{TopicID: testID, Replicas: []int32{1, 2, 3}}
			s.settings.Delta = metadata.NewDelta(s.image)
			if err := s.settings.Delta.ApplyAll([]metadata.Record{added}); err != nil {
				t.Fatal(err)
			}
			s.change(added)
			s.run(time.Second)
			s.deaf = nil
			returns(s)
			s.run(2 * time.Second)
			if got := s.keys(3); slices.Contains(got, "deleted") || !slices.Contains(s.state(0).ISR, 3) {
				t.Errorf("broker 3 has %q; the ISR is %v", got, s.state(0).ISR)
			}
		})
	}
}

// TestStrayLogNeedsEvidence: broker 3 returns with five committed records of a replica that has moved away.
// Broker 2 has only the first two of them until it catches up.
func TestStrayLogNeedsEvidence(t *testing.T) {
	type ids = []int32
	replace := func(s *simulation, epoch int32) {
		s.change(&metadata.PartitionRecord{TopicID: testID, Partition: metadata.Partition{
			Leader: 1, LeaderEpoch: epoch, PartitionEpoch: 100, Replicas: ids{1}, ISR: ids{1},
		}})
	}
	for name, test := range map[string]struct {
		tail      bool // broker 3 has a sixth record, which was not committed
		meanwhile func(*simulation)
		kept      bool
		later     func(*simulation) // makes it unneeded
	}{
		"moved":            {meanwhile: func(s *simulation) { s.assign(ids{1}, 1, 2) }},
		"uncommitted tail": {tail: true, meanwhile: func(s *simulation) { s.assign(ids{1}, 1, 2) }},
		"unclean election": {kept: true, meanwhile: func(s *simulation) { s.assign(ids{2}, 2, 1) }},
		"unclean election, and assigned again while stopped": {kept: true, meanwhile: func(s *simulation) {
			s.assign(ids{2}, 2, 1)
			s.assign(ids{2}, 2, 1, 3)
		}},
		"unclean election, assigned again, and no leader": {kept: true, meanwhile: func(s *simulation) {
			s.assign(ids{2}, 2)
			s.assign(ids{2}, 2, 3)
			s.crash(2)
		}},
		"assigned again while stopped": {meanwhile: func(s *simulation) {
			s.assign(ids{1}, 1, 2)
			s.assign(ids{1}, 1, 2, 3)
		}},
		"unclean election after the high watermark": {tail: true, kept: true, meanwhile: func(s *simulation) {
			s.assign(ids{1}, 1, 2)
			s.change(metadata.UncleanElectionRecord(metadata.PartitionID{TopicID: testID}, s.state(0).LeaderEpoch))
		}},
		"recovery":            {meanwhile: func(s *simulation) { replace(s, 5+metadata.RecoveryEpochGap) }},
		"recovery and a tail": {tail: true, kept: true, meanwhile: func(s *simulation) { replace(s, 5+metadata.RecoveryEpochGap) }},
		"older metadata":      {kept: true, meanwhile: func(s *simulation) { replace(s, 1) }},
		"no leader": {kept: true, later: func(s *simulation) { s.restart(1) }, meanwhile: func(s *simulation) {
			s.assign(ids{1}, 1)
			s.crash(1)
		}},
		"one copy left": {kept: true, later: func(s *simulation) { s.restart(2) }, meanwhile: func(s *simulation) {
			s.assign(ids{1}, 1, 2)
			s.crash(2)
		}},
		"assigned again": {kept: true, later: func(s *simulation) { s.assign(ids{1}, 1, 3) }, meanwhile: func(s *simulation) {
			s.crash(2)
			s.assign(ids{1}, 1, 2)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := compactedTopic{simulate(t, 1, 3, 1)}
			s.change(&metadata.FeatureLevelRecord{Name: metadata.KServerFeature, Level: metadata.KServerLevel})
			s.run(100 * time.Millisecond)
			for i := range 5 {
				if i == 2 {
					s.deaf = ids{2}
					s.assign(ids{1, 3}, 1, 2, 3)
				}
				s.put("key", []byte("value"), recordbatch.BuilderConfig{})
			}
			s.run(time.Second)
			if test.tail {
				batch := s.batches(3)[4]
				batch.SetBaseOffset(5)
				if _, err := s.replica(3).Log().AppendAsFollower(batch, s.state(0).LeaderEpoch); err != nil {
					t.Fatal(err)
				}
			}
			s.stopWithStray(3)
			s.deaf = nil
			test.meanwhile(s.simulation)
			s.restart(3)
			n := s.nodes[2]
			n.logs.AllFound()
			n.m.ReviewStrays()
			expect := func(kept bool) {
				t.Helper()
				s.run(3 * StrayReviewInterval)
				entries, err := n.fs.List("/data")
				if err != nil {
					t.Fatal(err)
				}
				found := slices.ContainsFunc(entries, func(e vfs.Entry) bool { return strings.HasPrefix(e.Name, "t-0.") })
				if count, bytes := n.m.Strays(); found != kept || (count == 1) != kept || (bytes > 0) != kept {
					t.Fatalf("files: %v, reported: %d logs and %d bytes; want kept = %v", found, count, bytes, kept)
				}
			}
			if expect(test.kept); test.later != nil {
				test.later(s.simulation)
				expect(false)
			}
		})
	}
}

// The last in-sync replica has lost its disk, so the stray log of broker 3 is the only copy.
func TestStrayLogIsTheOnlyCopy(t *testing.T) {
	type ids = []int32
	s := compactedTopic{simulate(t, 1, 3, 1)}
	s.run(100 * time.Millisecond)
	s.put("key", []byte("value"), recordbatch.BuilderConfig{})
	s.run(time.Second)
	s.stopWithStray(3)
	s.assign(ids{2}, 2)
	s.assign(ids{2}, 2, 3)
	s.crash(2)
	s.change(&metadata.PartitionChangeRecord{TopicID: testID, Leader: new(metadata.NoLeader), ISR: ids{}, ELR: ids{}, LastKnownELR: ids{2}})
	s.restart(3)
	s.assign(ids{3}, 3, 2) // an unclean election
	if end := s.replica(3).Log().LogEndOffset(); end != 1 {
		t.Errorf("the leader's log ends at %d, want 1", end)
	}
}

// stopWithStray makes a broker's replica a stray log, and kills the broker.
func (s *simulation) stopWithStray(id int32) {
	n := s.nodes[id-1]
	n.logs.Step()
	n.m.Close()
	if err := n.m.SetAside([]engine.TopicPartition{{Topic: "t"}}); err != nil {
		s.t.Fatal(err)
	}
	s.crash(id)
	n.fs = n.fs.Kill()
}

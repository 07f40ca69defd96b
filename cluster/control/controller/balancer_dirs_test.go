package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/internal/health"
	"kserver/protocol/operations"
)

func stageDir(broker int32, index int) metadata.UUID { return metadata.UUID{byte(broker), byte(index)} }

// stageWith starts a broker for each list of capacities, which are in MiB.
func stageWith(t *testing.T, disks ...[]int64) *stage {
	s := newStage(t, 0)
	s.settings.HealDelay = time.Minute
	for i, capacities := range disks {
		s.addBroker(int32(i+1), capacities...)
	}
	return s
}

func (s *stage) addBroker(id int32, capacities ...int64) {
	for _, n := range capacities {
		s.disks[id] = append(s.disks[id], n*mib)
	}
	s.up(id)
}

// assignDirs reports the directories of a broker's new replicas: those that the controller has chosen, or else in turn.
func (s *stage) assignDirs(id int32) {
	s.each(func(t *metadata.Topic, i int, p *metadata.Partition) {
		if at := slices.Index(p.Replicas, id); at < 0 || p.Directories[at] != metadata.DirectoryUnassigned {
			return
		}
		dir, chosen := s.draft.MoveNote(metadata.PartitionID{TopicID: t.ID, Index: int32(i)}).Dirs[id]
		if !chosen {
			dir = stageDir(id, i%len(s.disks[id]))
		}
		dirs := []kmsg.AssignReplicasToDirsRequestDirectory{{
			ID: dir, Topics: []kmsg.AssignReplicasToDirsRequestDirectoryTopic{{
				TopicID: t.ID, Partitions: []kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{{Partition: int32(i)}},
			}},
		}}
		s.serve(&kmsg.AssignReplicasToDirsRequest{BrokerID: id, BrokerEpoch: s.running[id], Directories: dirs})
	})
}

// inDir counts the replicas in a log directory.
func (s *stage) inDir(broker int32, index int) (n int) {
	s.each(func(_ *metadata.Topic, _ int, p *metadata.Partition) {
		if slices.Contains(p.Directories, stageDir(broker, index)) {
			n++
		}
	})
	return n
}

func (s *stage) expectReplicated() {
	s.t.Helper()
	if h := health.Evaluate(s.Cluster(s.draft)).Health; h.UnderReplicated.Total > 0 {
		s.t.Fatalf("%+v; the balancer: %+v", h.Problems, s.balancer.Describe())
	}
}

func TestMovesFitEachDirectory(t *testing.T) {
	for name, move := range map[string]func(*stage){
		"heal": func(s *stage) { s.down(2) },
		"operator": func(s *stage) {
			s.slow[3] = true
			for i := range int32(6) {
				s.reassign("t", i, false, 1, 3)
			}
			s.slow[3] = false
		},
	} {
		s := stageWith(t, nil, nil, []int64{20, 100})
		s.bytes = func(string, int) int64 { return 10 * mib }
		s.assigned("t", 6, 1, 2)
		s.run(time.Second)
		move(s)
		s.run(2 * time.Minute)
		if s.expectReplicas("1:6 3:6"); s.inDir(3, 0) > 1 {
			t.Errorf("%s: the small directory has %d replicas", name, s.inDir(3, 0))
		}
	}
}

func TestFailedDiskIsReplaced(t *testing.T) {
	for _, others := range []int{1, 2} {
		s := stageWith(t, append([][]int64{{100, 100}}, make([][]int64, others)...)...)
		s.settings.MaxMoves = 1
		s.skewed("t", 6, 1, 2)
		s.run(time.Second)
		s.disks[1][1] = 0
		s.run(55 * time.Second)
		s.expectState(operations.BalancerPaused, "offline log directory")
		s.slow[1], s.slow[3] = true, true
		s.run(time.Minute)
		if s.expectState(operations.BalancerMoving, ""); s.metrics.Balancer.Started.Load() != 1 {
			t.Errorf("%d moves are in progress", s.metrics.Balancer.Started.Load())
		}
		s.failOver()
		s.slow[1], s.slow[3] = false, false
		s.run(3 * time.Minute)
		s.expectReplicated()
		if s.expectState(operations.BalancerBalanced, ""); s.inDir(1, 1) > 0 || len(s.draft.Configs(metadata.MoveNotes)) > 0 {
			t.Errorf("%d replicas are on the failed disk; notes: %v", s.inDir(1, 1), s.draft.Configs(metadata.MoveNotes))
		}
	}
}

func TestFailedDiskWithoutRoomIsReported(t *testing.T) {
	s := stageWith(t, []int64{2, 100}, nil)
	s.assigned("t", 2, 1, 2)
	s.run(time.Second)
	s.disks[1][1] = 0
	s.run(2 * time.Minute)
	if stuck := fmt.Sprint(s.expectState(operations.BalancerStalled, "").Stuck); !strings.Contains(stuck, "has failed, but no suitable") {
		t.Error(stuck)
	}
}

// TestNewBrokerRelievesFullDisks: the followers are out of sync, and catch up only when their disks have room.
func TestNewBrokerRelievesFullDisks(t *testing.T) {
	for name, create := range map[string]func(*stage){
		"placed": func(s *stage) { s.create("t", 12, 3) },
		"pinned": func(s *stage) { s.assigned("t", 12, 1, 2, 3) },
	} {
		s := stageWith(t, nil, nil, nil)
		s.minISR, s.bytes = 2, func(string, int) int64 { return 10 * mib }
		create(s)
		s.each(func(t *metadata.Topic, i int, p *metadata.Partition) { s.setISR(t, i, p, []int32{p.Leader}) })
		for id := range int32(3) {
			s.full[id+1], s.slow[id+1] = true, true
		}
		s.run(5 * time.Minute)
		s.expectLogged("is gone", 0)
		s.addBroker(4, 120)
		for range 20 {
			s.run(time.Second)
			replicas, _ := s.counts()
			for id := range int32(3) {
				if replicas[id+1] < 11 {
					s.full[id+1], s.slow[id+1] = false, false
				}
			}
			if replicas[4] > 9 {
				t.Fatalf("%s: the new broker is filled with %d replicas", name, replicas[4])
			}
		}
		s.expectReplicated()
	}
}

// TestMovesWaitForSizes: the next controller knows that a broker is gone before it knows the disks.
func TestMovesWaitForSizes(t *testing.T) {
	s := stageWith(t, nil, nil, []int64{1})
	s.assigned("t", 1, 1, 2)
	s.down(2)
	s.run(2 * time.Minute)
	s.failOver()
	for range 4 {
		for id, epoch := range s.running {
			s.serve(&kmsg.BrokerHeartbeatRequest{BrokerID: id, BrokerEpoch: epoch, CurrentMetadataOffset: s.draft.Version})
		}
		s.clock.Advance(time.Second)
		s.drain()
	}
	s.expectLogged("moving a partition", 0)
}

func TestFullDisksAreRelievedAtAnyLimit(t *testing.T) {
	for _, percent := range []int{95, 100} {
		s := stageWith(t, nil, nil, nil)
		s.settings.MaxDiskPercent, s.minISR, s.bytes = percent, 2, func(string, int) int64 { return 10 * mib }
		s.assigned("t", 12, 1, 2, 3)
		for id := range int32(3) {
			s.full[id+1], s.slow[id+1] = true, true
		}
		s.addBroker(4, 1200)
		s.run(time.Minute)
		if replicas, _ := s.counts(); replicas[4] == 0 {
			t.Errorf("balancer.max.disk.percent=%d: the new broker has no replicas: %v", percent, replicas)
		}
	}
}

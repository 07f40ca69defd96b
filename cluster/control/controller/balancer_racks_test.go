package controller

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kserver/cluster/metadata"

	"kserver/protocol/operations"
)

// stageInRacks starts a broker for each letter, which names its rack.
func stageInRacks(t *testing.T, racks string) *stage {
	s := stageWith(t)
	for i, rack := range racks {
		s.racks[int32(i+1)] = string(rack)
		s.up(int32(i + 1))
	}
	return s
}

func TestRacksAreIntroduced(t *testing.T) {
	s := newStage(t, 6)
	s.create("t", 12, 3)
	s.run(time.Minute)
	for i, rack := range "aabbcc" {
		s.expectReplicas("1:6 2:6 3:6 4:6 5:6 6:6")
		s.expectLogged("moving a partition", 0)
		id := int32(i + 1)
		s.down(id)
		s.racks[id] = string(rack)
		s.up(id)
		s.run(2 * time.Minute)
	}
	s.expectState(operations.BalancerBalanced, "")
	topic, _ := s.draft.Topic("t")
	for _, p := range topic.Partitions {
		if r := p.Replicas; s.racks[r[0]] == s.racks[r[1]] || s.racks[r[1]] == s.racks[r[2]] || s.racks[r[0]] == s.racks[r[2]] {
			t.Errorf("a partition is on %v", r)
		}
	}
}

func TestPinnedPartitionInOneRack(t *testing.T) {
	s := stageInRacks(t, "aab")
	s.assigned("t", 1, 1, 3)
	s.down(3)
	s.run(2 * time.Minute)
	s.expectReplicas("1:1 2:1")
	s.failOver()
	s.up(3)
	s.run(2 * time.Minute)
	if s.expectState(operations.BalancerBalanced, ""); !strings.Contains(s.layout("t"), "3") {
		t.Fatalf("the partition stays on %s", s.layout("t"))
	}
	s.reassign("t", 0, false, 1, 2) // the operator's own choice stays, and is reported
	s.run(2 * time.Minute)
	s.expectReplicas("1:1 2:1")
	if stuck := fmt.Sprint(s.expectState(operations.BalancerStalled, "").Stuck); !strings.Contains(stuck, "the partition is pinned") {
		t.Error(stuck)
	}
}

func TestLossOfARackIsAnOutage(t *testing.T) {
	s := stageInRacks(t, "aabbcc")
	s.create("t", 12, 3)
	s.run(time.Minute)
	s.down(5, 6)
	s.run(10 * time.Minute)
	s.expectLogged("moving a partition", 0)
	s.expectState(operations.BalancerPaused, "rack c")
	s.up(5) // the other one is now a single failure, and gets the full delay
	s.run(55 * time.Second)
	s.expectLogged("moving a partition", 0)
	s.run(time.Minute)
	s.expectReplicas("1:6 2:6 3:6 4:6 5:12")
}

func TestRackOutageDuringMaintenance(t *testing.T) {
	s := newStage(t, 0)
	s.settings.HealDelay, s.racks = time.Minute, map[int32]string{1: "a", 2: "a", 3: "b", 4: "b", 5: "c", 6: "c"}
	for id := range int32(6) {
		s.up(id + 1)
	}
	s.create("t", 12, 3)
	s.run(2 * time.Minute)
	before := s.metrics.Balancer.Started.Load()
	s.write(metadata.NodeStateRecord(6, metadata.NodeInMaintenance))
	s.down(5, 6)
	if s.run(5 * time.Minute); s.metrics.Balancer.Started.Load() != before {
		t.Error("the balancer replaces a broker of a rack that is down")
	}
}

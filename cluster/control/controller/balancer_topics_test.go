package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// shares returns the replicas and the leaders of a topic, by broker.
func (s *stage) shares(name string) string {
	replicas, leaders := map[int32]int{}, map[int32]int{}
	t, _ := s.draft.Topic(name)
	for _, p := range t.Partitions {
		for _, id := range p.Replicas {
			replicas[id]++
		}
		leaders[p.Leader]++
	}
	return strings.ReplaceAll(fmt.Sprint(replicas, leaders), "map", "")
}

func (s *stage) expectShares(name, want string) {
	s.t.Helper()
	if got := s.shares(name); got != want {
		s.t.Fatalf("the replicas and leaders of %s are %s, want %s; the balancer: %+v", name, got, want, s.balancer.Describe())
	}
}

// lopsided returns a cluster as an earlier release may leave it: the totals are even, and the topics are not.
func lopsided(t *testing.T) *stage {
	s := newStage(t, 4)
	s.skewed("a", 20, 1, 2)
	s.skewed("b", 20, 3, 4)
	s.run(2 * time.Minute)
	return s
}

func TestUpgradeSpreadsLeadersAndCopiesNothing(t *testing.T) {
	s := lopsided(t)
	for _, id := range []int32{1, 2, 3, 4} {
		s.down(id)
		s.run(time.Minute)
		s.failOver()
		s.up(id)
		s.run(time.Minute)
	}
	s.expectShares("a", "[1:20 2:20] [1:10 2:10]")
	s.expectLogged("moving a partition", 0)
	status := s.expectState(operations.BalancerBalanced, "kserver cluster balance")
	if status.Plan.Total > 0 || status.OnRequestBytes != 40*mib {
		t.Errorf("%+v", status)
	}
	s.order(operations.BalanceOnce)
	s.run(time.Minute)
	s.expectShares("a", "[1:10 2:10 3:10 4:10] [1:5 2:5 3:5 4:5]")
	s.expectLogged("moving a partition", 40)
}

func TestOtherBrokersSpreadEachTopic(t *testing.T) {
	s := lopsided(t)
	s.up(5)
	s.run(35 * time.Second)
	s.failOver()
	s.run(3 * time.Minute)
	s.expectShares("a", "[1:8 2:8 3:8 4:8 5:8] [1:4 2:4 3:4 4:4 5:4]")
	if s.draft.BalancerNotes().Has("spread") {
		t.Error("the balancer has not finished")
	}

	s = lopsided(t)
	s.write(metadata.NodeStateRecord(4, metadata.NodeDraining))
	s.run(3 * time.Minute)
	if got := s.shares("a"); strings.Count(got, ":13") != 2 || strings.Count(got, ":14") != 1 {
		t.Errorf("after the removal of a broker: %s", got)
	}
}

// zoned returns six brokers in the racks a, b and c.
func zoned(t *testing.T) *stage {
	s := newStage(t, 0)
	for id := int32(1); id <= 6; id++ {
		s.racks[id] = string(rune('a' + (id-1)%3))
		s.up(id)
	}
	return s
}

func (s *stage) preferRacks(topic, racks string) {
	s.write(&metadata.ConfigRecord{Resource: metadata.TopicResource(topic), Name: metadata.LeaderRacksKey, Value: &racks})
}

func (s *stage) leaders(topic string) string {
	_, leaders, _ := strings.Cut(s.shares(topic), "] ")
	return leaders
}

func (s *stage) expectLeaders(topic, want string) {
	s.t.Helper()
	if got := s.leaders(topic); got != want {
		s.t.Fatalf("the leaders of %s are %s, want %s: %s", topic, got, want, s.layout(topic))
	}
}

func TestAnyReplicaInTheRacksLeads(t *testing.T) {
	s := zoned(t)
	s.assigned("t", 1, 1, 2, 3, 5)
	s.preferRacks("t", "b")
	s.run(10 * time.Second)
	s.expectLeaders("t", "[2:1]")
	s.down(2)
	s.expectLeaders("t", "[5:1]")
	s.down(5)
	s.expectLeaders("t", "[1:1]")
	s.up(5)
	s.run(time.Minute)
	s.expectLeaders("t", "[5:1]")
	s.up(2)
	s.write(metadata.NodeStateRecord(5, metadata.NodeInMaintenance))
	s.write(metadata.NodeStateRecord(2, metadata.NodeInMaintenance))
	s.run(time.Minute)
	s.expectLeaders("t", "[1:1]")
	s.write(metadata.NodeStateRecord(5, metadata.NodeInService))
	s.run(2 * time.Minute)
	s.expectLeaders("t", "[5:1]")
	s.preferRacks("t", "")
	s.run(5 * time.Minute)
	s.expectLeaders("t", "[1:1]")
}

func TestNewPartitionsGetAReplicaInTheRacks(t *testing.T) {
	s := zoned(t)
	topic := CreatableTopic{Name: "t", NumPartitions: 6, ReplicationFactor: 1, Configs: []TopicSetting{{metadata.LeaderRacksKey, new("c")}}}
	s.CreateTopics(time.Minute, []CreatableTopic{topic}, false, nil, func([]TopicResult) {})
	s.drain()
	s.CreatePartitions(time.Minute, []NewPartitions{{Name: "t", Count: 8}}, false, nil, func([]PartitionsResult) {})
	s.drain()
	s.order(operations.BalanceOnce)
	s.run(time.Minute)
	s.expectShares("t", "[3:4 6:4] [3:4 6:4]")
}

func TestUnmetRacksAreNamed(t *testing.T) {
	s := zoned(t)
	s.assigned("elsewhere", 2, 1, 2)
	s.assigned("typo", 1, 1, 2)
	s.assigned("fine", 1, 1, 2)
	s.preferRacks("elsewhere", "c")
	s.preferRacks("typo", "a, bb")
	s.preferRacks("fine", "a,c")
	var h operations.Health
	judgeLeaderRacks(s.draft, &h)
	got := fmt.Sprint(h.UnmetRacks.Items)
	if got != "[{elsewhere [] 2} {typo [bb] 0}]" || len(h.Warnings) != 2 || !strings.Contains(h.Warnings[0], `"bb"`) {
		t.Errorf("%s %q", got, h.Warnings)
	}
}

func TestLeaderRacksAreRefusedBesideKafka(t *testing.T) {
	s := newStage(t, 1)
	s.write(&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 2}})
	set := map[string]string{metadata.LeaderRacksKey: "a"}
	err := CheckOwnSettings(s.draft, nil, set)
	if err == nil || !strings.Contains(err.Message, "Broker 2") || CheckOwnSettings(s.draft, set, set) != nil {
		t.Error(err)
	}
}

func (s *stage) evenTraffic(m operations.Measurement, validateOnly bool) (outcome BalancerOutcome) {
	order := operations.AlterBalancer{Action: operations.EvenTraffic, Measurement: &m, ValidateOnly: validateOnly}
	s.AlterBalancer(time.Minute, order, func(o BalancerOutcome) { outcome = o })
	s.drain()
	return outcome
}

// trafficOn returns a measurement in which the partitions of a topic that one broker leads have all traffic.
func (s *stage) trafficOn(leader int32, topic string) (m operations.Measurement) {
	s.each(func(t *metadata.Topic, i int, p *metadata.Partition) {
		if t.Name == topic && p.Leader == leader {
			m.Partitions = append(m.Partitions, operations.PartitionRate{Partition: operations.Partition{Topic: topic, Index: int32(i)}, Rate: 1000})
		}
	})
	return m
}

func TestBalancerKeepsLeadersChosenByTraffic(t *testing.T) {
	s := newStage(t, 3)
	s.create("busy", 9, 3)
	s.create("idle", 5, 3)
	s.run(time.Minute)
	m := s.trafficOn(1, "busy")
	m.Partitions = append(m.Partitions, operations.PartitionRate{Partition: operations.Partition{Topic: "deleted"}, Rate: 1e6})
	version, others := s.draft.Version, s.layout("idle")
	if o := s.evenTraffic(m, true); o.Err != nil || len(o.Plan.Moves) != 2 || s.draft.Version != version {
		t.Fatalf("a dry run: %+v", o)
	}
	if o := s.evenTraffic(m, false); fmt.Sprint(o.Plan.Brokers) != "[{1 3000 1000} {2 0 1000} {3 0 1000}]" {
		t.Fatalf("%+v", o.Plan)
	}
	s.failOver()
	s.order(operations.BalanceOnce)
	s.run(10 * time.Minute)
	if s.expectLeaders("busy", "[1:1 2:4 3:4]"); s.layout("idle") != others {
		t.Errorf("the balancer has made up for the moves: another topic was on %s, and is on %s", others, s.layout("idle"))
	}
	if held := s.expectState(operations.BalancerBalanced, "").Held; held.Total != 1 || len(s.evenTraffic(m, false).Plan.Moves) > 0 {
		t.Errorf("%+v are held, or a second run moves leaders", held)
	}
	s.order(operations.Unpin, "busy")
	s.run(2 * time.Minute)
	s.expectLeaders("busy", "[1:3 2:3 3:3]")
}

func TestNewBrokersGetLeadersChosenByTraffic(t *testing.T) {
	s := newStage(t, 2)
	s.create("t", 6, 2)
	s.run(time.Minute)
	if o := s.evenTraffic(s.trafficOn(1, "t"), false); len(o.Plan.Moves) != 1 {
		t.Fatalf("%+v", o.Plan)
	}
	s.up(3)
	s.run(3 * time.Minute)
	s.expectShares("t", "[1:4 2:4 3:4] [1:2 2:2 3:2]")
	if held := s.balancer.Describe().Held; held.Total > 0 {
		t.Errorf("%+v", held)
	}
}

func TestTrafficIsNotEvenedWhileLeadersAreAway(t *testing.T) {
	s := newStage(t, 3)
	s.create("t", 9, 3)
	m := s.trafficOn(1, "t")
	s.write(metadata.NodeStateRecord(1, metadata.NodeInMaintenance))
	s.run(5 * time.Second)
	if o := s.evenTraffic(m, false); o.Err == nil || !strings.Contains(o.Err.Message, "Broker 1 is in maintenance") {
		t.Errorf("%+v", o)
	}
}

func TestInvalidMeasurements(t *testing.T) {
	s := newStage(t, 2)
	one := operations.PartitionRate{Partition: operations.Partition{Topic: "t"}}
	for name, m := range map[string]operations.Measurement{
		"twice":    {Partitions: slices.Repeat([]operations.PartitionRate{one}, 2)},
		"too many": {Partitions: make([]operations.PartitionRate, operations.MaxPartitionLoads+1)},
		"negative": {Fixed: map[int32]int64{1: -1}},
		"huge":     {Partitions: []operations.PartitionRate{{Rate: 1 << 62}}},
	} {
		if err := s.evenTraffic(m, false).Err; err == nil || err.Code != protocol.InvalidRequest {
			t.Errorf("%s: %v", name, err)
		}
	}
}

package placement

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"testing"
)

// inRacks makes active brokers, numbered from 0, with one letter for the rack of each; "-" is no rack.
func inRacks(racks string) []Broker {
	brokers := make([]Broker, len(racks))
	for i, rack := range racks {
		if brokers[i].ID = int32(i); rack != '-' {
			brokers[i].Rack = string(rack)
		}
	}
	return brokers
}

// wanting returns a topic with the existing partitions plus more new ones, all with replication factor factor.
func wanting(factor int, existing [][]int32, more int) []Partition {
	topic := make([]Partition, len(existing)+more)
	for i := range topic {
		if topic[i].Factor = factor; i < len(existing) {
			topic[i].Replicas = existing[i]
		}
	}
	return topic
}

func loadOf(partitions [][]int32) (l Load) {
	for _, replicas := range partitions {
		l.Add(replicas)
	}
	return l
}

// gap is the difference between the highest and the lowest count among brokers.
func gap(brokers []Broker, count func(Broker) int) int {
	counts := make([]int, len(brokers))
	for i, b := range brokers {
		counts[i] = count(b)
	}
	return slices.Max(counts) - slices.Min(counts)
}

// gaps returns the gaps of leaders, of replicas, and of the partitions that brokers of other racks take over when one fails.
func gaps(brokers []Broker, partitions [][]int32) (leaders, replicas, takeover int) {
	l := loadOf(partitions)
	for _, failed := range brokers {
		others := slices.DeleteFunc(slices.Clone(brokers), func(b Broker) bool { return b == failed || b.Rack != "" && b.Rack == failed.Rack })
		takeover = max(takeover, gap(others, func(b Broker) int { return l.successors[succession{failed.ID, b.ID}] }))
	}
	return gap(brokers, func(b Broker) int { return l.leaders[b.ID] }), gap(brokers, func(b Broker) int { return l.replicas[b.ID] }), takeover
}

var evenClusters = []string{"--", "---", "----", "-----", "-------", "abc", "abcd", "aabb", "aabbcc", "abcabcabc", "aabbccdd"}

func TestEvenSpread(t *testing.T) {
	for _, racks := range evenClusters {
		brokers := inRacks(racks)
		for factor := 1; factor <= min(4, len(brokers)); factor++ {
			for count := 1; count <= 60; count++ {
				placed := Place(brokers, Load{}, wanting(factor, nil, count))
				if leaders, replicas, takeover := gaps(brokers, placed); leaders > 1 || replicas > 1 || factor > 1 && takeover > 2 {
					t.Errorf("%s, %d x %d: gaps of %d leaders, %d replicas, %d taken over", racks, count, factor, leaders, replicas, takeover)
				}
			}
		}
	}
}

// Partitions that come one at a time, to one topic or as topics of their own, are spread like those of a large topic.
func TestOneAtATime(t *testing.T) {
	for _, racks := range evenClusters {
		brokers := inRacks(racks)
		for factor := 2; factor <= min(3, len(brokers)); factor++ {
			var grown, topics [][]int32
			for range 200 {
				grown = Place(brokers, Load{}, wanting(factor, grown, 1))
				topics = append(topics, Place(brokers, loadOf(topics), wanting(factor, nil, 1))...)
				for name, placed := range map[string][][]int32{"added partitions": grown, "topics": topics} {
					if leaders, replicas, takeover := gaps(brokers, placed); leaders > 1 || replicas > 3 || takeover > 2 {
						t.Fatalf("%s, %d %s x %d: gaps of %d leaders, %d replicas, %d taken over", racks, len(placed), name, factor, leaders, replicas, takeover)
					}
				}
			}
		}
	}
}

// On random clusters with unequal racks and brokers in every state, a topic is created and then resized.
func TestProperties(t *testing.T) {
	for seed := range uint64(3000) {
		random := rand.New(rand.NewPCG(seed, 0))
		brokers := make([]Broker, 1+random.IntN(9))
		for i := range brokers {
			brokers[i] = Broker{ID: int32(i), Rack: []string{"", "a", "a", "b", "c"}[random.IntN(5)]}
		}
		var before [][]int32
		for range 3 {
			for i := range brokers {
				brokers[i].State = State(max(0, random.IntN(10)-6))
			}
			factor := 1 + random.IntN(5)
			topic := wanting(factor, before, random.IntN(12))
			after := Place(brokers, loadOf(before), topic)
			for i, replicas := range after {
				if problem := check(brokers, topic[i], replicas); problem != "" {
					t.Fatalf("seed %d: %s: %+v became %v on %v", seed, problem, topic[i], replicas, brokers)
				}
			}
			if again := Place(brokers, loadOf(before), topic); !reflect.DeepEqual(again, after) {
				t.Fatalf("seed %d: %v, then %v for the same input", seed, after, again)
			}
			if again := Place(brokers, loadOf(after), wanting(factor, after, 0)); !reflect.DeepEqual(again, after) {
				t.Fatalf("seed %d: %v is changed again to %v", seed, after, again)
			}
			before = after
		}
	}
}

// check returns the rule that the placement of a partition breaks, if any.
func check(brokers []Broker, p Partition, replicas []int32) string {
	rack := func(b Broker) string { return cmp.Or(b.Rack, strconv.Itoa(int(b.ID))) }
	inRack, staying, kept := map[string]int{}, 0, 0
	for _, id := range replicas {
		inRack[rack(brokers[id])]++
	}
	var unused, added []Broker
	for _, b := range brokers {
		had, has := slices.Contains(p.Replicas, b.ID), slices.Contains(replicas, b.ID)
		staying += oneIf(had && b.State != Leaving)
		switch {
		case has && b.State == Leaving, has && !had && b.State == Closed:
			return "a replica on a broker that takes none"
		case has && had:
			kept++
		case has:
			added = append(added, b)
		case b.State <= Fenced:
			unused = append(unused, b)
		}
	}
	switch {
	case kept+len(added) != len(replicas):
		return "two replicas on a broker"
	case len(replicas) > p.Factor, len(replicas) < p.Factor && len(unused) > 0:
		return "wrong number of replicas"
	case kept != min(staying, p.Factor):
		return "a needless move"
	case len(p.Replicas) > 0 && brokers[p.Replicas[0]].State != Leaving && replicas[0] != p.Replicas[0]:
		return "another preferred leader"
	}
	for _, b := range added {
		for _, other := range unused {
			here, there := inRack[rack(b)]-1, inRack[rack(other)]-oneIf(rack(other) == rack(b))
			first := b.ID == replicas[0]
			if there < here && !(first && other.State == Fenced) {
				return "an emptier rack is left out"
			}
			if b.State == Fenced && other.State == Active && (first || there <= here) {
				return "a fenced broker is preferred"
			}
		}
	}
	return ""
}

func TestUnequalRacks(t *testing.T) {
	brokers := inRacks("abbccc")
	l := loadOf(Place(brokers, Load{}, wanting(3, nil, 60)))
	if got, want := fmt.Sprint(l.leaders, l.replicas), "map[0:10 1:10 2:10 3:10 4:10 5:10] map[0:60 1:30 2:30 3:20 4:20 5:20]"; got != want {
		t.Errorf("leaders and replicas: %s, want %s", got, want)
	}
}

func TestAddedPartitionsFillNewBrokers(t *testing.T) {
	brokers := inRacks("------")
	placed := Place(brokers, Load{}, wanting(3, Place(brokers[:3], Load{}, wanting(3, nil, 6)), 6))
	if leaders, replicas, _ := gaps(brokers, placed); leaders != 0 || replicas != 0 {
		t.Errorf("uneven: %v", placed)
	}
}

func TestFewerReplicas(t *testing.T) {
	for _, c := range []struct {
		p    Partition
		want []int32
	}{
		{Partition{Replicas: []int32{0, 1, 2}, Factor: 2}, []int32{0, 2}},
		{Partition{Replicas: []int32{2, 0, 1}, Factor: 1}, []int32{2}},
		{Partition{Replicas: []int32{0, 1, 2}, Factor: 2, OutOfSync: []int32{2}}, []int32{0, 1}},
		{Partition{Replicas: []int32{0, 1, 2}, Factor: 1, OutOfSync: []int32{0, 1}}, []int32{2}},
	} {
		if got := Place(inRacks("aab"), Load{}, []Partition{c.p})[0]; !slices.Equal(got, c.want) {
			t.Errorf("%+v: %v, want %v", c.p, got, c.want)
		}
	}
	brokers := inRacks("aabbcc")
	placed := Place(brokers, Load{}, wanting(2, Place(brokers, Load{}, wanting(3, nil, 30)), 0))
	if leaders, replicas, _ := gaps(brokers, placed); leaders != 0 || replicas > 2 {
		t.Errorf("uneven: %v", placed)
	}
}

// A rolling restart introduces racks. The first broker that has one gets no more than its share.
func TestFirstBrokerWithARack(t *testing.T) {
	first := 0
	for _, replicas := range Place(inRacks("a-----"), Load{}, wanting(3, nil, 12)) {
		first += oneIf(slices.Contains(replicas, 0))
	}
	if first != 6 {
		t.Errorf("it has %d of 36 replicas", first)
	}
}

package planner

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kserver/internal/idset"
)

// striped returns a cluster whose partitions have one replica in each of the racks a, b and c, on the first few brokers.
func striped(all []Broker, used, partitions, perTopic int) *Cluster {
	c, racks := &Cluster{Brokers: all}, map[string][]int32{}
	for _, b := range all[:used] {
		racks[b.Rack] = append(racks[b.Rack], b.ID)
	}
	for i := range partitions {
		p := Partition{Topic: fmt.Sprint(i / perTopic), InSync: 3, Bytes: gib}
		for at := range 3 {
			ids := racks[string(rune('a'+(i+at)%3))]
			p.Replicas = append(p.Replicas, ids[i%len(ids)])
		}
		c.Partitions = append(c.Partitions, p)
	}
	return c
}

func (c *Cluster) inLeaderRacks(p Partition, ids []int32) []int32 {
	return idset.Select(ids, func(id int32) bool { return slices.Contains(p.LeaderRacks, c.Brokers[id].Rack) })
}

func (c *Cluster) leaderOf(p Partition) int32 {
	return append(c.inLeaderRacks(p, p.Replicas), p.Replicas[0])[0]
}

// place is a topic on a broker.
type place struct {
	topic  string
	broker int32
}

func (c *Cluster) shares() (replicas, leaders map[place]int) {
	replicas, leaders = map[place]int{}, map[place]int{}
	for _, p := range c.Partitions {
		leaders[place{p.Topic, c.leaderOf(p)}]++
		for _, id := range p.Replicas {
			replicas[place{p.Topic, id}]++
		}
	}
	return replicas, leaders
}

// unevenness returns the sums of the squares of the shares, for replicas and for leaders.
func (c *Cluster) unevenness() (sums [2]int) {
	replicas, leaders := c.shares()
	for at, n := range replicas {
		sums[0], sums[1] = sums[0]+n*n, sums[1]+leaders[at]*leaders[at]
	}
	return sums
}

// checkKeepsTopics fails the test if a move for the totals has spread a topic less evenly. It returns the new unevenness.
func (c *Cluster) checkKeepsTopics(t *testing.T, m Move, before [2]int) [2]int {
	t.Helper()
	after := c.unevenness()
	copies, reorders := m.Reason == EvenReplicas || m.Reason == EvenBytes, m.Reason == EvenLeaders
	if (copies && after[0] > before[0]) || (reorders && after[1] > before[1]) || (m.Reason == SpreadTopic && after[0] >= before[0]) {
		t.Fatalf("%+v changes the unevenness of the topics from %v to %v", m, before, after)
	}
	return after
}

// free reports whether a partition may move for any reason.
func (c *Cluster) free(p Partition) bool {
	return p.Pin == Free && p.InSync == len(p.Replicas) && !slices.ContainsFunc(p.Replicas, func(id int32) bool {
		return c.Brokers[id].State == Gone || c.Brokers[id].State == Draining
	})
}

// requireTopicsSpread fails the test if a move of a replica, or any chain of new leaders, would spread a topic more evenly.
func (c *Cluster) requireTopicsSpread(t *testing.T, o Options) {
	t.Helper()
	replicas, leaders := c.shares()
	active := func(id int32) bool { return c.Brokers[id].State == Active }
	passes := map[place][]place{}
	for _, p := range slices.DeleteFunc(slices.Clone(c.Partitions), func(p Partition) bool { return !c.free(p) }) {
		candidates := c.inLeaderRacks(p, p.Replicas)
		if len(candidates) == 0 {
			candidates = p.Replicas
		}
		if leader := c.leaderOf(p); leader != p.Replicas[0] {
			t.Fatalf("%+v does not start with its preferred leader", p)
		} else if !p.Held && active(leader) {
			for _, id := range idset.Select(candidates, active) {
				passes[place{p.Topic, leader}] = append(passes[place{p.Topic, leader}], place{p.Topic, id})
			}
		}
		for _, from := range idset.Select(p.Replicas, active) {
			for _, to := range c.Brokers {
				// Within its rack, only a disk can keep a replica from moving.
				possible := active(to.ID) && to.Dirs == nil && to.Rack == c.Brokers[from].Rack && !slices.Contains(p.Replicas, to.ID)
				held := p.Held && c.leaderOf(p) == from
				if o.SpreadTopics && possible && !held && replicas[place{p.Topic, from}] > replicas[place{p.Topic, to.ID}]+1 {
					t.Fatalf("%+v could move from broker %d to %d: %v", p, from, to.ID, replicas)
				}
			}
		}
	}
	for from := range passes {
		reached := []place{from}
		for i := 0; i < len(reached); i++ {
			if leaders[from] > leaders[reached[i]]+1 {
				t.Fatalf("%v could pass a leader to %v: %v", from, reached[i], leaders)
			}
			for _, next := range passes[reached[i]] {
				if !slices.Contains(reached, next) {
					reached = append(reached, next)
				}
			}
		}
	}
}

func copied(moves []Move) (n int) {
	for _, m := range moves {
		n += len(m.Copies)
	}
	return n
}

func TestGrowthSpreadsEachTopic(t *testing.T) {
	for _, racks := range []string{"aaaa", "aaaaaa", "abcabc", "abcabcabc"} {
		for seed := range uint64(10) {
			r := rand.New(rand.NewPCG(seed, 6))
			c := filled(r, brokers(racks), 3, 200, 3)
			for i := range c.Partitions {
				c.Partitions[i].Bytes = gib
			}
			moves := c.settle(t, usual, 1+r.IntN(40))
			requireEven(t, c)
			replicas, leaders := c.shares()
			for at := range replicas {
				for _, b := range c.Brokers {
					if other := (place{at.topic, b.ID}); replicas[at] > replicas[other]+1 || leaders[at] > leaders[other]+1 {
						t.Fatalf("%s, seed %d: %v has %d replicas and %d leaders, and %v has %d and %d",
							racks, seed, at, replicas[at], leaders[at], other, replicas[other], leaders[other])
					}
				}
			}
			if needed := 600 * (len(racks) - 3) / len(racks); copied(moves) > needed*21/20 {
				t.Errorf("%s, seed %d: %d replicas were copied, where %d fill the new brokers", racks, seed, copied(moves), needed)
			}
		}
	}
}

// TestEvenTotalsWithUnevenTopics is a cluster that was balanced by its totals alone.
func TestEvenTotalsWithUnevenTopics(t *testing.T) {
	c := &Cluster{Brokers: brokers("aaaa")}
	for topic, replicas := range [][]int32{{0, 1}, {1, 0}, {2, 3}, {3, 2}} {
		c.Partitions = append(c.Partitions, slices.Repeat([]Partition{{Topic: fmt.Sprint(topic), Replicas: replicas, InSync: 2}}, 4)...)
	}
	o := usual
	o.SpreadTopics = false
	if moves := c.settle(t, o, 3); len(moves) != 8 || copied(moves) > 0 {
		t.Errorf("without SpreadTopics, half of the leaders must change and nothing be copied: %+v", moves)
	}
	if moves := c.settle(t, usual, 3); copied(moves) != 16 {
		t.Errorf("%d replicas were copied, want 16", copied(moves))
	}
}

func TestLeadersAreSpreadWithinTheirRacks(t *testing.T) {
	c := striped(brokers("abcabc"), 6, 12, 12)
	for i := range c.Partitions {
		c.Partitions[i].LeaderRacks = []string{"a", "b"}
	}
	moves := c.settle(t, usual, 1)
	if _, leaders := c.shares(); fmt.Sprint(leaders) != "map[{0 0}:3 {0 1}:3 {0 3}:3 {0 4}:3]" || copied(moves) > 0 {
		t.Errorf("the leaders are %v after the moves %+v", leaders, moves)
	}
}

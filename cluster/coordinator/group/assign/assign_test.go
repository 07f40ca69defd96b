package assign_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kserver/cluster/coordinator/group/assign"
)

// topics makes topics with the given numbers of partitions; the id of the first begins with 1.
func topics(partitions ...int32) *assign.Subscription {
	s := new(assign.Subscription)
	for i, n := range partitions {
		s.Topics = append(s.Topics, assign.Topic{ID: assign.TopicID{byte(i + 1)}, Partitions: n})
	}
	return s
}

func members(n int, s *assign.Subscription) *assign.Group {
	g := new(assign.Group)
	for i := range n {
		g.Members = append(g.Members, assign.Member{ID: fmt.Sprintf("m%05d", i), Subscription: s})
	}
	return g
}

// check fails unless every subscribed partition is assigned to exactly one member.
func check(t *testing.T, g *assign.Group, sets []assign.Partitions) {
	t.Helper()
	owner := make(map[assign.Partition]int)
	subscribed := make(map[assign.Partition]bool)
	for i, m := range g.Members {
		mine := make(map[assign.TopicID]int32)
		for _, topic := range m.Subscription.Topics {
			mine[topic.ID] = topic.Partitions
			for p := range topic.Partitions {
				subscribed[assign.Partition{Topic: topic.ID, Index: p}] = true
			}
		}
		if !slices.IsSortedFunc(sets[i], assign.Partition.Compare) {
			t.Fatalf("member %d: not sorted: %v", i, sets[i])
		}
		for _, p := range sets[i] {
			if p.Index >= mine[p.Topic] {
				t.Fatalf("member %d has %v, which it does not subscribe to", i, p)
			}
			if other, taken := owner[p]; taken {
				t.Fatalf("members %d and %d have %v", other, i, p)
			}
			owner[p] = i
		}
	}
	if len(owner) != len(subscribed) {
		t.Fatalf("%d of %d partitions assigned", len(owner), len(subscribed))
	}
}

// own makes the assignment the members' current one, and counts the partitions that moved.
func own(g *assign.Group, sets []assign.Partitions) (moved int) {
	for i := range g.Members {
		for _, p := range sets[i] {
			if !g.Members[i].Owned.Has(p) {
				moved++
			}
		}
		g.Members[i].Owned = sets[i]
	}
	return moved
}

func spread(sets []assign.Partitions) (least, most int) {
	least = len(sets[0])
	for _, s := range sets {
		least, most = min(least, len(s)), max(most, len(s))
	}
	return least, most
}

func TestUniformIsBalancedAndSticky(t *testing.T) {
	s := topics(7, 3, 12, 1)
	g := members(5, s)
	step := func(what string, mostMoved int) {
		t.Helper()
		sets := assign.Uniform(g)
		check(t, g, sets)
		if least, most := spread(sets); most-least > 1 {
			t.Errorf("%s: between %d and %d partitions", what, least, most)
		}
		if moved := own(g, sets); moved > mostMoved {
			t.Errorf("%s: %d partitions moved, want at most %d", what, moved, mostMoved)
		}
	}
	step("first", 23)
	step("again", 0)
	g.Members = append(g.Members, assign.Member{ID: "new", Subscription: s})
	step("a member joins", 3)
	lost := len(g.Members[0].Owned)
	g.Members = g.Members[1:]
	step("a member leaves", lost)
	wider := topics(7, 3, 12, 1, 10)
	for i := range g.Members {
		g.Members[i].Subscription = wider
	}
	step("a topic is added", 10)
	for i := range g.Members {
		g.Members[i].Subscription = topics(7)
	}
	step("topics go", 2)
}

// A topic's partitions are not all given to the same few members.
func TestUniformSpreadsEachTopic(t *testing.T) {
	g := members(4, topics(8, 8, 8))
	for i, set := range assign.Uniform(g) {
		perTopic := make(map[assign.TopicID]int)
		for _, p := range set {
			perTopic[p.Topic]++
		}
		for id, n := range perTopic {
			if n != 2 {
				t.Errorf("member %d has %d partitions of topic %d", i, n, id[0])
			}
		}
	}
}

// Members with different subscriptions: no single move makes the assignment more even.
func TestUniformWithDifferentSubscriptions(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for round := range 300 {
		all := topics(int32(rng.IntN(9)), 1, 5, int32(rng.IntN(20)), 2, 8).Topics
		g := new(assign.Group)
		for i := range 1 + rng.IntN(9) {
			s := new(assign.Subscription)
			for _, topic := range all {
				if rng.IntN(2) == 0 {
					s.Topics = append(s.Topics, topic)
				}
			}
			g.Members = append(g.Members, assign.Member{ID: fmt.Sprint(i), Subscription: s})
		}
		for again := range 3 {
			sets := assign.Uniform(g)
			check(t, g, sets)
			for i, set := range sets {
				for _, p := range set {
					for j, m := range g.Members {
						has := slices.ContainsFunc(m.Subscription.Topics, func(t assign.Topic) bool { return t.ID == p.Topic })
						if has && len(sets[i])-len(sets[j]) > 1 {
							t.Fatalf("round %d: %d has %d partitions, %d has %d and could have %v", round, i, len(sets[i]), j, len(sets[j]), p)
						}
					}
				}
			}
			if moved := own(g, sets); again > 0 && moved > 0 {
				t.Fatalf("round %d: %d partitions moved without a reason", round, moved)
			}
		}
	}
}

// A partition that two members claim, or that can no longer be assigned, does no harm.
func TestUniformCorrectsWhatMembersOwn(t *testing.T) {
	g := members(2, topics(4))
	stale := assign.Partitions{{Topic: assign.TopicID{1}}, {Topic: assign.TopicID{1}, Index: 9}, {Topic: assign.TopicID{7}}}
	g.Members[0].Owned, g.Members[1].Owned = stale, stale
	check(t, g, assign.Uniform(g))
}

func TestRange(t *testing.T) {
	g := members(3, topics(7, 7))
	g.Members[2].Instance = "a"
	sets := assign.Range(g)
	check(t, g, sets)
	want := [][]int32{{3, 4}, {5, 6}, {0, 1, 2}} // the static member is the first
	for i, set := range sets {
		var first, second []int32
		for _, p := range set {
			if p.Topic == (assign.TopicID{1}) {
				first = append(first, p.Index)
			} else {
				second = append(second, p.Index)
			}
		}
		if !slices.Equal(first, want[i]) || !slices.Equal(second, want[i]) {
			t.Errorf("member %d has %v and %v, want %v", i, first, second, want[i])
		}
	}
	g.Members[0].Subscription = topics(7)
	check(t, g, assign.Range(g))
}

func TestNothingToAssign(t *testing.T) {
	for _, f := range []func(*assign.Group) []assign.Partitions{assign.Uniform, assign.Range} {
		if got := f(new(assign.Group)); len(got) != 0 {
			t.Errorf("nobody has %v", got)
		}
		if got := f(members(2, new(assign.Subscription))); len(got) != 2 || len(got[0])+len(got[1]) != 0 {
			t.Errorf("without topics: %v", got)
		}
		g := members(3, topics(1))
		check(t, g, f(g))
	}
}

func BenchmarkUniform(b *testing.B) {
	g := members(10_000, topics(slices.Repeat([]int32{100}, 100)...))
	own(g, assign.Uniform(g))
	g.Members = g.Members[1:]
	b.ReportAllocs()
	for b.Loop() {
		assign.Uniform(g)
	}
}

// Every member has a subscription of its own.
func BenchmarkUniformDifferent(b *testing.B) {
	all := topics(slices.Repeat([]int32{100}, 100)...).Topics
	g := new(assign.Group)
	for i := range 10_000 {
		s := &assign.Subscription{Topics: all[i%50 : i%50+50]}
		g.Members = append(g.Members, assign.Member{ID: fmt.Sprint(i), Subscription: s})
	}
	for b.Loop() {
		assign.Uniform(g)
	}
}

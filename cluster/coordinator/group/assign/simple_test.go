package assign

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestSimple checks that every partition has a member, every member has a partition, and partitions
// are shared evenly. Adding or removing a member moves few others.
func TestSimple(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		topics := []Topic{{ID: TopicID{1}, Partitions: int32(1 + r.IntN(6))}, {ID: TopicID{2}, Partitions: int32(r.IntN(4))}}
		sub := NewSubscription(topics)
		partitions := int(topics[0].Partitions + topics[1].Partitions)
		g := &Group{}
		for i := range 1 + r.IntN(20) {
			g.Members = append(g.Members, Member{ID: fmt.Sprint(i), Subscription: sub})
		}
		for step := range 5 {
			out := Simple(g)
			users := make(map[Partition]int)
			moved := 0
			for i, set := range out {
				if len(set) == 0 {
					t.Fatalf("seed %d, step %d: member %d of %d has none of %d partitions", seed, step, i, len(g.Members), partitions)
				}
				for _, p := range set {
					users[p]++
				}
				if len(g.Members[i].Owned) > 0 && !g.Members[i].Owned.Has(set[0]) && len(g.Members) >= partitions {
					moved++
				}
				g.Members[i].Owned = set
			}
			least, most := len(g.Members), 0
			for _, n := range users {
				least, most = min(least, n), max(most, n)
			}
			if len(users) != partitions || most-least > 1 {
				t.Fatalf("seed %d, step %d: %d members on %d of %d partitions: %v", seed, step, len(g.Members), len(users), partitions, users)
			}
			if moved > partitions {
				t.Fatalf("seed %d, step %d: %d members moved", seed, step, moved)
			}
			g.Members = append(g.Members, Member{ID: fmt.Sprint(len(g.Members)), Subscription: sub})
		}
	}
}

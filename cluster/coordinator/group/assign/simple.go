package assign

import "slices"

// Simple is the share group assignor (KIP-932). Every partition gets at least one member, and every
// member gets a partition if its topics have any. With fewer members than partitions, the result is
// that of Uniform. Extra members are spread evenly over the partitions, and keep a previous
// partition where the balance allows it.
func Simple(g *Group) []Partitions {
	alone := &Group{Members: slices.Clone(g.Members)}
	taken := make(map[Partition]bool)
	for i := range alone.Members { // Uniform assumes one owner per partition
		m := &alone.Members[i]
		m.Owned = slices.DeleteFunc(slices.Clone(m.Owned), func(p Partition) bool {
			had := taken[p]
			taken[p] = true
			return had
		})
	}
	out := Uniform(alone)
	users := make(map[Partition]int)
	var rest []int // members without a partition
	for i, set := range out {
		for _, p := range set {
			users[p]++
		}
		if len(set) == 0 {
			rest = append(rest, i)
		}
	}
	if len(users) == 0 {
		return out
	}
	// A member keeps a previous partition only if that partition has fewer members than this.
	most := (len(g.Members) + len(users) - 1) / len(users)
	var moved []int
	for _, i := range rest {
		m := &g.Members[i]
		at := slices.IndexFunc(m.Owned, func(p Partition) bool { return users[p] > 0 && users[p] < most && m.Subscription.has(p) })
		if at < 0 {
			moved = append(moved, i)
			continue
		}
		out[i] = Partitions{m.Owned[at]}
		users[m.Owned[at]]++
	}
	for _, i := range moved {
		if p, ok := g.Members[i].Subscription.leastUsed(users); ok {
			out[i] = Partitions{p}
			users[p]++
		}
	}
	return out
}

// has reports whether the subscription includes p.
func (s *Subscription) has(p Partition) bool {
	return slices.ContainsFunc(s.Topics, func(t Topic) bool { return t.ID == p.Topic && p.Index < t.Partitions })
}

// leastUsed returns the subscribed partition with the fewest members; ok is false if there is none.
func (s *Subscription) leastUsed(users map[Partition]int) (best Partition, ok bool) {
	for _, t := range s.Topics {
		for i := range t.Partitions {
			if p := (Partition{t.ID, i}); !ok || users[p] < users[best] {
				best, ok = p, true
			}
		}
	}
	return best, ok
}

package assign

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// maxPasses limits Uniform's balancing passes over the bundles. Two are enough for most groups. If
// the limit is reached, all partitions are assigned, but the balance may not be optimal.
const maxPasses = 16

// Uniform balances the members' partition counts as far as their subscriptions allow, and moves few
// partitions away from their previous owners. In the result, no partition could move to another
// member that would then still have fewer partitions than the previous owner. If all members
// subscribe to the same topics, their counts differ by at most one.
func Uniform(g *Group) []Partitions {
	u := uniform{load: make([]int, len(g.Members)), topics: make(map[TopicID]*topicState)}
	u.bundle(g)
	u.keepOwned(g)
	for range maxPasses {
		moved := false
		for _, b := range u.bundles {
			moved = u.level(b) || moved
		}
		if !moved || len(u.bundles) == 1 {
			break
		}
	}
	return u.result()
}

// uniform is the working state of Uniform.
type uniform struct {
	load    []int // partition count per member
	bundles []*bundle
	topics  map[TopicID]*topicState
}

// bundle is a set of topics with the same subscribers. Their partitions are interchangeable for
// these members, so they are distributed together. A group with identical subscriptions has one
// bundle.
type bundle struct {
	topics  []Topic
	members []int         // indexes of the subscribers, ascending
	held    [][]Partition // partitions per subscriber, parallel to members
	pool    []Partition   // unassigned partitions
}

// topicState holds a topic's bundle and marks the partitions that stay with their previous owner.
type topicState struct {
	Topic
	subscriptions []byte // indexes of the subscriptions that include the topic, 4 bytes each
	bundle        *bundle
	taken         []bool
}

// bundle groups the topics by their subscribers.
func (u *uniform) bundle(g *Group) {
	number := make(map[*Subscription]int)
	var subscribers [][]int // by subscription
	var topics []*topicState
	for i := range g.Members {
		s := g.Members[i].Subscription
		n, known := number[s]
		if !known {
			n = len(subscribers)
			number[s] = n
			subscribers = append(subscribers, nil)
			for _, t := range s.Topics {
				state := u.topics[t.ID]
				if state == nil {
					state = &topicState{Topic: t, taken: make([]bool, t.Partitions)}
					u.topics[t.ID] = state
					topics = append(topics, state)
				}
				state.subscriptions = binary.BigEndian.AppendUint32(state.subscriptions, uint32(n))
			}
		}
		subscribers[n] = append(subscribers[n], i)
	}
	bySubscriptions := make(map[string]*bundle)
	for _, t := range topics {
		b := bySubscriptions[string(t.subscriptions)]
		if b == nil {
			b = new(bundle)
			for rest := t.subscriptions; len(rest) > 0; rest = rest[4:] {
				b.members = append(b.members, subscribers[binary.BigEndian.Uint32(rest)]...)
			}
			slices.Sort(b.members)
			b.held = make([][]Partition, len(b.members))
			bySubscriptions[string(t.subscriptions)] = b
			u.bundles = append(u.bundles, b)
		}
		b.topics = append(b.topics, t.Topic)
		t.bundle = b
	}
	// Bundles with the fewest subscribers go first.
	slices.SortStableFunc(u.bundles, func(a, b *bundle) int { return cmp.Compare(len(a.members), len(b.members)) })
}

// keepOwned lets each member keep the partitions that it owns and still subscribes to. If two
// members own a partition, the first keeps it.
func (u *uniform) keepOwned(g *Group) {
	for i := range g.Members {
		m := &g.Members[i]
		for _, p := range m.Owned {
			t := u.topics[p.Topic]
			if t == nil || p.Index < 0 || p.Index >= t.Partitions || t.taken[p.Index] {
				continue
			}
			if _, subscribed := m.Subscription.find(p.Topic); !subscribed {
				continue
			}
			t.taken[p.Index] = true
			at, _ := slices.BinarySearch(t.bundle.members, i)
			t.bundle.held[at] = append(t.bundle.held[at], p)
			u.load[i]++
		}
	}
	for _, b := range u.bundles {
		for _, t := range b.topics {
			for p, taken := range u.topics[t.ID].taken {
				if !taken {
					b.pool = append(b.pool, Partition{t.ID, int32(p)})
				}
			}
		}
	}
}

// level balances the partitions of one bundle by water filling, taking into account the members'
// load from other bundles. It reports whether it moved any partition.
func (u *uniform) level(b *bundle) (moved bool) {
	total := len(b.pool)
	base := make([]int, len(b.members)) // load from other bundles
	for at, i := range b.members {
		base[at] = u.load[i] - len(b.held[at])
		total += len(b.held[at])
	}
	want := fill(base, total, func(at int) int { return len(b.held[at]) })
	for at, i := range b.members {
		if n := len(b.held[at]); n > want[at] {
			b.held[at], b.pool = release(b.held[at], want[at], b.pool)
			u.load[i] += want[at] - n
		}
	}
	if len(b.pool) == 0 {
		return false
	}
	// Assign round-robin, so that the partitions of a topic go to different members.
	for len(b.pool) > 0 {
		for at, i := range b.members {
			if len(b.held[at]) < want[at] && len(b.pool) > 0 {
				b.held[at] = append(b.held[at], b.pool[0])
				b.pool = b.pool[1:]
				u.load[i]++
			}
		}
	}
	b.pool = nil
	return true
}

// fill returns how many of n partitions each member gets, so that the totals of base load and share
// are as equal as possible. The remainder goes first to members that would otherwise lose a
// partition, then to the others in order.
func fill(base []int, n int, held func(at int) int) []int {
	volume := func(level int) (v int) {
		for _, b := range base {
			v += max(0, level-b)
		}
		return v
	}
	low, high := 0, slices.Max(base)+n+1 // volume(low) <= n < volume(high)
	for high-low > 1 {
		if mid := (low + high) / 2; volume(mid) <= n {
			low = mid
		} else {
			high = mid
		}
	}
	want := make([]int, len(base))
	for at, b := range base {
		want[at] = max(0, low-b)
		n -= want[at]
	}
	for _, holders := range []bool{true, false} {
		for at, b := range base {
			if n > 0 && b <= low && (held(at) > max(0, low-b)) == holders {
				want[at]++
				n--
			}
		}
	}
	return want
}

// release moves all but keep partitions from held to pool, taking evenly from each topic.
func release(held []Partition, keep int, pool []Partition) (kept, grown []Partition) {
	n := len(held)
	kept = make([]Partition, 0, keep)
	before := func(j int) int { return (j*keep + n - 1) / n } // how many of the first j partitions are kept
	for j, p := range held {
		if before(j+1) > before(j) {
			kept = append(kept, p)
		} else {
			pool = append(pool, p)
		}
	}
	return kept, pool
}

// result collects each member's partitions from all bundles.
func (u *uniform) result() []Partitions {
	out := make([]Partitions, len(u.load))
	for _, b := range u.bundles {
		for at, i := range b.members {
			out[i] = append(out[i], b.held[at]...)
		}
	}
	for i := range out {
		slices.SortFunc(out[i], Partition.Compare)
	}
	return out
}

package assign

import (
	"bytes"
	"cmp"
	"slices"
)

// Group is the input of an assignor. Assignors do not modify it.
type Group struct {
	Members []Member
}

// Member is a member of the group.
type Member struct {
	ID       string
	Instance string // "" unless it is a static member
	// Subscription holds the member's topics. Members with the same pointer are processed together.
	Subscription *Subscription
	// Owned holds the member's partitions in the previous assignment.
	Owned Partitions
}

// Subscription is a set of topics, sorted by id.
type Subscription struct {
	Topics []Topic
}

// NewSubscription returns a subscription to the topics, without duplicates. It may reorder topics.
func NewSubscription(topics []Topic) *Subscription {
	slices.SortFunc(topics, func(a, b Topic) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	return &Subscription{slices.CompactFunc(topics, func(a, b Topic) bool { return a.ID == b.ID })}
}

// Topic is a topic that exists.
type Topic struct {
	ID         TopicID
	Partitions int32
}

// find returns the topic with the given id, if the subscription includes it.
func (s *Subscription) find(id TopicID) (Topic, bool) {
	i, ok := slices.BinarySearchFunc(s.Topics, id, func(t Topic, id TopicID) int { return bytes.Compare(t.ID[:], id[:]) })
	if !ok {
		return Topic{}, false
	}
	return s.Topics[i], true
}

// byIdentity returns the indexes of Members in an order that is as stable as possible across member
// restarts: static members first, by instance id, then the others by member id.
func (g *Group) byIdentity() []int {
	order := make([]int, len(g.Members))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int {
		x, y := &g.Members[a], &g.Members[b]
		switch {
		case x.Instance != "" && y.Instance == "":
			return -1
		case x.Instance == "" && y.Instance != "":
			return 1
		}
		return cmp.Or(cmp.Compare(x.Instance, y.Instance), cmp.Compare(x.ID, y.ID))
	})
	return order
}

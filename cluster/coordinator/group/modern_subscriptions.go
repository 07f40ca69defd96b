package group

import (
	"slices"

	"kserver/protocol/flexible"
)

// subscription holds the topics that a member of a consumer or share group subscribes to. topics
// and pattern are immutable. Members with equal subscriptions share one value, so the cost of a
// scan depends on the number of distinct subscriptions, not on the group size.
type subscription struct {
	topics  []string // by name, sorted
	pattern string   // a regular expression for further names, "" for none
	members int      // reference count, maintained by subscriptions
}

func newSubscription(topics []string, pattern string) *subscription {
	topics = slices.Clone(topics)
	slices.Sort(topics)
	return &subscription{topics: slices.Compact(topics), pattern: pattern}
}

// with returns sub, which may be nil, with the given topics and pattern. A nil argument keeps the
// current value.
func (sub *subscription) with(topics []string, pattern *string) *subscription {
	switch {
	case sub == nil:
		return newSubscription(topics, deref(pattern))
	case topics == nil && pattern == nil:
		return sub
	case topics == nil:
		return newSubscription(sub.topics, *pattern)
	case pattern == nil:
		return newSubscription(topics, sub.pattern)
	}
	return newSubscription(topics, *pattern)
}

// equal reports whether sub and o have the same topics and pattern.
func (sub *subscription) equal(o *subscription) bool {
	return sub == o || sub.pattern == o.pattern && slices.Equal(sub.topics, o.topics)
}

// key returns a map key that is unique per distinct subscription. Names may contain any bytes, so
// each is length-prefixed.
func (sub *subscription) key() string {
	return string(flexible.AppendString(flexible.AppendStrings(nil, sub.topics), sub.pattern))
}

// subscriptions holds the distinct subscriptions of a group's members, by key.
type subscriptions map[string]*subscription

// join adds a reference to the subscription equal to sub, and returns the shared value.
func (s subscriptions) join(sub *subscription) *subscription {
	key := sub.key()
	if known := s[key]; known != nil {
		sub = known
	} else {
		s[key] = sub
	}
	sub.members++
	return sub
}

// leave releases a reference that join added.
func (s subscriptions) leave(sub *subscription) {
	if sub.members--; sub.members == 0 {
		delete(s, sub.key())
	}
}

// after returns the subscriptions that the group would have if one member changed its subscription.
// from is nil for a joining member, and to is nil for a leaving member.
func (s subscriptions) after(from, to *subscription) []*subscription {
	var out []*subscription
	for _, sub := range s {
		if sub != from || sub.members > 1 {
			out = append(out, sub)
		}
	}
	if to != nil {
		out = append(out, to)
	}
	return out
}

// names reports whether any member subscribes to topic by name.
func (s subscriptions) names(topic string) bool {
	for _, sub := range s {
		if _, ok := slices.BinarySearch(sub.topics, topic); ok {
			return true
		}
	}
	return false
}

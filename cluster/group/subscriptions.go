package group

import (
	"slices"

	"kserver/protocol/flexible"
)

// subscription says which topics a member of a consumer or share group reads. It is never changed. Members that say the
// same share one, so that a large group costs no more to look at than the differences within it.
type subscription struct {
	topics  []string // by name, sorted
	pattern string   // a regular expression for further names, "" for none
	members int      // that share it; kept by subscriptions
}

func newSubscription(topics []string, pattern string) *subscription {
	topics = slices.Clone(topics)
	slices.Sort(topics)
	return &subscription{topics: slices.Compact(topics), pattern: pattern}
}

// with is sub, which may be nil, with what a member says anew; what it leaves out, being nil, stays.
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

// equal reports whether o asks for the same.
func (sub *subscription) equal(o *subscription) bool {
	return sub == o || sub.pattern == o.pattern && slices.Equal(sub.topics, o.topics)
}

// key is the same for equal subscriptions only. Members may send any bytes as names, so each has its length before it.
func (sub *subscription) key() string {
	return string(flexible.AppendString(flexible.AppendStrings(nil, sub.topics), sub.pattern))
}

// subscriptions are those of a group's members.
type subscriptions map[string]*subscription

// join counts a member that subscribes to what sub says, and returns the one that is shared.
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

// leave takes back a join.
func (s subscriptions) leave(sub *subscription) {
	if sub.members--; sub.members == 0 {
		delete(s, sub.key())
	}
}

// after lists the different subscriptions once a member has changed from one to another; either is nil for a member that
// comes or goes.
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

// names reports whether a member asked for topic by name.
func (s subscriptions) names(topic string) bool {
	for _, sub := range s {
		if _, ok := slices.BinarySearch(sub.topics, topic); ok {
			return true
		}
	}
	return false
}

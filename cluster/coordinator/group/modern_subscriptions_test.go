package group

import "testing"

// Members may subscribe to any names, including those that no topic can have.
func TestSubscriptionsWithSeparatorsStayApart(t *testing.T) {
	shared := make(subscriptions)
	for _, sub := range []*subscription{
		newSubscription([]string{"a,b"}, ""), newSubscription([]string{"a", "b"}, ""), newSubscription([]string{"ab"}, ""),
		newSubscription([]string{"a/b"}, ""), newSubscription([]string{"a"}, "b/"), newSubscription([]string{"a"}, "b"),
		newSubscription([]string{""}, ""), newSubscription(nil, ""),
	} {
		if got := shared.join(sub); got != sub {
			t.Errorf("%q and pattern %q is taken for %q and pattern %q", sub.topics, sub.pattern, got.topics, got.pattern)
		}
	}
}

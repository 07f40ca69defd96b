package session

import (
	"testing"
	"time"

	"kserver/cluster/replica"
)

// fullCache returns a cache without a free slot, its clock, and a function that asks for a session of n partitions.
func fullCache(slots int) (c *Cache, now *time.Time, ask func(n int) *Session) {
	now, parts := new(time.Unix(1_700_000_000, 0)), []Partition{{}, {Key: Key{Partition: 1}}}
	c = NewCache(Config{Slots: slots, Now: func() time.Time { return *now }})
	ask = func(n int) *Session { return c.add(parts[:n], true, replica.ReadUncommitted) }
	for range slots {
		ask(1)
	}
	return c, now, ask
}

func TestFullCacheIsNotSearchedForEachFetch(t *testing.T) {
	c, now, ask := fullCache(3)
	*now = now.Add(2 * sessionEvictionAge)
	for id := range c.sessions {
		c.get(id)
	}
	for first := *now; now.Sub(first) < surveyInterval/2; *now = now.Add(time.Millisecond) {
		if ask(1) != nil || !c.surveyDue.Equal(first.Add(surveyInterval)) {
			t.Fatalf("a session was evicted, or the cache was searched again after %v", now.Sub(first))
		}
	}
	for i := range 4 { // the refusals do not keep larger sessions out, and none is evicted twice
		if s := ask(2); (s != nil) != (i < 3) || c.Len() != 3 {
			t.Errorf("larger session %d: created is %v, and there are %d", i, s != nil, c.Len())
		}
	}
}

func BenchmarkFullCache(b *testing.B) {
	_, _, ask := fullCache(1000)
	for b.Loop() {
		ask(1)
	}
}

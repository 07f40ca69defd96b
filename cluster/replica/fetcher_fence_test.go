package replica_test

import (
	"testing"
	"time"

	"kserver/cluster/configs"
)

// TestElectedDuringTruncation: a follower becomes the leader after it has truncated its log, and before its
// fetcher has told the partition. It must not take the offsets that it has removed for durable.
func TestElectedDuringTruncation(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.settings.MinISR = 1
	s.run(100 * time.Millisecond)
	s.idleDisks = []int32{3}
	for range 5 {
		s.produce(0)
	}
	s.run(20 * time.Millisecond)
	p, next := s.replicaOn(2), *s.state(0)
	if err := p.Log().AsFollower(next.LeaderEpoch).TruncateTo(0); err != nil {
		t.Fatal(err)
	}
	next.Leader, next.LeaderEpoch, next.ISR = 2, next.LeaderEpoch+1, []int32{2}
	p.Assign(&next, &s.settings)
	if already, err := p.WaitCommitted(1, whenReached(func(error) {}), 0); already || err != nil {
		t.Errorf("a removed record counts as committed: %v, %v", already, err)
	}
}

// TestReplacedFetcherFinishesFirst: when num.replica.fetchers changes, the old and the new fetcher of a partition
// have the same leader epoch. The new one must not report records that the old one may still truncate.
func TestReplacedFetcherFinishesFirst(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(100 * time.Millisecond)
	n := s.nodes[1]
	busy := n.executors
	for _, e := range busy {
		e.held = true
	}
	n.m.Configure(&configs.Replication{Fetchers: 2})
	s.produce(0)
	s.run(50 * time.Millisecond)
	s.expectReplica(2, true, 0, 0, 0)
	for _, e := range busy {
		e.release()
	}
	s.run(100 * time.Millisecond)
	s.expectReplica(2, true, 0, 0, 1)
}

package replica

import (
	"testing"

	"kserver/cluster/metadata"
)

// led returns the replication state of broker 1 as the leader in epoch 5, with a log of 100 records.
func led(isr []int32, replicas ...int32) *replication {
	r := &replication{self: 1, minISR: 1}
	r.lead(&metadata.Partition{Leader: 1, LeaderEpoch: 5, Replicas: replicas, ISR: isr}, -1, 1000)
	r.loaded(100, 100, 40)
	return r
}

func (r *replication) expect(t *testing.T, what string, highWatermark int64) {
	t.Helper()
	r.advance()
	if r.highWatermark != highWatermark {
		t.Errorf("%s: high watermark %d, want %d", what, r.highWatermark, highWatermark)
	}
}

// The high watermark is what every in-sync replica has synced.
func TestHighWatermarkIsWhatTheISRHasSynced(t *testing.T) {
	r := led([]int32{1}, 1)
	r.expect(t, "the only replica", 100)

	r = led([]int32{1, 2, 3}, 1, 2, 3)
	r.expect(t, "nobody has fetched", 40)
	r.fetched(2, 7, 0, 90, 90, 100, 2000)
	r.expect(t, "one has fetched", 40)
	r.fetched(3, 7, 0, 70, 70, 100, 2000)
	r.expect(t, "both have fetched", 70)
	r.fetched(3, 7, 0, 60, 60, 100, 2000)
	r.expect(t, "one asks again", 70)
	r.fetched(3, 7, 0, 100, 100, 100, 2000)
	r.expect(t, "the other is behind", 90)
	r.fetched(2, 7, 0, 100, 100, 100, 2000)
	r.durable = 95
	r.expect(t, "the leader's disk is slow", 95)

	next := *r.partition
	next.ISR, next.PartitionEpoch = []int32{1, 3}, 1
	r.durable = 120
	r.fetched(3, 7, 0, 120, 120, 120, 2000)
	r.expect(t, "one has stopped", 100)
	r.lead(&next, 120, 3000)
	r.expect(t, "and has left the ISR", 120)

	r.minISR = 3
	r.durable = 130
	r.fetched(3, 7, 0, 130, 130, 130, 2000)
	r.expect(t, "fewer in sync than min.insync.replicas", 120)
	r.minISR = 2
	r.expect(t, "enough in sync", 130)
}

// KIP-966: nothing is committed while a replica outside the ISR may be elected.
func TestEligibleLeaderHoldsWatermark(t *testing.T) {
	r := led([]int32{1}, 1, 2, 3)
	next := *r.partition
	next.ELR, next.PartitionEpoch = []int32{2}, 1
	r.lead(&next, 100, 2000)
	r.expect(t, "another replica may lead", 40)
	again := next
	again.ELR, again.PartitionEpoch = nil, 2
	r.lead(&again, 100, 2000)
	r.expect(t, "no other may", 100)
}

// A leader knows nothing of its followers when its epoch begins.
func TestNewEpochForgetsFollowerProgress(t *testing.T) {
	r := led([]int32{1, 2}, 1, 2)
	r.fetched(2, 7, 0, 100, 100, 100, 2000)
	next := *r.partition
	next.LeaderEpoch = 7
	r.lead(&next, 100, 3000)
	r.expect(t, "nobody has fetched in the epoch", 40)
	if r.since != 5 {
		t.Errorf("leads since epoch %d, want 5", r.since)
	}
	next.Leader, next.LeaderEpoch = 2, 8
	r.follow(&next)
	r.ceiling = 80
	r.expect(t, "as a follower", 80)
	r.ceiling = 200
	r.expect(t, "what the leader has and this replica has not", 100)
	next.Leader, next.LeaderEpoch = 1, 9
	r.lead(&next, 100, 3000)
	if r.expect(t, "led again", 100); r.since != 9 {
		t.Errorf("leads since epoch %d, want 9", r.since)
	}
}

// KIP-903: a fetch from before a restart of the follower does not count.
func TestFetchOfAnOlderBrokerEpoch(t *testing.T) {
	r := led([]int32{1, 2}, 1, 2)
	if err := r.fetched(2, 8, 0, 50, 50, 100, 2000); err != nil {
		t.Fatal(err)
	}
	if err := r.fetched(2, 7, 0, 100, 100, 100, 2000); err != errNotLeader {
		t.Errorf("%v", err)
	}
	if err := r.fetched(4, 7, 0, 100, 100, 100, 2000); err != errUnknownEpoch {
		t.Errorf("from who is no replica: %v", err)
	}
	r.expect(t, "the newer counts", 50)
}

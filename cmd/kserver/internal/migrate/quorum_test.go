package migrate

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// leader answers DescribeQuorum as node 1. Each other member is a function from the leader's time to its entry.
type leader struct {
	voters, observers map[int32]member
	epoch             func() int32
}

type member func(now int64) (fetched, caughtUp int64)

func (l leader) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	now := time.Now().Add(time.Hour).UnixMilli() // the clocks differ
	states := func(members map[int32]member) (out []replicaState) {
		for id, m := range members {
			fetched, caughtUp := m(now)
			out = append(out, replicaState{ReplicaID: id, LastFetchTimestamp: fetched, LastCaughtUpTimestamp: caughtUp})
		}
		return out
	}
	own := replicaState{ReplicaID: 1, LastFetchTimestamp: now, LastCaughtUpTimestamp: now}
	return &kmsg.DescribeQuorumResponse{Topics: []kmsg.DescribeQuorumResponseTopic{{Partitions: []kmsg.DescribeQuorumResponseTopicPartition{{
		LeaderID: 1, LeaderEpoch: l.epoch(), CurrentVoters: append(states(l.voters), own), Observers: states(l.observers),
	}}}}}, nil
}

func TestWatchQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now().Add(time.Hour).UnixMilli()
		following := func(now int64) (int64, int64) { return now - 400, now - 400 }
		lagging := func(now int64) (int64, int64) { return now, start - 60_000 }
		died := func(ago int64) member { return func(int64) (int64, int64) { return start - ago, start - ago } }
		never := func(int64) (int64, int64) { return -1, -1 }
		l := leader{
			voters: map[int32]member{2: following, 3: died(100), 4: lagging, 5: never},
			observers: map[int32]member{
				protocol.StandbyIDBase + 3: died(100), protocol.StandbyIDBase + 5: following, 6: following, 7: died(60_000),
			},
			epoch: func() int32 { return 1 },
		}
		q, err := watchQuorum(t.Context(), l)
		if q == nil {
			t.Fatal(err)
		}
		var c Cluster
		q.apply(&c)
		var got string
		for _, n := range c.Nodes {
			got += fmt.Sprintf("%d:%d%d%d ", n.ID, n.AsVoter, n.AsStandby, n.AsObserver)
		}
		if want := "1:200 2:200 3:000 4:100 5:020 6:002 "; got != want {
			t.Errorf("progress as voter, standby and observer: %s, want %s", got, want)
		}

		epoch := int32(0)
		l.epoch = func() int32 { epoch++; return epoch }
		if q, _ := watchQuorum(t.Context(), l); q != nil {
			t.Error("the times of two leaders are compared")
		}
	})
}

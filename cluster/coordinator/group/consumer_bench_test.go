package group_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/coordinatortest"
	"kserver/cluster/coordinator/group"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// crowd is a group with many members, on a log that discards its records.
type crowd struct {
	tb          testing.TB
	time        *coordinatortest.Time
	coordinator *group.Coordinator
	log         *countingLog
	members     []*kmsg.ConsumerGroupHeartbeatRequest
	interval    time.Duration // heartbeat interval from the last response
}

// countingLog reports every write as durable immediately, and discards the records.
type countingLog struct {
	coordinatortest.Storage
	batches, bytes int
}

func (l *countingLog) Append(_, _ int32, b recordbatch.Batch, done func(error)) (int64, error) {
	l.batches++
	l.bytes += len(b)
	done(nil)
	return int64(l.batches), nil
}

func (l *countingLog) MaxBatchBytes(int32) int { return 1 << 20 }

func (l *countingLog) Replay(_ int32, _ func(recordbatch.Batch) error, committed func(error)) error {
	committed(nil)
	return nil
}

var _ coordinator.Storage = (*countingLog)(nil)

func newCrowd(tb testing.TB, members int, partitions int32) *crowd {
	c := &crowd{tb: tb, time: coordinatortest.NewTime(), log: new(countingLog)}
	ts := &topics{byName: make(map[string]group.TopicInfo)}
	ts.create("t", partitions)
	cfg := group.DefaultConfig()
	cfg.OffsetsTopicPartitions = 1
	cfg.Storage, cfg.Topics, cfg.Timer, cfg.Clock = c.log, ts, c.time, c.time
	cfg.Times = func(group.Kind, string) configs.GroupTimes {
		return configs.GroupTimes{Session: 45 * time.Second, Heartbeat: 5 * time.Second, Assignment: time.Second, Series: time.Second}
	}
	var err error
	if c.coordinator, err = group.New(cfg); err != nil {
		tb.Fatal(err)
	}
	c.coordinator.Load(0, 1)
	for i := range members {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Version, req.Group, req.MemberID = 1, "g", fmt.Sprintf("member-%031d", i)
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames = 300_000, []string{"t"}
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		c.members = append(c.members, req)
	}
	for !c.beat(c.members[0]) {
		time.Sleep(time.Millisecond) // until it is loaded
	}
	return c
}

// beat sends a member's heartbeat and prepares its next one. It returns false on an error.
func (c *crowd) beat(req *kmsg.ConsumerGroupHeartbeatRequest) (ok bool) {
	c.coordinator.ConsumerGroupHeartbeat(group.Client{ID: "client", Host: "/127.0.0.1"}, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
		if ok = protocol.ErrorCode(resp.ErrorCode) == protocol.None; !ok {
			return
		}
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.Topics = -1, nil, nil
		req.MemberEpoch = resp.MemberEpoch
		c.interval = time.Duration(resp.HeartbeatIntervalMillis) * time.Millisecond
		if resp.Assignment != nil { // the member revokes all other partitions
			req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			for _, t := range resp.Assignment.Topics {
				req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic(t))
			}
		}
	})
	return ok
}

// settle sends heartbeats for all members until nothing changes.
func (c *crowd) settle() (rounds int) {
	for written := -1; written != c.log.batches; rounds++ {
		written = c.log.batches
		c.time.Advance(time.Second)
		for _, m := range c.members {
			if !c.beat(m) {
				c.tb.Fatal("a member was refused")
			}
		}
	}
	return rounds
}

// TestLargeGroup joins a thousand members at once and then removes one, which must not revoke
// partitions from the others. Members heartbeat every second until the group has been stable for a
// while.
func TestLargeGroup(t *testing.T) {
	c := newCrowd(t, 1000, 1000)
	defer c.coordinator.Close()
	if rounds := c.settle(); rounds > 6 {
		t.Errorf("%d rounds of heartbeats until a thousand members had their partitions", rounds)
	}
	if err := c.coordinator.CheckInvariants(0); err != nil {
		t.Fatal(err)
	}
	before := c.log.bytes
	gone := c.members[0]
	gone.MemberEpoch = -1
	c.beat(gone)
	c.members = c.members[1:]
	c.settle()
	if perMember := (c.log.bytes - before) / len(c.members); perMember > 300 { // each stores its new epoch
		t.Errorf("one member left, and %d bytes were written for each of the others", perMember)
	}
	if c.interval != time.Second {
		t.Errorf("the next heartbeat after a change is due in %v", c.interval)
	}
	c.time.Advance(30 * time.Second)
	if c.settle(); c.interval != 5*time.Second {
		t.Errorf("the next heartbeat long after a change is due in %v", c.interval)
	}
}

func BenchmarkConsumerHeartbeat(b *testing.B) {
	c := newCrowd(b, 1000, 1000)
	c.settle()
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		c.beat(c.members[i%len(c.members)])
	}
}

// BenchmarkConsumerRebalance measures how long a large group takes to stabilize when one member leaves
// and rejoins.
func BenchmarkConsumerRebalance(b *testing.B) {
	for _, n := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			c := newCrowd(b, n, int32(n))
			c.settle()
			b.ReportAllocs()
			written := c.log.bytes
			for b.Loop() {
				m := c.members[0]
				m.MemberEpoch = -1
				c.beat(m)
				m.MemberEpoch, m.RebalanceTimeoutMillis, m.SubscribedTopicNames = 0, 300_000, []string{"t"}
				m.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
				c.settle()
			}
			b.ReportMetric(float64(c.log.bytes-written)/float64(b.N)/float64(n), "B-written/member")
		})
	}
}

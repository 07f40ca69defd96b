package group_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/protocol"
)

// TestPatternOverManyTopics checks that a pattern is matched in chunks, and that the first heartbeat
// does not wait for all of them.
func TestPatternOverManyTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		defer func() { s.coordinator.Close() }()
		const topics = 30_000
		for i := range topics {
			s.topics.create(fmt.Sprintf("topic-%05d", i), 1)
		}
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis = 1, "g", "a", 1000
		req.SubscribedTopicRegex, req.Topics = new(`topic-\d+9`), []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		beat := func() (partitions int) {
			s.coordinator.ConsumerGroupHeartbeat(group.Client{}, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
				if code := protocol.ErrorCode(resp.ErrorCode); code != protocol.None {
					t.Fatal(code)
				}
				for _, topic := range resp.Assignment.Topics {
					partitions += len(topic.Partitions)
				}
			})
			return partitions
		}
		if n := beat(); n > 0 {
			t.Errorf("%d partitions at once", n)
		}
		for range 100 {
			s.time.Advance(20 * time.Millisecond)
		}
		if n := beat(); n != topics/10 {
			t.Errorf("%d partitions, want %d", n, topics/10)
		}
	})
}

// TestPatternBounds checks that costly patterns, and too many patterns, are rejected.
func TestPatternBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		defer func() { s.coordinator.Close() }()
		join := func(member, pattern string) (code protocol.ErrorCode) {
			req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis = 1, "g", member, 1000
			req.SubscribedTopicRegex, req.Topics = &pattern, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			s.coordinator.ConsumerGroupHeartbeat(group.Client{}, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
				code = protocol.ErrorCode(resp.ErrorCode)
			})
			return code
		}
		for _, pattern := range []string{strings.Repeat("a", 5000), `(a{900}b{900}){10}`, `\`} {
			if code := join("a", pattern); code != protocol.InvalidRegularExpression {
				t.Errorf("%.20s: %v", pattern, code)
			}
		}
		for i := range 101 {
			want := protocol.None
			if i == 100 {
				want = protocol.InvalidRegularExpression
			}
			if code := join(fmt.Sprint(i), fmt.Sprint("topic-", i)); code != want {
				t.Fatalf("pattern %d: %v, want %v", i, code, want)
			}
		}
	})
}

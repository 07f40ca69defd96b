//go:build e2e

package cluster

import (
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A JoinGroup that finds an empty consumer group may replace it, and then fail. The offsets must
// still belong to a group, also after a restart: else nobody could list, delete or expire them.
func TestOffsetsKeepTheirGroupAfterAnUnfinishedJoin(t *testing.T) {
	for name, member := range map[string]string{"new member": "", "unknown member": "unknown"} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, rand.New(rand.NewPCG(1, 1)), func(r *fuzzRound) {
				r.startEmpty()
				defer r.stop()
				r.prepare()
				topics := []kmsg.OffsetCommitRequestTopic{{Topic: "own-t0", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}
				for _, req := range []kmsg.Request{
					&kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1, Topics: topics},
					&kmsg.ConsumerGroupHeartbeatRequest{
						Version: 1, Group: "g", MemberID: "m", RebalanceTimeoutMillis: 30_000,
						SubscribedTopicNames: []string{"own-t0"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
					},
					&kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: "g", MemberID: "m", MemberEpoch: -1},
					&kmsg.JoinGroupRequest{
						Version: 5, Group: "g", MemberID: member, SessionTimeoutMillis: 30_000, ProtocolType: "consumer",
						Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
					},
				} {
					askAsAdmin[kmsg.Response](r, req)
				}
				r.restart()
				if r.state()[stateFact{kind: "group", name: "g", what: "offsets"}] == "" {
					t.Error("no group with offsets is listed")
				}
			})
		})
	}
}

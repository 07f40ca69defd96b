//go:build e2e

package cluster

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/bench/hostile/odd"
)

// numberedEntries makes an array of n entries, each with a name of its own.
func numberedEntries[T any](n int, entry func(name string) T) []T {
	out := make([]T, n)
	for i := range out {
		out[i] = entry(fmt.Sprintf("%06d", i))
	}
	return out
}

// TestLargeRequestsHaveLinearCost applies the cost checks of TestProtocolFuzzing to requests that
// invite quadratic work: comparing each entry with all the others or with those of an earlier request,
// or quoting a long name for each entry.
func TestLargeRequestsHaveLinearCost(t *testing.T) {
	longName := strings.Repeat("x", 4000)
	same := func(name string) string { return name }
	join := func(group, prefix string, n int) kmsg.Request {
		metadata := (&kmsg.ConsumerMemberMetadata{}).AppendTo(nil)
		return &kmsg.JoinGroupRequest{
			Version: 3, Group: group, SessionTimeoutMillis: 30_000, ProtocolType: "consumer",
			Protocols: numberedEntries(n, func(name string) kmsg.JoinGroupRequestProtocol {
				return kmsg.JoinGroupRequestProtocol{Name: prefix + name, Metadata: metadata}
			}),
		}
	}
	// Each case gets a new group id. It may send requests that prepare the one that it returns.
	for name, build := range map[string]func(r *fuzzRound, group string, n int) kmsg.Request{
		"JoinGroup": func(_ *fuzzRound, group string, n int) kmsg.Request { return join(group, "a", n) },
		"JoinGroup to a consumer group": func(r *fuzzRound, group string, n int) kmsg.Request {
			askAsAdmin[kmsg.Response](r, &kmsg.ConsumerGroupHeartbeatRequest{
				Version: 1, Group: group, MemberID: "m", RebalanceTimeoutMillis: 30_000,
				SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
			})
			askAsAdmin[kmsg.Response](r, join(group, "a", n))
			return join(group, "b", n)
		},
		"DeleteGroups": func(_ *fuzzRound, _ string, n int) kmsg.Request {
			return &kmsg.DeleteGroupsRequest{Groups: numberedEntries(n, same)}
		},
		"OffsetDelete of a streams group": func(r *fuzzRound, group string, n int) kmsg.Request {
			none := []kmsg.TaskIDs{}
			askAsAdmin[kmsg.Response](r, &kmsg.StreamsGroupHeartbeatRequest{
				Group: group, MemberID: "m", RebalanceTimeoutMillis: 30_000, ProcessID: new("p"),
				ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
				Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
					Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SourceTopics: numberedEntries(n, same)}},
				},
			})
			return &kmsg.OffsetDeleteRequest{Group: group, Topics: numberedEntries(n, func(name string) kmsg.OffsetDeleteRequestTopic {
				return kmsg.OffsetDeleteRequestTopic{Topic: name}
			})}
		},
		"ElectLeaders": func(_ *fuzzRound, _ string, n int) kmsg.Request {
			topic := kmsg.ElectLeadersRequestTopic{Topic: longName, Partitions: make([]int32, n)}
			return &kmsg.ElectLeadersRequest{TimeoutMillis: 1000, Topics: []kmsg.ElectLeadersRequestTopic{topic}}
		},
		"AlterPartitionReassignments": func(_ *fuzzRound, _ string, n int) kmsg.Request {
			topics := []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: longName}}
			for i := range int32(n) {
				topics[0].Partitions = append(topics[0].Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: i})
			}
			return &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 1000, Topics: topics}
		},
		"ShareFetch": func(_ *fuzzRound, group string, n int) kmsg.Request {
			return &kmsg.ShareFetchRequest{
				Version: 1, GroupID: &group, MemberID: new("m"), MaxBytes: 1, MaxRecords: 1,
				Topics: numberedEntries(n, func(name string) kmsg.ShareFetchRequestTopic {
					id := [16]byte([]byte(strings.Repeat("0", 10) + name))
					return kmsg.ShareFetchRequestTopic{TopicID: id, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}
				}),
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, rand.New(rand.NewPCG(1, 1)), func(r *fuzzRound) {
				g := r.startEmpty()
				defer r.stop()
				req := &odd.Request{}
				req.Grow = func(n, _ int) bool {
					req.Request = build(r, fmt.Sprint("group", r.sent), n)
					return true
				}
				r.play(g, adminUser, func() { r.grow(req) })
			})
		})
	}
}

package group_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/protocol"
)

// consume sends a ConsumerGroupHeartbeat. Omitting topics, regex or owned means unchanged; "owned=()"
// owns nothing.
func (s *script) consume(a args) {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version = int16(a.int("v", 1))
	req.Group, req.MemberID = a.str("group", "g"), a.str("member", a.name())
	req.MemberEpoch = int32(a.int("epoch", 0))
	req.InstanceID, req.RackID, req.ServerAssignor = a.ptr("instance"), a.ptr("rack"), a.ptr("assignor")
	joins := req.MemberEpoch == 0
	if joins || a.d.HasArg("rebalance") {
		req.RebalanceTimeoutMillis = int32(a.int("rebalance", 60_000))
	}
	if a.d.HasArg("regex") {
		regex := a.str("regex", "")
		req.SubscribedTopicRegex = &regex
	}
	if a.d.HasArg("topics") || joins && req.SubscribedTopicRegex == nil {
		req.SubscribedTopicNames = append([]string{}, a.some("topics", "t")...)
	}
	if joins || a.d.HasArg("owned") {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	for _, x := range a.some("owned", "") {
		topic, p := splitPartition(s.t, x)
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: s.topics.id(topic), Partitions: []int32{p}})
	}
	client := group.Client{ID: "c", Host: "/10.0.0.1", Held: a.d.HasArg("held")}
	s.coordinator.ConsumerGroupHeartbeat(client, req, func(r *kmsg.ConsumerGroupHeartbeatResponse) {
		var b strings.Builder
		fmt.Fprintf(&b, "%s: %v", a.name(), protocol.ErrorCode(r.ErrorCode))
		if r.ErrorMessage != nil {
			fmt.Fprintf(&b, " %s", *r.ErrorMessage)
		}
		if r.ErrorCode == 0 {
			fmt.Fprintf(&b, " member=%s epoch=%d", show(r.MemberID), r.MemberEpoch)
		}
		if r.Assignment != nil {
			b.WriteString(" assignment=" + s.partitions(r.Assignment.Topics))
		}
		s.printf("%s", b.String())
	})
}

// some is like list, but returns an empty list for "()".
func (a args) some(key, def string) []string {
	return slices.DeleteFunc(slices.Clone(a.list(key, def)), func(s string) bool { return s == "" })
}

func (s *script) partitions(topics []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic) string {
	var out []string
	for _, t := range topics {
		info, _ := s.topics.TopicByID(t.TopicID)
		for _, p := range t.Partitions {
			out = append(out, fmt.Sprintf("%s-%d", info.Name, p))
		}
	}
	return fmt.Sprint(out)
}

// describeConsumers sends a ConsumerGroupDescribe.
func (s *script) describeConsumers(a args) {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Version, req.Groups = 1, a.list("groups", "g")
	s.coordinator.ConsumerGroupDescribe(req, func(r *kmsg.ConsumerGroupDescribeResponse) {
		for _, g := range r.Groups {
			s.printf("%s: %s %v %s state=%q epoch=%d/%d assignor=%s", a.name(), g.Group, protocol.ErrorCode(g.ErrorCode), show(g.ErrorMessage),
				g.State, g.Epoch, g.AssignmentEpoch, g.AssignorName)
			for _, m := range g.Members {
				s.printf("  %s/%s rack=%s epoch=%d %s%s topics=%v%s type=%d has=%v target=%v", m.MemberID, show(m.InstanceID), show(m.RackID), m.MemberEpoch,
					m.ClientID, m.ClientHost, m.SubscribedTopics, show(m.SubscribedTopicRegex), m.MemberType, described(m.Assignment), described(m.TargetAssignment))
			}
		}
	})
}

func described(a kmsg.Assignment) (out []string) {
	for _, t := range a.TopicPartitions {
		for _, p := range t.Partitions {
			out = append(out, fmt.Sprintf("%s-%d", t.Topic, p))
		}
	}
	return out
}

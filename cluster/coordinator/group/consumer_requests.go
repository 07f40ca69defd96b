package group

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// heartbeatClientID is the first ConsumerGroupHeartbeat version in which the client generates its
// member id (KIP-1082).
const heartbeatClientID = 1

// ConsumerGroupHeartbeat handles ConsumerGroupHeartbeat v0-1.
func (c *Coordinator) ConsumerGroupHeartbeat(client Client, req *kmsg.ConsumerGroupHeartbeatRequest, reply func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	fail := func(err error) {
		resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
		resp.ErrorCode, resp.ErrorMessage = responseError(err)
		reply(resp)
	}
	if err := c.checkHeartbeat(req); err != nil {
		fail(err)
		return
	}
	if req.MemberID == "" {
		req.MemberID = c.cfg.NewID()
	}
	c.do(c.PartitionFor(req.Group), func(ev *coordinator.Event, s *shard) {
		resp, err := s.consumerHeartbeat(ev, client, req)
		respondWhenDurable(ev, err, fail, func() { reply(resp) })
	}, func(code protocol.ErrorCode) { fail(&protocol.Error{Code: code}) })
}

// respondWhenDurable completes a request to a modern group once the preceding writes are durable. It
// calls failed if a write fails or err is not nil, and done otherwise.
func respondWhenDurable(ev *coordinator.Event, err error, failed func(error), done func()) {
	ev.Answer(func(code protocol.ErrorCode) {
		switch {
		case code != protocol.None:
			failed(&protocol.Error{Code: code})
		case err != nil:
			failed(err)
		default:
			done()
		}
	})
}

// confirmGrant precedes a response that gives a member partitions or tasks that it may not own yet. A
// coordinator that has been replaced would grant what its successor has given to another member. The
// record is the tombstone of an offset that cannot exist, so it is small and suits every group type.
func confirmGrant(ev *coordinator.Event) error { return ev.Confirm(offsetRecord("", "", -1, nil)) }

// responseError converts err to the error code and message of a response. The message is nil unless
// err has its own message and AppendError leaves its code unchanged.
func responseError(err error) (code int16, message *string) {
	code = int16(coordinator.AppendError(err))
	if e, ok := errors.AsType[*protocol.Error](err); ok && e.Message != "" && int16(e.Code) == code {
		message = &e.Message
	}
	return code, message
}

// checkHeartbeat runs the request checks that need no group state.
func (c *Coordinator) checkHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest) error {
	invalid := func(message string) error { return protocol.Errorf(protocol.InvalidRequest, "%s", message) }
	empty := func(s *string) bool { return s != nil && *s == "" }
	needsMember := req.Version >= heartbeatClientID || req.MemberEpoch > 0 || req.MemberEpoch == epochLeave
	switch {
	case needsMember && strings.TrimSpace(req.MemberID) == "":
		return invalid("MemberId can't be empty.")
	case strings.TrimSpace(req.Group) == "":
		return invalid("GroupId can't be empty.")
	case empty(req.InstanceID):
		return invalid("InstanceId can't be empty.")
	case empty(req.RackID):
		return invalid("RackId can't be empty.")
	case req.MemberEpoch == epochJoin && req.RebalanceTimeoutMillis == -1:
		return invalid("RebalanceTimeoutMs must be provided in first request.")
	case req.MemberEpoch == epochJoin && (req.Topics == nil || len(req.Topics) > 0):
		return invalid("TopicPartitions must be empty when (re-)joining.")
	case req.MemberEpoch == epochJoin && req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
		return invalid("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	case req.MemberEpoch == epochLeaveStatic && req.InstanceID == nil:
		return invalid("InstanceId can't be null.")
	case req.MemberEpoch < epochLeaveStatic:
		return invalid("MemberEpoch is invalid.")
	case max(len(req.Group), len(req.MemberID)) > math.MaxInt16:
		return invalid("GroupId and MemberId can't be longer than 32767 bytes.")
	case len(deref(req.InstanceID)) > math.MaxInt16:
		return invalid("InstanceId can't be longer than 32767 bytes.")
	}
	if a := req.ServerAssignor; a != nil && !slices.Contains(c.cfg.Consumer.Assignors, *a) {
		return protocol.Errorf(protocol.UnsupportedAssignor, "ServerAssignor %s is not supported. Supported assignors: %s.",
			*a, strings.Join(c.cfg.Consumer.Assignors, ", "))
	}
	return nil
}

// ConsumerGroupDescribe handles ConsumerGroupDescribe v0-1.
func (c *Coordinator) ConsumerGroupDescribe(req *kmsg.ConsumerGroupDescribeRequest, reply func(*kmsg.ConsumerGroupDescribeResponse)) {
	type entry = kmsg.ConsumerGroupDescribeResponseGroup
	d := describer[entry]{
		describe: (*shard).describeConsumerGroup,
		newEntry: kmsg.NewConsumerGroupDescribeResponseGroup,
		fields: func(g *entry) entryFields {
			return entryFields{&g.Group, &g.ErrorCode, &g.ErrorMessage, &g.AuthorizedOperations}
		},
	}
	d.run(c, req.Groups, req.IncludeAuthorizedOperations, func(groups []entry) { reply(&kmsg.ConsumerGroupDescribeResponse{Groups: groups}) })
}

// describeConsumerGroup builds the ConsumerGroupDescribe result for one group, with members sorted by id.
func (s *shard) describeConsumerGroup(id string) (kmsg.ConsumerGroupDescribeResponseGroup, error) {
	out := kmsg.NewConsumerGroupDescribeResponseGroup()
	g, err := s.existingConsumerGroup(id)
	if err != nil {
		return out, err
	}
	out.Group, out.State, out.Epoch, out.AssignmentEpoch = g.id, g.state(), g.epoch, g.assignmentEpoch
	out.AssignorName = g.assignorName(s.cfg.Consumer.Assignors[0])
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		member := kmsg.NewConsumerGroupDescribeResponseGroupMember()
		member.MemberID, member.InstanceID, member.RackID = m.id, m.instanceID, m.rackID
		member.MemberEpoch, member.ClientID, member.ClientHost = m.epoch, m.clientID, m.clientHost
		member.SubscribedTopics, member.SubscribedTopicRegex = m.subscription.topics, &m.subscription.pattern
		var has assign.Partitions
		for _, p := range mergeHeld(m.assigned, m.revoking) {
			has = append(has, p.Partition)
		}
		member.Assignment, member.TargetAssignment = s.describePartitions(has), s.describePartitions(m.target)
		if member.MemberType = 1; m.classic != nil {
			member.MemberType = 0
		}
		out.Members = append(out.Members, member)
	}
	return out, nil
}

// describePartitions groups partitions by topic and adds the topic names. It omits topics that no
// longer exist.
func (s *shard) describePartitions(set assign.Partitions) (out kmsg.Assignment) {
	for _, t := range byTopic(set) {
		info, ok := s.cfg.Topics.TopicByID(t[0].Topic)
		if !ok {
			continue
		}
		topic := kmsg.AssignmentTopicPartition{TopicID: info.ID, Topic: info.Name}
		for _, p := range t {
			topic.Partitions = append(topic.Partitions, p.Index)
		}
		out.TopicPartitions = append(out.TopicPartitions, topic)
	}
	return out
}

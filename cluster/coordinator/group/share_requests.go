package group

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// ShareGroupHeartbeat handles ShareGroupHeartbeat v1.
func (c *Coordinator) ShareGroupHeartbeat(client Client, req *kmsg.ShareGroupHeartbeatRequest, reply func(*kmsg.ShareGroupHeartbeatResponse)) {
	fail := func(err error) {
		resp := kmsg.NewPtrShareGroupHeartbeatResponse()
		resp.ErrorCode, resp.ErrorMessage = responseError(err)
		reply(resp)
	}
	if err := checkShareHeartbeat(req); err != nil {
		fail(err)
		return
	}
	c.do(c.PartitionFor(req.GroupID), func(ev *coordinator.Event, s *shard) {
		resp, err := s.shareHeartbeat(ev, client, req)
		var missing, added assign.Partitions
		epoch := int32(0)
		if g, ok := s.groups[req.GroupID].(*shareGroup); ok && err == nil {
			missing, err = s.statesToInitialize(ev, g, client.Held)
			epoch, added = g.epoch, g.added
		}
		id := cloneString(req.GroupID)
		respondWhenDurable(ev, err, func(err error) {
			if len(missing) > 0 { // a write timeout does not reload the group, so clear the flag
				c.endInitializing(id, nil)
			}
			fail(err)
		}, func() {
			reply(resp)
			c.initializeStates(id, epoch, missing, added)
		})
	}, func(code protocol.ErrorCode) { fail(&protocol.Error{Code: code}) })
}

// maxMemberIDBytes is the maximum length of a member id: a UUID in text form, as in ShareFetch.
const maxMemberIDBytes = 36

// checkShareHeartbeat runs the request checks that need no group state.
func checkShareHeartbeat(req *kmsg.ShareGroupHeartbeatRequest) error {
	invalid := func(message string) error { return protocol.Errorf(protocol.InvalidRequest, "%s", message) }
	switch {
	case strings.TrimSpace(req.MemberID) == "":
		return invalid("MemberId can't be empty.")
	case len(req.MemberID) > maxMemberIDBytes:
		return invalid("MemberId can't be longer than 36 bytes.")
	case strings.TrimSpace(req.GroupID) == "":
		return invalid("GroupId can't be empty.")
	case req.RackID != nil && *req.RackID == "":
		return invalid("RackId can't be empty.")
	case req.MemberEpoch == epochJoin && len(req.SubscribedTopicNames) == 0:
		return invalid("SubscribedTopicNames must be set in first request.")
	case req.MemberEpoch < epochLeave:
		return invalid("MemberEpoch is invalid.")
	case len(req.GroupID) > math.MaxInt16:
		return invalid("GroupId can't be longer than 32767 bytes.")
	}
	return nil
}

// ShareGroupDescribe handles ShareGroupDescribe v1.
func (c *Coordinator) ShareGroupDescribe(req *kmsg.ShareGroupDescribeRequest, reply func(*kmsg.ShareGroupDescribeResponse)) {
	type entry = kmsg.ShareGroupDescribeResponseGroup
	d := describer[entry]{
		describe: (*shard).describeShareGroup,
		newEntry: kmsg.NewShareGroupDescribeResponseGroup,
		fields: func(g *entry) entryFields {
			return entryFields{&g.GroupID, &g.ErrorCode, &g.ErrorMessage, &g.AuthorizedOperations}
		},
	}
	d.run(c, req.GroupIDs, req.IncludeAuthorizedOperations, func(groups []entry) { reply(&kmsg.ShareGroupDescribeResponse{Groups: groups}) })
}

// describeShareGroup builds the ShareGroupDescribe result for one group, with members sorted by id.
func (s *shard) describeShareGroup(id string) (kmsg.ShareGroupDescribeResponseGroup, error) {
	out := kmsg.NewShareGroupDescribeResponseGroup()
	g, err := s.existingShareGroup(id, false)
	if err != nil {
		return out, err
	}
	out.GroupID, out.GroupState, out.GroupEpoch, out.AssignmentEpoch, out.Assignor = g.id, g.state(), g.epoch, g.assignmentEpoch, "simple"
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		member := kmsg.NewShareGroupDescribeResponseGroupMember()
		member.MemberID, member.RackID, member.MemberEpoch = m.id, m.rackID, m.epoch
		member.ClientID, member.ClientHost, member.SubscribedTopicNames = m.clientID, m.clientHost, m.subscription.topics
		for _, t := range s.describePartitions(m.assigned).TopicPartitions {
			member.Assignment.TopicPartitions = append(member.Assignment.TopicPartitions, kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{
				TopicID: t.TopicID, Topic: t.Topic, Partitions: t.Partitions,
			})
		}
		out.Members = append(out.Members, member)
	}
	return out, nil
}

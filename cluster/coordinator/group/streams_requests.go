package group

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/streams"
	"kserver/protocol"
)

// StreamsGroupHeartbeat handles StreamsGroupHeartbeat v0-1.
func (c *Coordinator) StreamsGroupHeartbeat(client Client, req *kmsg.StreamsGroupHeartbeatRequest, reply func(*kmsg.StreamsGroupHeartbeatResponse)) {
	fail := func(err error) {
		resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
		resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{}
		resp.ErrorCode, resp.ErrorMessage = responseError(err)
		reply(resp)
	}
	if err := checkStreamsHeartbeat(req); err != nil {
		fail(err)
		return
	}
	var create []streams.InternalTopic
	id := strings.Clone(req.Group)
	c.do(c.PartitionFor(id), func(ev *coordinator.Event, s *shard) {
		resp, topics, err := s.streamsHeartbeat(ev, client, req)
		create = topics
		respondWhenDurable(ev, err, fail, func() { reply(resp) })
	}, func(code protocol.ErrorCode) { fail(&protocol.Error{Code: code}) })
	if len(create) > 0 {
		c.createTopics(id, create, client)
	}
}

// checkStreamsHeartbeat runs the request checks that need no group state, in Kafka's order.
func checkStreamsHeartbeat(req *kmsg.StreamsGroupHeartbeatRequest) error {
	invalid := func(message string) error { return protocol.Errorf(protocol.InvalidRequest, "%s", message) }
	joins := req.MemberEpoch == epochJoin
	tasks := 0 // number of non-null task lists
	for _, list := range [][]kmsg.TaskIDs{req.ActiveTasks, req.StandbyTasks, req.WarmupTasks} {
		if list != nil {
			tasks++
		}
	}
	switch {
	case req.Topology != nil && slices.ContainsFunc(req.Topology.Subtopologies, func(s kmsg.StreamsGroupHeartbeatRequestTopologySubtopology) bool {
		return len(s.SourceTopicRegex) > 0
	}):
		return invalid("Regular expressions for source topics are not supported yet.")
	case strings.TrimSpace(req.MemberID) == "":
		return invalid("MemberId can't be empty.")
	case strings.TrimSpace(req.Group) == "":
		return invalid("GroupId can't be empty.")
	case req.InstanceID != nil && strings.TrimSpace(*req.InstanceID) == "":
		return invalid("InstanceId can't be empty.")
	case req.RackID != nil && strings.TrimSpace(*req.RackID) == "":
		return invalid("RackId can't be empty.")
	case joins && req.RebalanceTimeoutMillis == -1:
		return invalid("RebalanceTimeoutMs must be provided in first request.")
	case joins && (req.ActiveTasks == nil || len(req.ActiveTasks) > 0):
		return invalid("ActiveTasks must be empty when (re-)joining.")
	case joins && (req.StandbyTasks == nil || len(req.StandbyTasks) > 0):
		return invalid("StandbyTasks must be empty when (re-)joining.")
	case joins && (req.WarmupTasks == nil || len(req.WarmupTasks) > 0):
		return invalid("WarmupTasks must be empty when (re-)joining.")
	case joins && req.Topology == nil:
		return invalid("Topology must be non-null when (re-)joining.")
	case req.MemberEpoch == epochLeaveStatic && req.InstanceID == nil:
		return invalid("InstanceId can't be null.")
	case req.MemberEpoch < epochLeaveStatic:
		return protocol.Errorf(protocol.InvalidRequest, "MemberEpoch is %d, but must be greater than or equal to -2.", req.MemberEpoch)
	case tasks != 0 && tasks != 3:
		return invalid("If one task-type is non-null, all must be non-null.")
	case !joins && req.Topology != nil:
		return invalid("Topology can only be provided when (re-)joining.")
	case max(len(req.Group), len(req.MemberID)) > math.MaxInt16:
		return invalid("GroupId and MemberId can't be longer than 32767 bytes.")
	}
	return nil
}

// StreamsGroupDescribe handles StreamsGroupDescribe v0-1.
func (c *Coordinator) StreamsGroupDescribe(req *kmsg.StreamsGroupDescribeRequest, reply func(*kmsg.StreamsGroupDescribeResponse)) {
	type entry = kmsg.StreamsGroupDescribeResponseGroup
	d := describer[entry]{
		describe: (*shard).describeStreamsGroup,
		newEntry: kmsg.NewStreamsGroupDescribeResponseGroup,
		fields: func(g *entry) entryFields {
			return entryFields{&g.Group, &g.ErrorCode, &g.ErrorMessage, &g.AuthorizedOperations}
		},
	}
	d.run(c, req.Groups, req.IncludeAuthorizedOperations, func(groups []entry) {
		for i := range groups {
			if req.IncludeTopologyDescription && groups[i].ErrorCode == 0 {
				groups[i].TopologyDescriptionStatus = descriptionNotStored
			}
		}
		reply(&kmsg.StreamsGroupDescribeResponse{Groups: groups})
	})
}

// descriptionNotStored is the status of every group's topology description (KIP-1331). Kafka stores
// descriptions only if it has a plug-in for them.
const descriptionNotStored = 1

// describeStreamsGroup builds the StreamsGroupDescribe result for one group, with members sorted by id.
func (s *shard) describeStreamsGroup(id string) (kmsg.StreamsGroupDescribeResponseGroup, error) {
	out := kmsg.NewStreamsGroupDescribeResponseGroup()
	if s.groups[id] == nil {
		return out, protocol.Errorf(protocol.GroupIDNotFound, "Group %s not found.", id)
	}
	g, err := s.streamsGroup(id, false)
	if err != nil {
		return out, err
	}
	out.Group, out.State, out.Epoch, out.AssignmentEpoch = g.id, g.state(), g.epoch, g.assignmentEpoch
	out.Topology, out.AssignorName = g.describeTopology(), new(streams.AssignorName)
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		member := kmsg.NewStreamsGroupDescribeResponseGroupMember()
		member.MemberID, member.MemberEpoch, member.InstanceID, member.RackID = m.id, m.epoch, m.instanceID, m.rackID
		member.ClientID, member.ClientHost = m.clientID, m.clientHost
		member.TopologyEpoch, member.ProcessID = m.topologyEpoch, m.processID
		if e := m.endpoint; e != nil {
			member.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: e.host, Port: e.port}
		}
		for _, t := range m.tags {
			member.ClientTags = append(member.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: t.Key, Value: t.Value})
		}
		member.Assignment, member.TargetAssignment = describeTasks(m.assigned), describeTasks(m.target)
		member.TaskOffsets, member.TaskEndOffsets = describeOffsets(m.offsets), describeOffsets(m.endOffsets)
		out.Members = append(out.Members, member)
	}
	return out, nil
}

func describeTasks(a streams.Assignment) kmsg.StreamsAssignment {
	return kmsg.StreamsAssignment{ActiveTasks: taskIDs(a.Active), StandbyTasks: taskIDs(a.Standby), WarmupTasks: taskIDs(a.Warmup)}
}

// describeTopology converts the topology to the response format. It includes the resolved partition
// counts once all topics exist.
func (g *streamsGroup) describeTopology() *kmsg.StreamsGroupDescribeResponseGroupTopology {
	if g.topology == nil {
		return nil
	}
	subtopologies := g.topology.Subtopologies
	if g.plan != nil && g.plan.Problem == nil {
		subtopologies = nil
		for _, s := range g.plan.Subtopologies {
			subtopologies = append(subtopologies, s.Subtopology)
		}
	}
	out := &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: g.topology.Epoch, Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{}}
	for _, s := range subtopologies {
		out.Subtopologies = append(out.Subtopologies, kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID: s.ID, SourceTopics: slices.Sorted(slices.Values(s.SourceTopics)), RepartitionSinkTopics: slices.Sorted(slices.Values(s.RepartitionSinks)),
			StateChangelogTopics: describeInternal(s.Changelogs), RepartitionSourceTopics: describeInternal(s.RepartitionSources),
		})
	}
	return out
}

func describeInternal(topics []streams.InternalTopic) []kmsg.TopicInfo {
	var out []kmsg.TopicInfo
	for _, t := range topics {
		info := kmsg.TopicInfo{Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: t.ReplicationFactor}
		for _, c := range t.Configs {
			info.Configs = append(info.Configs, kmsg.TopicInfoConfig{Key: c.Key, Value: c.Value})
		}
		out = append(out, info)
	}
	slices.SortFunc(out, func(a, b kmsg.TopicInfo) int { return strings.Compare(a.Topic, b.Topic) })
	return out
}

package group_test

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/group/streams"
	"kserver/protocol"
)

// topology returns an application's topology. "map" reads t. "count" groups the records of t by a new
// key and counts them in a store. "join" reads t and u as co-partitioned, although their partition
// counts differ.
func (s *script) topology(name string, epoch int32) *kmsg.StreamsGroupHeartbeatRequestTopology {
	store := []kmsg.TopicInfo{{Topic: "store", Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}}
	t := &kmsg.StreamsGroupHeartbeatRequestTopology{Epoch: epoch}
	switch name {
	case "map":
		t.Subtopologies = []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"t"}}}
	case "count":
		t.Subtopologies = []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"t"}, RepartitionSinkTopics: []string{"words"}},
			{SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "words"}}, StateChangelogTopics: store},
		}
	case "join":
		t.Subtopologies = []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
			SubtopologyID: "0", SourceTopics: []string{"t", "u"}, StateChangelogTopics: store,
			CopartitionGroups: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup{{SourceTopics: []int16{0, 1}}},
		}}
	case "loop":
		t.Subtopologies = []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "words"}}, RepartitionSinkTopics: []string{"words"}},
		}
	case "pattern":
		t.Subtopologies = []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopicRegex: []string{"t.*"}}}
	default:
		s.t.Fatalf("unknown topology %s", name)
	}
	return t
}

// tasks reads "0-1" as a task.
func (s *script) tasks(list []string) []kmsg.TaskIDs {
	out := []kmsg.TaskIDs{}
	for _, x := range list {
		if x != "" { // of "()"
			id, p := splitPartition(s.t, x)
			out = append(out, kmsg.TaskIDs{SubtopologyID: id, Partitions: []int32{p}})
		}
	}
	return out
}

// stream sends a StreamsGroupHeartbeat. Without owned or standby it reports no change of tasks;
// "owned=()" owns none. "stored=(0-1:50)" reports the offset 50 for a task.
func (s *script) stream(a args) {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Version = int16(a.int("v", 1))
	req.Group, req.MemberID = a.str("group", "g"), a.str("member", a.name())
	req.MemberEpoch = int32(a.int("epoch", 0))
	req.InstanceID, req.RackID = a.ptr("instance"), a.ptr("rack")
	req.ShutdownApplication = a.d.HasArg("shutdown")
	req.EndpointInformationEpoch = int32(a.int("endpoints", 0))
	for _, x := range a.list("stored", "") {
		task, offset, _ := strings.Cut(x, ":")
		o := kmsg.TaskOffset{}
		o.SubtopologyID, o.Partition = splitPartition(s.t, task)
		fmt.Sscan(offset, &o.Offset)
		req.TaskOffsets = append(req.TaskOffsets, o)
	}
	for _, key := range a.list("tags", "") {
		req.ClientTags = append(req.ClientTags, kmsg.StreamsGroupHeartbeatRequestClientTag{Key: key, Value: "x"})
	}
	if joins := req.MemberEpoch == 0; joins {
		req.RebalanceTimeoutMillis = int32(a.int("rebalance", 60_000))
		process := a.str("process", a.name())
		req.ProcessID = &process
		if a.str("topology", "map") != "none" {
			req.Topology = s.topology(a.str("topology", "map"), int32(a.int("topology-epoch", 0)))
		}
		if host := a.str("endpoint", ""); host != "" {
			req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: host, Port: 7000}
		}
	}
	if req.MemberEpoch == 0 || a.d.HasArg("owned") || a.d.HasArg("standby") {
		req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = s.tasks(a.list("owned", "")), s.tasks(a.list("standby", "")), []kmsg.TaskIDs{}
	}
	s.coordinator.StreamsGroupHeartbeat(group.Client{ID: "c", Host: "/10.0.0.1"}, req, func(r *kmsg.StreamsGroupHeartbeatResponse) {
		var b strings.Builder
		fmt.Fprintf(&b, "%s: %v", a.name(), protocol.ErrorCode(r.ErrorCode))
		if r.ErrorMessage != nil {
			fmt.Fprintf(&b, " %s", *r.ErrorMessage)
		}
		if r.ErrorCode == 0 {
			fmt.Fprintf(&b, " member=%s epoch=%d", r.MemberID, r.MemberEpoch)
		}
		if r.TaskOffsetIntervalMillis != 0 {
			fmt.Fprintf(&b, " offsets-every=%d lag=%d", r.TaskOffsetIntervalMillis, r.AcceptableRecoveryLag)
		}
		if r.ActiveTasks != nil {
			fmt.Fprintf(&b, " tasks=%v", showTasks(r.ActiveTasks, r.StandbyTasks))
		}
		for _, e := range r.PartitionsByUserEndpoint {
			fmt.Fprintf(&b, "\n  %s:%d active=%v standby=%v", e.UserEndpoint.Host, e.UserEndpoint.Port, e.ActivePartitions, e.StandbyPartitions)
		}
		for _, status := range r.Status {
			fmt.Fprintf(&b, "\n  status %d %s", status.StatusCode, status.StatusDetail)
		}
		s.printf("%s", b.String())
	})
}

// showTasks lists tasks, standby tasks in parentheses.
func showTasks(active, standby []kmsg.TaskIDs) (out []string) {
	for i, list := range [][]kmsg.TaskIDs{active, standby} {
		for _, t := range list {
			for _, p := range t.Partitions {
				out = append(out, fmt.Sprintf([]string{"%s-%d", "(%s-%d)"}[i], t.SubtopologyID, p))
			}
		}
	}
	return out
}

// configureStreams sets the configuration of streams groups. "refuse" makes topic creation fail.
func (s *script) configureStreams(a args) {
	s.coordinator.Close()
	delay, standbys := time.Duration(a.int("delay", 0))*time.Millisecond, int(a.int("standbys", 0))
	s.cfg.Streams.Settings = func(string) configs.StreamsSettings {
		return configs.StreamsSettings{
			InitialDelay: delay, Standbys: standbys, RackAwareTags: a.list("tags", ""),
			AcceptableRecoveryLag: a.int("lag", 0), TaskOffsetInterval: time.Duration(a.int("offsets-every", 0)) * time.Millisecond,
		}
	}
	s.cfg.Streams.MaxSize = int(a.int("max-size", 100))
	refuse := a.d.HasArg("refuse")
	s.cfg.Streams.CreateTopic = func(t streams.InternalTopic, done func(error)) {
		if refuse {
			done(errors.New("POLICY_VIOLATION"))
			return
		}
		s.printf("create topic %s with %d partitions %v", t.Name, t.Partitions, t.Configs)
		s.topics.create(t.Name, t.Partitions)
		done(nil)
	}
	s.start()
}

// describeStreams sends a StreamsGroupDescribe.
func (s *script) describeStreams(a args) {
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups = a.list("groups", "g")
	s.coordinator.StreamsGroupDescribe(req, func(r *kmsg.StreamsGroupDescribeResponse) {
		for _, g := range r.Groups {
			s.printf("%s: %s %v %s state=%q epoch=%d/%d", a.name(), g.Group, protocol.ErrorCode(g.ErrorCode), show(g.ErrorMessage), g.State, g.Epoch, g.AssignmentEpoch)
			if g.Topology != nil {
				for _, t := range g.Topology.Subtopologies {
					s.printf("  topology %d subtopology %s sources=%v sinks=%v", g.Topology.Epoch, t.SubtopologyID, t.SourceTopics, t.RepartitionSinkTopics)
					for _, topic := range append(t.RepartitionSourceTopics, t.StateChangelogTopics...) {
						s.printf("    %s partitions=%d %v", topic.Topic, topic.NumPartitions, topic.Configs)
					}
				}
			}
			for _, m := range g.Members {
				s.printf("  %s rack=%s epoch=%d %s%s process=%s topology=%d has=%v target=%v", m.MemberID, show(m.RackID), m.MemberEpoch, m.ClientID, m.ClientHost,
					m.ProcessID, m.TopologyEpoch, showTasks(m.Assignment.ActiveTasks, m.Assignment.StandbyTasks), showTasks(m.TargetAssignment.ActiveTasks, m.TargetAssignment.StandbyTasks))
				for _, o := range m.TaskOffsets {
					s.printf("    stored %s-%d:%d", o.SubtopologyID, o.Partition, o.Offset)
				}
			}
		}
	})
}

package group

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/streams"
	"kserver/internal/planted"
	"kserver/protocol"
)

// heartbeatMissingTags is the first version of StreamsGroupHeartbeat whose clients know the status
// MISSING_CLIENT_TAGS. Older clients fail on it.
const heartbeatMissingTags = 1

// streamsHeartbeat handles StreamsGroupHeartbeat (Kafka's
// GroupMetadataManager.streamsGroupHeartbeat). Each step persists its own changes, so if a step
// fails, the next heartbeat continues from there:
//
//	member, topology and group epoch -> target assignment -> current assignment
//
// The caller must create the internal topics returned in create.
func (s *shard) streamsHeartbeat(ev *coordinator.Event, client Client, req *kmsg.StreamsGroupHeartbeatRequest) (resp *kmsg.StreamsGroupHeartbeatResponse, create []streams.InternalTopic, err error) {
	if req.MemberEpoch < 0 {
		resp, err = s.leaveStreams(ev, req)
		return resp, nil, err
	}
	g, m, err := s.findStreams(req)
	if err != nil {
		return nil, nil, err
	}
	reported := reportedTasks(req)
	first := g.isEmpty()
	if g, err = s.updateStreams(ev, g, m, client, req, reported); err != nil {
		return nil, nil, err
	}
	m = g.members[req.MemberID]
	times := s.cfg.Times(KindStreams, g.id)
	g.awaitHeartbeat(ev, m, times.Session, s.streamsFence(g))
	if first {
		s.delayFirstAssignment(ev, g)
	}
	status, err := s.assignStreams(ev, g)
	if err != nil {
		return nil, nil, err
	}
	before := m.assigned
	if err := s.stepStreams(ev, g, m, reported); err != nil {
		return nil, nil, err
	}
	if req.ShutdownApplication {
		s.shutDownStreams(g, m.id)
	}

	r := kmsg.NewStreamsGroupHeartbeatResponse()
	r.MemberID, r.MemberEpoch = m.id, m.epoch
	r.HeartbeatIntervalMillis = int32(g.heartbeatInterval(ev.NowMs(), times).Milliseconds())
	settings := s.cfg.Streams.Settings(g.id)
	r.TaskOffsetIntervalMillis, r.AcceptableRecoveryLag = int32(settings.TaskOffsetInterval.Milliseconds()), settings.AcceptableRecoveryLag
	// Kafka sends an assignment only once. If that response is lost, the member neither revokes
	// tasks nor takes new tasks. So send the assignment again whenever the member reports different
	// tasks.
	if req.MemberEpoch == epochJoin || !before.SameTasks(m.assigned) || reported != nil && !reported.SameTasks(m.assigned) {
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = taskIDs(m.assigned.Active), taskIDs(m.assigned.Standby), taskIDs(m.assigned.Warmup)
		if reported == nil || !reported.Contains(m.assigned) {
			if err := confirmGrant(ev); err != nil {
				return nil, nil, err
			}
		}
	}
	if r.EndpointInformationEpoch = g.endpoints.epoch; r.EndpointInformationEpoch != req.EndpointInformationEpoch {
		r.PartitionsByUserEndpoint = s.userEndpoints(g)
	}
	create = g.missingTopics(ev.NowMs())
	r.Status = g.statuses(m, status)
	if missing := m.missingTags(settings.RackAwareTags); len(missing) > 0 && req.Version >= heartbeatMissingTags {
		r.Status = append(r.Status, kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: streams.MissingClientTags, StatusDetail: fmt.Sprintf(
			"Missing required client tags for rack-aware standby assignment: [%s]. Configure them via 'client.tag.<tagKey>' in your Streams config.",
			strings.Join(missing, ", "))})
	}
	return &r, create, nil
}

// findStreams returns the group and the member of a heartbeat. The member is nil if it is new, and
// has another id if a static member returns. A new group is not in the shard yet: the replay of its
// first record creates it.
func (s *shard) findStreams(req *kmsg.StreamsGroupHeartbeatRequest) (*streamsGroup, *streamsMember, error) {
	joins := req.MemberEpoch == epochJoin
	g, err := s.streamsGroup(req.Group, joins)
	if err != nil {
		return nil, nil, err
	}
	if joins {
		m, err := g.joiningMember(req, s.cfg.Streams.MaxSize)
		return g, m, err
	}
	m, err := g.existingMember(req)
	if err != nil {
		return nil, nil, err
	}
	if err := m.checkEpoch(KindStreams, req.MemberEpoch, func() bool {
		reported := reportedTasks(req)
		return reported != nil && m.assigned.Contains(*reported)
	}); err != nil {
		return nil, nil, err
	}
	return g, m, nil
}

// joiningMember returns the member that joins again or is replaced, or nil for a new member.
func (g *streamsGroup) joiningMember(req *kmsg.StreamsGroupHeartbeatRequest, maxSize int) (*streamsMember, error) {
	m := g.members[req.MemberID]
	switch static := g.static[deref(req.InstanceID)]; {
	case static == nil && m == nil && len(g.members) >= maxSize:
		return nil, protocol.Errorf(protocol.GroupMaxSizeReached, "The streams group has reached its maximum capacity of %d members.", maxSize)
	case static == nil, static == m:
		return m, nil
	case static.epoch != epochLeaveStatic:
		return nil, unreleasedInstance(req.MemberID, *req.InstanceID, static.id)
	case m != nil:
		return nil, protocol.Errorf(protocol.InvalidRequest, "Member %s is in the group and cannot replace another member.", m.id)
	default:
		return static, nil
	}
}

// existingMember returns the sender of a heartbeat other than a join.
func (g *streamsGroup) existingMember(req *kmsg.StreamsGroupHeartbeatRequest) (*streamsMember, error) {
	if req.InstanceID == nil {
		if m := g.members[req.MemberID]; m != nil {
			return m, nil
		}
		return nil, protocol.Errorf(protocol.UnknownMemberID, "Member %s is not a member of group %s.", req.MemberID, g.id)
	}
	switch m := g.static[*req.InstanceID]; {
	case m == nil:
		return nil, unknownInstance(*req.InstanceID)
	case m.id != req.MemberID:
		return nil, fencedInstance(req.MemberID, *req.InstanceID, m.id)
	default:
		return m, nil
	}
}

// streamsGroup looks up a streams group. If joins is set, it may return a new group, which may
// replace an empty classic group.
func (s *shard) streamsGroup(id string, joins bool) (*streamsGroup, error) {
	switch g := s.groups[id].(type) {
	case *streamsGroup:
		return g, nil
	case nil:
		if joins {
			return newStreamsGroup(id), s.admitGroup(id)
		}
		return nil, protocol.Errorf(protocol.GroupIDNotFound, "Streams group %s not found.", id)
	case *classicGroup:
		if joins && g.isEmpty() {
			return newStreamsGroup(id), nil
		}
	}
	return nil, protocol.Errorf(protocol.GroupIDNotFound, "Group %s is not a streams group.", id)
}

// updateStreams persists changed member metadata and the group's first topology, and bumps the
// group epoch if the target assignment may have to change. old is nil for a new member, and a
// member with a different id for a returning static member. It returns the group that is in the
// shard after the write.
func (s *shard) updateStreams(ev *coordinator.Event, g *streamsGroup, old *streamsMember, client Client, req *kmsg.StreamsGroupHeartbeatRequest, reported *streams.Assignment) (*streamsGroup, error) {
	topology, err := g.newTopology(req)
	if err != nil {
		return nil, err
	}
	plan, version := g.plan, s.cfg.Topics.Version()
	next := streamsEpoch{
		epoch: g.epoch + 1, topicsHash: g.topicsHash, validated: -1, settings: assignmentSettings(s.cfg.Streams.Settings(g.id)),
	}
	if plan == nil || topology != g.topology || version != g.topicsVersion {
		if plan, err = topology.Plan(s.topicPartitions); err != nil {
			return nil, err
		}
		next.topicsHash = hashNames(s.cfg.Topics, topology.Topics())
	}
	if plan.Problem == nil {
		next.validated = topology.Epoch
		if err := plan.CheckTasks(reported); err != nil {
			return nil, err
		}
	}
	var offsets taskOffsets
	if old != nil {
		offsets = old.taskOffsets
	}
	if offsets, err = offsets.after(topology, req); err != nil {
		return nil, err
	}

	m, said := old.after(client, req)
	var records []coordinator.Record
	replaced, isClassic := s.groups[g.id].(*classicGroup)
	if isClassic {
		records = replaced.tombstones()
	}
	if topology != g.topology {
		records = append(records, g.topologyRecord(topology))
	}
	memberRecords, reassign := g.memberRecords(old, &m, &said)
	records = append(records, memberRecords...)
	if reassign || topology != g.topology || next.topicsHash != g.topicsHash || next.validated != g.validated || !slices.Equal(next.settings, g.settings) {
		records = append(records, g.epochRecord(next))
	}
	if len(records) > 0 {
		if err := ev.Write(records...); err != nil {
			return nil, err
		}
	}
	if isClassic {
		replaced.unloaded(ev, s, protocol.GroupIDNotFound)
		s.log.Info("an empty classic group became a streams group", "group", g.id)
	}
	if old == nil || old.id != m.id {
		s.log.Info("member joins the streams group", "group", g.id, "member", m.id, "instance", deref(said.instanceID),
			"process", said.processID, "topology", said.topologyEpoch)
	}
	g = s.groups[g.id].(*streamsGroup)
	g.members[m.id].taskOffsets = offsets
	if problem := plan.Problem; problem != nil && (g.plan == nil || g.plan.Problem == nil || *g.plan.Problem != *problem) {
		s.log.Info("the topics of a streams group do not match its topology", "group", g.id, "topology", topology.Epoch, "why", problem.Detail)
	}
	if g.plan != plan {
		g.plan, g.topicsVersion = plan, version
		if len(g.endpoints.list) > 0 { // otherwise no member has a list to invalidate
			g.endpoints.changed()
		}
	}
	return g, nil
}

// memberRecords returns the records that change old into the given member, and whether the change
// needs a new target assignment. A returning static member inherits the tasks of old.
func (g *streamsGroup) memberRecords(old *streamsMember, m *modernMember, said *streamsMetadata) (records []coordinator.Record, reassign bool) {
	switch {
	case old == nil:
		return []coordinator.Record{g.memberRecord(m, said)}, true
	case old.id != m.id:
		inherited := streams.Current{State: streams.Stable, Assigned: old.assigned}
		records = append(streamsTypes.memberTombstones(g.id, old.id),
			g.memberRecord(m, said), g.targetMemberRecord(m.id, old.target), g.currentRecord(m.id, inherited))
	case !old.is(m, said):
		records = append(records, g.memberRecord(m, said))
	default:
		return nil, false
	}
	return records, said.instanceID == nil || !old.placedAs(m, said)
}

// newTopology returns the group's topology after the request: the existing topology, or the
// request's if the group has none. Topology updates are rejected.
func (g *streamsGroup) newTopology(req *kmsg.StreamsGroupHeartbeatRequest) (*streams.Topology, error) {
	if req.Topology == nil {
		if g.topology == nil {
			return nil, protocol.Errorf(protocol.UnknownServerError, "The topology of group %s is not in the log.", g.id)
		}
		return g.topology, nil
	}
	switch asked := streams.NewTopology(req.Topology); {
	case g.topology == nil:
		return asked, nil
	case asked.Epoch < g.topology.Epoch, g.topology.Equal(asked):
		return g.topology, nil
	default:
		return nil, protocol.Errorf(protocol.InvalidRequest, "Topology updates are not supported yet.")
	}
}

// topicPartitions returns a topic's partition count, or 0 if the topic does not exist.
func (s *shard) topicPartitions(name string) int32 {
	t, _ := s.cfg.Topics.TopicByName(name)
	return t.Partitions
}

// after returns m's metadata with a heartbeat applied; m may be nil. Fields that the request omits
// keep their values, except the endpoint in a join.
func (m *streamsMember) after(client Client, req *kmsg.StreamsGroupHeartbeatRequest) (modernMember, streamsMetadata) {
	common := modernMember{id: req.MemberID}
	said := streamsMetadata{rebalanceTimeoutMs: -1, topologyEpoch: -1}
	if m != nil {
		common.rackID, said = m.rackID, m.streamsMetadata
	}
	common.clientID, common.clientHost = client.ID, client.Host
	common.rackID, said.instanceID = cmp.Or(req.RackID, common.rackID), cmp.Or(req.InstanceID, said.instanceID)
	if req.RebalanceTimeoutMillis != -1 {
		said.rebalanceTimeoutMs = req.RebalanceTimeoutMillis
	}
	if req.Topology != nil {
		said.topologyEpoch = req.Topology.Epoch
	}
	if req.ProcessID != nil {
		said.processID = *req.ProcessID
	}
	if e := req.UserEndpoint; e != nil {
		said.endpoint = &streamsEndpoint{e.Host, e.Port}
	} else if req.MemberEpoch == epochJoin {
		said.endpoint = nil
	}
	if req.ClientTags != nil {
		said.tags = nil
		for _, t := range req.ClientTags {
			said.tags = append(said.tags, streams.Config{Key: t.Key, Value: t.Value})
		}
		slices.SortStableFunc(said.tags, func(a, b streams.Config) int { return strings.Compare(a.Key, b.Key) })
	}
	return common, said
}

// is reports whether m already has the given metadata.
func (m *streamsMember) is(o *modernMember, said *streamsMetadata) bool {
	sameEndpoint := m.endpoint == said.endpoint || m.endpoint != nil && said.endpoint != nil && *m.endpoint == *said.endpoint
	return m.placedAs(o, said) && m.clientID == o.clientID && m.clientHost == o.clientHost && sameEndpoint &&
		m.rebalanceTimeoutMs == said.rebalanceTimeoutMs && deref(m.instanceID) == deref(said.instanceID)
}

// placedAs is like is, for only the metadata that the target assignment depends on.
func (m *streamsMember) placedAs(o *modernMember, said *streamsMetadata) bool {
	return deref(m.rackID) == deref(o.rackID) && m.topologyEpoch == said.topologyEpoch && m.processID == said.processID &&
		slices.Equal(m.tags, said.tags)
}

// missingTags returns the required client tags that m does not have.
func (m *streamsMember) missingTags(required []string) (missing []string) {
	for _, key := range required {
		if _, ok := slices.BinarySearchFunc(m.tags, key, func(t streams.Config, key string) int { return strings.Compare(t.Key, key) }); !ok {
			missing = append(missing, key)
		}
	}
	return missing
}

// delayFirstAssignment starts the initial rebalance delay of a group that was empty, so that tasks
// do not move each time a member joins.
func (s *shard) delayFirstAssignment(ev *coordinator.Event, g *streamsGroup) {
	delay := s.cfg.Streams.Settings(g.id).InitialDelay
	if delay <= 0 || g.firstAssignment != nil {
		return
	}
	g.firstAssignment = ev.After(delay, func(ev *coordinator.Event) {
		if s.groups[g.id] != group(g) || g.firstAssignment == nil {
			return
		}
		g.firstAssignment = nil
		if g.isEmpty() {
			return
		}
		if _, err := s.assignStreams(ev, g); err != nil {
			s.log.Warn("first assignment of a streams group failed: will retry at the next heartbeat", "group", g.id, "err", err)
		}
	})
}

// assignStreams computes the target assignment if the group epoch is ahead of it. If the initial
// delay or the assignment interval has not passed, it returns an AssignmentDelayed status instead.
// It writes only the targets that changed. The assignment epoch is written last, so that an
// interrupted write is repeated.
func (s *shard) assignStreams(ev *coordinator.Event, g *streamsGroup) (*streams.Status, error) {
	switch {
	case g.firstAssignment != nil:
		return &streams.Status{Code: streams.AssignmentDelayed, Detail: "Assignment delayed due to the configured initial rebalance delay."}, nil
	case g.epoch <= g.assignmentEpoch:
		return nil, nil
	case !g.mayAssign(ev.NowMs(), s.cfg.Times(KindStreams, g.id).Assignment):
		return &streams.Status{Code: streams.AssignmentDelayed, Detail: "Assignment delayed due to the configured assignment interval."}, nil
	}
	began := s.cfg.Clock.Now()
	var candidates []streams.Candidate
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		candidates = append(candidates, streams.Candidate{MemberID: id, ProcessID: m.processID, Previous: m.target, Stored: m.offsets})
	}
	targets, short := make([]streams.Assignment, len(candidates)), 0
	if g.plan.Problem == nil {
		targets, short = streams.Assign(candidates, g.plan.Subtopologies, s.cfg.Streams.Settings(g.id).Standbys)
	}
	var records []coordinator.Record
	for i, c := range candidates {
		if !targets[i].SameTasks(c.Previous) {
			records = append(records, g.targetMemberRecord(c.MemberID, targets[i]))
		}
	}
	records = append(records, streamsTypes.targetRecord(g.id, g.epoch, ev.NowMs()))
	if err := ev.WriteInParts(records); err != nil {
		return nil, err
	}
	s.log.Info("computed a target assignment", "group", g.id, "epoch", g.epoch, "assignor", streams.AssignorName, "members", len(candidates),
		"changed", len(records)-1, "took", s.cfg.Clock.Now().Sub(began))
	if short > 0 {
		s.log.Warn("cannot assign all standby tasks: the Streams application has too few instances", "group", g.id, "missing", short)
	}
	return nil, nil
}

// stepStreams moves m one step toward its target assignment and persists the result.
func (s *shard) stepStreams(ev *coordinator.Event, g *streamsGroup, m *streamsMember, reported *streams.Assignment) error {
	now, holders := m.current(), g.holders
	if planted.Is(planted.TaskTwice) {
		holders = streams.NewHolders()
	}
	next := now.Step(m.processID, streams.Target{Epoch: g.assignmentEpoch, Assignment: m.target}, reported, holders)
	if next.Same(now) {
		return nil
	}
	if err := ev.Write(g.currentRecord(m.id, next)); err != nil {
		return err
	}
	g.awaitRevocation(ev, m, m.rebalanceTimeout(), s.streamsFence(g))
	return nil
}

// statuses returns the statuses for m's heartbeat response.
func (g *streamsGroup) statuses(m *streamsMember, delayed *streams.Status) []kmsg.StreamsGroupHeartbeatResponseStatus {
	out := []kmsg.StreamsGroupHeartbeatResponseStatus{}
	tell := func(s streams.Status) {
		out = append(out, kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: s.Code, StatusDetail: s.Detail})
	}
	if m.topologyEpoch < g.topology.Epoch {
		tell(streams.Status{Code: streams.StaleTopology, Detail: fmt.Sprintf(
			"The member's topology epoch %d is behind the group's topology epoch %d.", m.topologyEpoch, g.topology.Epoch)})
	}
	if delayed != nil {
		tell(*delayed)
	}
	if problem := g.plan.Problem; problem != nil {
		tell(streams.Status{Code: problem.Code, Detail: problem.Detail + g.creationErrors()})
	}
	if g.shutdownBy != "" {
		tell(streams.Status{Code: streams.ShutdownApplication, Detail: fmt.Sprintf(
			"Streams group member %s encountered a fatal error and requested a shutdown for the entire application.", g.shutdownBy)})
	}
	return out
}

// shutDownStreams records a shutdown request. Heartbeat responses then tell every member to shut
// down, until the group is empty.
func (s *shard) shutDownStreams(g *streamsGroup, member string) {
	if g.shutdownBy == "" {
		s.log.Info("a member asks the whole application to shut down", "group", g.id, "member", member)
		g.shutdownBy = member
	}
}

// reportedTasks returns the tasks that a heartbeat reports as owned, or nil if the fields are null.
func reportedTasks(req *kmsg.StreamsGroupHeartbeatRequest) *streams.Assignment {
	if req.ActiveTasks == nil || req.StandbyTasks == nil || req.WarmupTasks == nil {
		return nil
	}
	read := func(list []kmsg.TaskIDs) streams.Tasks {
		var tasks []streams.Task
		for i := range list {
			for _, p := range list[i].Partitions {
				tasks = append(tasks, streams.Task{TaskID: streams.TaskID{Subtopology: list[i].SubtopologyID, Partition: p}})
			}
		}
		return streams.NewTasks(tasks)
	}
	return &streams.Assignment{Active: read(req.ActiveTasks), Standby: read(req.StandbyTasks), Warmup: read(req.WarmupTasks)}
}

// taskIDs converts tasks to the response format.
func taskIDs(tasks streams.Tasks) []kmsg.TaskIDs {
	out := []kmsg.TaskIDs{}
	for id, tasks := range tasks.BySubtopology() {
		t := kmsg.TaskIDs{SubtopologyID: id}
		for _, task := range tasks {
			t.Partitions = append(t.Partitions, task.Partition)
		}
		out = append(out, t)
	}
	return out
}

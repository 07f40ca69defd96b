package group

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/internal/planted"
	"kserver/protocol"
)

// consumerHeartbeat handles ConsumerGroupHeartbeat (Kafka's
// GroupMetadataManager.consumerGroupHeartbeat). Each step persists its own changes, so if a step
// fails, the next heartbeat continues from there:
//
//	member and group epoch -> pattern resolution -> target assignment -> current assignment
func (s *shard) consumerHeartbeat(ev *coordinator.Event, client Client, req *kmsg.ConsumerGroupHeartbeatRequest) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	if req.MemberEpoch < 0 {
		return s.leaveConsumer(ev, req)
	}
	g, m, err := s.findConsumer(req)
	if err != nil {
		return nil, err
	}
	epoch := g.epoch
	resubscribed, err := s.updateConsumer(ev, g, m, client, req, nil)
	if err != nil {
		return nil, err
	}
	g = s.groups[req.Group].(*consumerGroup)
	m = g.members[req.MemberID]
	times := s.cfg.Times(KindConsumer, g.id)
	g.awaitHeartbeat(ev, m, times.Session, s.consumerFence(g))
	s.refreshPatterns(ev, g, client)
	// A mirror that this heartbeat has found is left to the next one, which its link checks first.
	foundMirror := !resubscribed && g.epoch != epoch && s.mayGetMirror(g)
	if err := s.assignConsumers(ev, g); err != nil {
		return nil, err
	}
	s.hold(ev, g, m, client.Held)
	before, owned := m.assigned, ownedPartitions(req.Topics)
	if err := s.reconcile(ev, g, m, owned, resubscribed, m.held() || foundMirror); err != nil {
		return nil, err
	}

	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.MemberID, resp.MemberEpoch = &m.id, m.epoch
	resp.HeartbeatIntervalMillis = int32(g.heartbeatInterval(ev.NowMs(), times).Milliseconds())
	full := req.MemberEpoch == epochJoin || req.RebalanceTimeoutMillis != -1 &&
		(req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil) && req.Topics != nil
	if !full && sameHeld(before, m.assigned) {
		return resp, nil
	}
	resp.Assignment = m.response()
	if owned == nil || slices.ContainsFunc(m.assigned, func(p heldPartition) bool { return !owned.Has(p.Partition) }) {
		return resp, confirmGrant(ev)
	}
	return resp, nil
}

// findConsumer returns the group and the member of a heartbeat. The member is nil if it is new. A
// new group is not in the shard yet: the replay of its first record creates it.
func (s *shard) findConsumer(req *kmsg.ConsumerGroupHeartbeatRequest) (*consumerGroup, *consumerMember, error) {
	joins := req.MemberEpoch == epochJoin
	g, err := s.consumerGroup(req.Group, joins)
	if err != nil {
		return nil, nil, err
	}
	if limit := s.cfg.Consumer.MaxSize; g.members[req.MemberID] == nil && len(g.members) >= limit && g.static[deref(req.InstanceID)] == nil {
		return nil, nil, protocol.Errorf(protocol.GroupMaxSizeReached, "The consumer group has reached its maximum capacity of %d members.", limit)
	}
	m := g.members[req.MemberID]
	if req.InstanceID != nil {
		m = g.static[*req.InstanceID]
	}
	switch {
	case m == nil && joins:
		return g, nil, nil
	case m == nil && req.InstanceID != nil:
		return nil, nil, unknownInstance(*req.InstanceID)
	case m == nil:
		return nil, nil, protocol.Errorf(protocol.UnknownMemberID, "Member %s is not a member of group %s.", req.MemberID, g.id)
	case m.id == req.MemberID:
	case !joins:
		return nil, nil, fencedInstance(req.MemberID, *req.InstanceID, m.id)
	case m.epoch != epochLeaveStatic && m.classic == nil:
		return nil, nil, unreleasedInstance(req.MemberID, *req.InstanceID, m.id)
	default:
		return g, m, nil // the new member replaces m
	}
	if err := m.checkEpoch(KindConsumer, req.MemberEpoch, func() bool { return m.ownsOnlyAssigned(req.Topics) }); err != nil {
		return nil, nil, err
	}
	return g, m, nil
}

// consumerGroup looks up a consumer group. If joins is set, it may return a new group, or a group
// that will replace a classic group.
func (s *shard) consumerGroup(id string, joins bool) (*consumerGroup, error) {
	switch g := s.groups[id].(type) {
	case *consumerGroup:
		return g, nil
	case nil:
		if joins {
			return newConsumerGroup(id), s.admitGroup(id)
		}
		return nil, protocol.Errorf(protocol.GroupIDNotFound, "Consumer group %s not found.", id)
	case *classicGroup:
		if joins && g.isEmpty() {
			next := newConsumerGroup(id)
			next.migrationRecords = g.tombstones()
			return next, nil
		}
		if joins {
			return s.upgrade(g)
		}
	}
	return nil, protocol.Errorf(protocol.GroupIDNotFound, "Group %s is not a consumer group.", id)
}

// existingConsumerGroup looks up an existing consumer group, for requests other than a join.
func (s *shard) existingConsumerGroup(id string) (*consumerGroup, error) {
	if s.groups[id] == nil {
		return nil, protocol.Errorf(protocol.GroupIDNotFound, "Group %s not found.", id)
	}
	return s.consumerGroup(id, false)
}

// updateConsumer persists a member's metadata if it is new or has changed. old is the previous
// member: nil for a new member, and a member with a different id for a returning static member. The
// group epoch is bumped if the subscription, the subscribed topics or the group's assignor have
// changed. classic is set for a member that uses the classic protocol.
func (s *shard) updateConsumer(ev *coordinator.Event, g *consumerGroup, old *consumerMember, client Client, req *kmsg.ConsumerGroupHeartbeatRequest, classic *classicMember) (resubscribed bool, err error) {
	m := modernMember{id: req.MemberID, rackID: req.RackID, clientID: client.ID, clientHost: client.Host}
	said := consumerMetadata{instanceID: req.InstanceID, rebalanceTimeoutMs: req.RebalanceTimeoutMillis, assignor: deref(req.ServerAssignor), classic: classic}
	subscribed := newSubscription(nil, "")
	if old != nil { // fields that the request omits keep their values
		subscribed = old.subscription
		m.rackID = cmp.Or(m.rackID, old.rackID)
		said.instanceID = cmp.Or(said.instanceID, old.instanceID)
		said.assignor = cmp.Or(said.assignor, old.assignor)
		if said.rebalanceTimeoutMs == -1 {
			said.rebalanceTimeoutMs = old.rebalanceTimeoutMs
		}
	}
	said.subscription = subscribed.with(req.SubscribedTopicNames, req.SubscribedTopicRegex)
	resubscribed = !subscribed.equal(said.subscription)
	version := s.cfg.Topics.Version()
	if !resubscribed && version == g.topicsVersion && old != nil && old.is(&m, &said) {
		return false, nil
	}
	if resubscribed {
		if err := g.checkPattern(said.subscription.pattern); err != nil {
			return false, err
		}
	}

	records := slices.Clone(g.migrationRecords)
	if old != nil && old.id != m.id {
		records = append(records, consumerTypes.memberTombstones(g.id, old.id)...)
	}
	if old == nil || !old.is(&m, &said) {
		records = append(records, g.memberRecord(&m, &said))
	}
	if old != nil && old.id != m.id {
		records = append(records, g.targetMemberRecord(m.id, old.target), g.currentRecord(m.id, currentAssignment{assigned: old.assigned, revoking: old.revoking}))
	}
	subscribers := g.subscriptions.after(subscribed, said.subscription)
	hash := hashTopics(s.cfg.Topics, subscribers, g.patterns)
	if resubscribed || hash != g.topicsHash || g.changesAssignor(old, said.assignor, s.cfg.Consumer.Assignors[0]) {
		records = append(records, g.dropPatterns(subscribers)...)
		if g.oldTopics {
			records = append(records, tombstone(typeConsumerTopics, g.id))
		}
		records = append(records, g.epochRecord(g.epoch+1, hash))
	}
	replaced := s.classic(g.id)
	if len(records) > 0 {
		if err := ev.Write(records...); err != nil {
			return false, err
		}
	}
	if replaced != nil {
		replaced.unloaded(ev, s, protocol.RebalanceInProgress)
		s.groups[g.id].loaded(ev, s)
		s.log.Info("classic group became a consumer group", "group", g.id, "members", len(g.members))
	}
	if old == nil || old.id != m.id {
		s.log.Info("member joins the consumer group", "group", g.id, "member", m.id, "instance", deref(said.instanceID))
	}
	s.groups[g.id].(*consumerGroup).topicsVersion = version
	return resubscribed, nil
}

// is reports whether m already has the given id and metadata.
func (m *consumerMember) is(o *modernMember, said *consumerMetadata) bool {
	return m.id == o.id && deref(m.rackID) == deref(o.rackID) && m.clientID == o.clientID && m.clientHost == o.clientHost &&
		deref(m.instanceID) == deref(said.instanceID) && m.rebalanceTimeoutMs == said.rebalanceTimeoutMs && m.assignor == said.assignor &&
		m.subscription.equal(said.subscription) && m.classic.equal(said.classic)
}

// assignConsumers computes the target assignment if the group epoch is ahead of it and the
// assignment interval has passed. It writes only the targets that changed. The assignment epoch is
// written last, so that an interrupted write is repeated.
func (s *shard) assignConsumers(ev *coordinator.Event, g *consumerGroup) error {
	if g.epoch <= g.assignmentEpoch || !g.mayAssign(ev.NowMs(), s.cfg.Times(KindConsumer, g.id).Assignment) {
		return nil
	}
	began := s.cfg.Clock.Now()
	name := g.assignorName(s.cfg.Consumer.Assignors[0])
	spec := g.assignable(s.cfg.Topics)
	var records []coordinator.Record
	for i, target := range assignors[name](spec) {
		if m := &spec.Members[i]; !slices.Equal(target, m.Owned) {
			records = append(records, g.targetMemberRecord(m.ID, target))
		}
	}
	records = append(records, consumerTypes.targetRecord(g.id, g.epoch, ev.NowMs()))
	if err := ev.WriteInParts(records); err != nil {
		return err
	}
	s.log.Info("computed a target assignment", "group", g.id, "epoch", g.epoch, "assignor", name, "members", len(spec.Members),
		"changed", len(records)-1, "took", s.cfg.Clock.Now().Sub(began))
	return nil
}

// assignors holds the server-side assignors that consumer group members may request.
var assignors = map[string]func(*assign.Group) []assign.Partitions{"uniform": assign.Uniform, "range": assign.Range}

// assignable builds the assignor's input for the group.
func (g *consumerGroup) assignable(topics Topics) *assign.Group {
	subscribed := make(map[*subscription]*assign.Subscription, len(g.subscriptions))
	for _, sub := range g.subscriptions {
		var list []assign.Topic
		for _, name := range sub.topicNames(g.patterns) {
			if t, ok := topics.TopicByName(name); ok {
				list = append(list, assign.Topic{ID: t.ID, Partitions: t.Partitions})
			}
		}
		subscribed[sub] = assign.NewSubscription(list)
	}
	spec := &assign.Group{Members: make([]assign.Member, 0, len(g.members))}
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		spec.Members = append(spec.Members, assign.Member{ID: id, Instance: deref(m.instanceID), Subscription: subscribed[m.subscription], Owned: m.target})
	}
	return spec
}

// reconcile moves m one step toward its target assignment and persists the result. If it is held, it has no partition of a
// mirror that needs an admission.
func (s *shard) reconcile(
	ev *coordinator.Event, g *consumerGroup, m *consumerMember, owned *assign.Partitions, resubscribed, held bool,
) error {
	if !resubscribed && m.state == memberStable && m.epoch == g.assignmentEpoch {
		return nil
	}
	names := m.subscription.topicNames(g.patterns)
	subscribed, withheld := make(map[assign.TopicID]bool, len(names)), map[assign.TopicID]bool{}
	for _, name := range names {
		t, ok := s.cfg.Topics.TopicByName(name)
		if !ok {
			continue
		}
		subscribed[t.ID] = true
		if held && s.needsAdmission(g.id, g, name) {
			withheld[t.ID] = true
		}
	}
	now := currentAssignment{m.progress, m.assigned, m.revoking}
	next := now.step(owned, consumerTarget{
		epoch:      g.assignmentEpoch,
		partitions: slices.DeleteFunc(slices.Clone(m.target), func(p assign.Partition) bool { return !subscribed[p.Topic] }),
		free: func(p assign.Partition) bool {
			owner := g.owners[p]
			return owner == nil || owner == m || planted.Is(planted.GivenTwice)
		},
		withheld:     withheld,
		resubscribed: resubscribed,
	})
	if next.equal(&now) {
		return nil
	}
	if err := ev.Write(g.currentRecord(m.id, next)); err != nil {
		return err
	}
	if m.classic == nil { // classic members have a timeout per request instead
		g.awaitRevocation(ev, m, m.rebalanceTimeout(), s.consumerFence(g))
	}
	return nil
}

// ownsOnlyAssigned reports whether the request lists the member's owned partitions and all of them are assigned to m.
func (m *consumerMember) ownsOnlyAssigned(owned []kmsg.ConsumerGroupHeartbeatRequestTopic) bool {
	set := ownedPartitions(owned)
	return set != nil && !slices.ContainsFunc(*set, func(p assign.Partition) bool {
		_, has := findHeld(m.assigned, p)
		return !has
	})
}

// ownedPartitions returns the partitions that a heartbeat reports as owned, or nil if the field is null.
func ownedPartitions(topics []kmsg.ConsumerGroupHeartbeatRequestTopic) *assign.Partitions {
	if topics == nil {
		return nil
	}
	var list []assign.Partition
	for i := range topics {
		for _, p := range topics[i].Partitions {
			list = append(list, assign.Partition{Topic: topics[i].TopicID, Index: p})
		}
	}
	set := assign.SetOf(list)
	return &set
}

// response returns the member's assignment for the heartbeat response.
func (m *consumerMember) response() *kmsg.ConsumerGroupHeartbeatResponseAssignment {
	out := &kmsg.ConsumerGroupHeartbeatResponseAssignment{Topics: []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{}}
	for _, p := range m.assigned {
		if n := len(out.Topics); n == 0 || out.Topics[n-1].TopicID != p.Topic {
			out.Topics = append(out.Topics, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: p.Topic})
		}
		t := &out.Topics[len(out.Topics)-1]
		t.Partitions = append(t.Partitions, p.Index)
	}
	return out
}

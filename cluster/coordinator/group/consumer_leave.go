package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// leaveConsumer handles the heartbeat of a leaving member. A static member that leaves temporarily
// keeps its partitions until its session expires.
func (s *shard) leaveConsumer(ev *coordinator.Event, req *kmsg.ConsumerGroupHeartbeatRequest) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	g, err := s.existingConsumerGroup(req.Group)
	if err != nil {
		return nil, err
	}
	m := g.members[req.MemberID]
	if req.InstanceID != nil {
		m = g.static[*req.InstanceID]
	}
	switch {
	case m == nil && req.InstanceID != nil:
		return nil, unknownInstance(*req.InstanceID)
	case m == nil:
		return nil, protocol.Errorf(protocol.UnknownMemberID, "Member %s is not a member of group %s.", req.MemberID, g.id)
	case m.id != req.MemberID:
		return nil, fencedInstance(req.MemberID, *req.InstanceID, m.id)
	case req.MemberEpoch == epochLeaveStatic:
		err = s.parkConsumer(ev, g, m)
	default:
		s.log.Info("member leaves the consumer group", "group", g.id, "member", m.id)
		err = s.removeConsumer(ev, g, m)
	}
	if err != nil {
		return nil, err
	}
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.MemberID, resp.MemberEpoch = &m.id, req.MemberEpoch
	return resp, nil
}

// parkConsumer reserves the partitions of a static member that has left temporarily. Their
// assignment epochs are reset to 0, so the returning instance can commit at any epoch.
func (s *shard) parkConsumer(ev *coordinator.Event, g *consumerGroup, m *consumerMember) error {
	s.log.Info("static member temporarily leaves the consumer group", "group", g.id, "member", m.id, "instance", deref(m.instanceID))
	parked := currentAssignment{progress: progress{epoch: epochLeaveStatic, previousEpoch: m.epoch}}
	for _, p := range m.assigned {
		parked.assigned = append(parked.assigned, heldPartition{Partition: p.Partition})
	}
	if err := ev.Write(g.currentRecord(m.id, parked)); err != nil {
		return err
	}
	stopTimer(&m.revocation)
	return nil
}

// removeConsumer removes a member. The other members are affected when the target assignment is
// next computed.
func (s *shard) removeConsumer(ev *coordinator.Event, g *consumerGroup, m *consumerMember) error {
	s.memberLeaves(g.id, len(g.members))
	if s.mayDowngrade(g, m) && s.downgrade(ev, g, m) {
		return nil
	}
	subscribers := g.subscriptions.after(m.subscription, nil)
	records := append(consumerTypes.memberTombstones(g.id, m.id), g.dropPatterns(subscribers)...)
	hash := hashTopics(s.cfg.Topics, subscribers, g.patterns)
	return ev.Write(g.withLastTarget(&consumerTypes, append(records, g.epochRecord(g.epoch+1, hash)))...)
}

// consumerFence returns the function that removes a member after a timeout.
func (s *shard) consumerFence(g *consumerGroup) fence[*consumerMember] {
	return func(ev *coordinator.Event, m *consumerMember, why string) {
		s.log.Info("member fenced from the consumer group", "group", g.id, "member", m.id, "reason", why)
		if err := s.removeConsumer(ev, g, m); err != nil {
			s.log.Warn("cannot remove a fenced member: will retry", "group", g.id, "member", m.id, "err", err)
			g.awaitHeartbeat(ev, m, s.sessionTimeout(g, m), s.consumerFence(g))
			return
		}
		s.metrics.SessionsExpired.Add(1)
	}
}

// loaded implements group. Every member gets a full session timeout, and members that are revoking
// partitions get a full rebalance timeout.
func (g *consumerGroup) loaded(ev *coordinator.Event, s *shard) {
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		g.awaitHeartbeat(ev, m, s.sessionTimeout(g, m), s.consumerFence(g))
		if m.classic == nil {
			g.awaitRevocation(ev, m, m.rebalanceTimeout(), s.consumerFence(g))
		}
	}
}

// unloaded implements group.
func (g *consumerGroup) unloaded(ev *coordinator.Event, s *shard, code protocol.ErrorCode) {
	g.modernGroup.unloaded(ev, s, code)
	for _, m := range g.members {
		stopTimer(&m.classicTimer)
	}
}

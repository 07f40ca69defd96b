package group

import (
	"bytes"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// This file serves classic protocol members in consumer groups. These members see each
// reconciliation step as a rebalance, announced by REBALANCE_IN_PROGRESS. They report their owned
// partitions in JoinGroup and receive their assignment from SyncGroup.

// joinConsumer handles JoinGroup for a consumer group that has members (Kafka's classicGroupJoinToConsumerGroup).
func (s *shard) joinConsumer(ev *coordinator.Event, g *consumerGroup, r joinRequest) {
	resp, err := s.joinClassicMember(ev, g, r)
	if err != nil {
		resp = joinError("", coordinator.AppendError(err)) // as in Kafka, without the member id
	}
	if resp != nil { // nil: the group was downgraded and handles the request as a classic group
		respondToJoin(ev, r.reply, resp)
	}
}

func (s *shard) joinClassicMember(ev *coordinator.Event, g *consumerGroup, r joinRequest) (*kmsg.JoinGroupResponse, error) {
	unknown := r.MemberID == ""
	if s.cfg.Consumer.Migration == MigrateNone || !g.supports(r.ProtocolType, r.Protocols) {
		return nil, &protocol.Error{Code: protocol.InconsistentGroupProtocol}
	}
	said, err := readEmbedded(s.cfg.Topics, r.Protocols[0].Metadata)
	if err != nil {
		return nil, &protocol.Error{Code: protocol.InconsistentGroupProtocol}
	}
	if unknown && r.InstanceID == nil && r.Version >= joinMemberIDRequired {
		return joinError(s.newMemberID(r.client.ID), protocol.MemberIDRequired), nil
	}
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.InstanceID, req.RackID = r.Group, r.MemberID, r.InstanceID, said.rack
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.SubscribedTopicRegex = r.rebalanceTimeoutMs(), said.topics, new(string)
	if unknown {
		req.MemberID = s.newMemberID(r.client.ID)
	}
	old, err := s.findClassicMember(g, req, unknown)
	if err != nil {
		return nil, err
	}
	classic := &classicMember{sessionTimeoutMs: r.SessionTimeoutMillis, protocols: copyProtocols(r.Protocols)}
	resubscribed, err := s.updateConsumer(ev, g, old, r.client, req, classic)
	if err != nil {
		return nil, err
	}
	m := g.members[req.MemberID]
	g.awaitHeartbeat(ev, m, s.sessionTimeout(g, m), s.consumerFence(g))
	if s.mayDowngrade(g, nil) && s.downgrade(ev, g, nil) { // the member replaced the last static member that used the consumer protocol
		r.MemberID = m.id
		s.joinKnown(ev, s.classic(g.id), r)
		return nil, nil
	}
	if err := s.assignConsumers(ev, g); err != nil {
		return nil, err
	}
	s.hold(ev, g, m, r.client.Held)
	if err := s.reconcile(ev, g, m, &said.owned, resubscribed, m.held()); err != nil {
		return nil, err
	}
	s.awaitClassic(ev, g, m, "the member failed to sync within its rebalance timeout")
	return m.joined(), nil
}

// findClassicMember returns the joining member, or nil if it is new. An unknown dynamic member id
// is accepted, because it may have been returned with MEMBER_ID_REQUIRED.
func (s *shard) findClassicMember(g *consumerGroup, req *kmsg.ConsumerGroupHeartbeatRequest, unknown bool) (*consumerMember, error) {
	m := g.members[req.MemberID]
	if req.InstanceID != nil {
		m = g.static[*req.InstanceID]
		switch {
		case m == nil && !unknown:
			return nil, &protocol.Error{Code: protocol.UnknownMemberID}
		case m != nil && !unknown && m.id != req.MemberID:
			return nil, fencedInstance(req.MemberID, *req.InstanceID, m.id)
		}
	}
	if m == nil && len(g.members) >= s.cfg.Consumer.MaxSize {
		return nil, &protocol.Error{Code: protocol.GroupMaxSizeReached}
	}
	return m, nil
}

// joined builds the JoinGroup response. The member is never the leader, because the coordinator
// computes the assignment.
func (m *consumerMember) joined() *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.MemberID, resp.Generation = m.id, m.epoch
	resp.ProtocolType, resp.Protocol = new(consumerProtocol), &m.classic.protocols[0].name
	return resp
}

// supports reports whether a classic member with these protocols can join. All classic members must
// have a protocol in common, in case the group is downgraded.
func (g *consumerGroup) supports(protocolType string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	classic, supported := 0, map[string]int{} // a member lists each protocol only once
	for _, m := range g.members {
		if m.classic != nil {
			classic++
			for _, p := range m.classic.protocols {
				supported[p.name]++
			}
		}
	}
	return protocolType == consumerProtocol &&
		slices.ContainsFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return supported[p.Name] >= classic })
}

// awaitClassic fences a classic member unless its next JoinGroup or SyncGroup arrives within its
// rebalance timeout.
func (s *shard) awaitClassic(ev *coordinator.Event, g *consumerGroup, m *consumerMember, why string) {
	stopTimer(&m.classicTimer)
	var h coordinator.Handle
	h = ev.After(m.rebalanceTimeout(), func(ev *coordinator.Event) {
		if g.members[m.id] == m && m.classicTimer == h {
			m.classicTimer = nil
			s.consumerFence(g)(ev, m, why)
		}
	})
	m.classicTimer = h
}

// findClassic looks up a classic member of a consumer group and validates its instance id and generation.
func (g *consumerGroup) findClassic(memberID string, instanceID *string, generation int32) (*consumerMember, protocol.ErrorCode) {
	m := g.members[memberID]
	if instanceID != nil {
		if m = g.static[*instanceID]; m != nil && m.id != memberID {
			return nil, protocol.FencedInstanceID
		}
	}
	switch {
	case m == nil || m.classic == nil:
		return nil, protocol.UnknownMemberID
	case generation != m.epoch:
		return nil, protocol.IllegalGeneration
	}
	return m, protocol.None
}

// syncConsumer handles SyncGroup for a consumer group.
func (s *shard) syncConsumer(ev *coordinator.Event, g *consumerGroup, req *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	m, code := g.findClassic(req.MemberID, req.InstanceID, req.Generation)
	if code != protocol.None {
		return syncError(code)
	}
	name := m.classic.protocols[0].name
	switch {
	case req.ProtocolType != nil && *req.ProtocolType != consumerProtocol, req.Protocol != nil && *req.Protocol != name:
		return syncError(protocol.InconsistentGroupProtocol)
	case g.assignmentEpoch > m.epoch && m.state != memberUnrevoked:
		s.awaitRejoin(ev, g, m)
		return syncError(protocol.RebalanceInProgress)
	}
	stopTimer(&m.classicTimer)
	g.awaitHeartbeat(ev, m, s.sessionTimeout(g, m), s.consumerFence(g))
	version := int16(0)
	if said, err := readEmbedded(s.cfg.Topics, m.classic.protocols[0].metadata); err == nil {
		version = said.version
	}
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.ProtocolType, resp.Protocol = req.ProtocolType, req.Protocol
	resp.MemberAssignment = embeddedAssignmentOf(s.cfg.Topics, version, partitionsOf(m.assigned))
	return resp
}

// heartbeatConsumer handles Heartbeat for a consumer group. It tells the member to rejoin if there
// is a new target assignment, if the member must revoke partitions, or if the partitions it waits
// for have been released.
func (s *shard) heartbeatConsumer(ev *coordinator.Event, g *consumerGroup, req *kmsg.HeartbeatRequest) protocol.ErrorCode {
	m, code := g.findClassic(req.MemberID, req.InstanceID, req.Generation)
	if code != protocol.None {
		return code
	}
	g.awaitHeartbeat(ev, m, s.sessionTimeout(g, m), s.consumerFence(g))
	if err := s.assignClassicOnly(ev, g); err != nil {
		s.log.Warn("cannot store the target assignment: will retry at the next heartbeat", "group", g.id, "err", err)
	}
	released := m.state == memberUnreleased && !g.awaitsOthers(m) && !s.lacksOnlyWithheld(g, m)
	if m.epoch < g.assignmentEpoch || m.state == memberUnrevoked || released {
		s.awaitRejoin(ev, g, m)
		return protocol.RebalanceInProgress
	}
	return protocol.None
}

// assignClassicOnly updates the target assignment of a group that has only classic members, for
// example because it cannot be downgraded. These members do not rejoin until there is a new target,
// and no ConsumerGroupHeartbeat arrives to compute it.
func (s *shard) assignClassicOnly(ev *coordinator.Event, g *consumerGroup) error {
	version := s.cfg.Topics.Version()
	if g.epoch <= g.assignmentEpoch && version == g.topicsVersion {
		return nil
	}
	for _, m := range g.members {
		if m.classic == nil {
			return nil
		}
	}
	if hash := hashTopics(s.cfg.Topics, g.subscriptions.after(nil, nil), g.patterns); hash != g.topicsHash {
		if err := ev.Write(g.epochRecord(g.epoch+1, hash)); err != nil {
			return err
		}
	}
	g.topicsVersion = version
	return s.assignConsumers(ev, g)
}

// awaitRejoin requires the member to rejoin within its rebalance timeout, counted from the first
// time it was told to rejoin.
func (s *shard) awaitRejoin(ev *coordinator.Event, g *consumerGroup, m *consumerMember) {
	if m.classicTimer == nil {
		s.awaitClassic(ev, g, m, "the classic member failed to join within its rebalance timeout")
	}
}

// awaitsOthers reports whether another member still owns a partition of m's target assignment.
func (g *consumerGroup) awaitsOthers(m *consumerMember) bool {
	for _, p := range m.target {
		if owner := g.owners[p]; owner != nil && owner != m {
			return true
		}
	}
	return false
}

// leaveClassic handles one member of a LeaveGroup request for a consumer group. An administrator
// may identify a static member of either protocol by its instance id alone.
func (s *shard) leaveClassic(ev *coordinator.Event, g *consumerGroup, l *kmsg.LeaveGroupRequestMember) protocol.ErrorCode {
	m := g.members[l.MemberID]
	if l.InstanceID != nil {
		if m = g.static[*l.InstanceID]; m != nil && l.MemberID != "" && m.id != l.MemberID {
			return protocol.FencedInstanceID
		}
	}
	if m == nil {
		return protocol.UnknownMemberID
	}
	s.log.Info("member leaves the consumer group", "group", g.id, "member", m.id, "reason", leaveReason(l))
	return coordinator.AppendError(s.removeConsumer(ev, g, m))
}

// sessionTimeout returns the member's own session timeout if it uses the classic protocol, or else
// the group's.
func (s *shard) sessionTimeout(g *consumerGroup, m *consumerMember) time.Duration {
	if m.classic != nil {
		return time.Duration(m.classic.sessionTimeoutMs) * time.Millisecond
	}
	return s.cfg.Times(KindConsumer, g.id).Session
}

// equal reports whether c and o have the same session timeout and protocols. Either may be nil.
func (c *classicMember) equal(o *classicMember) bool {
	if c == nil || o == nil {
		return c == o
	}
	return c.sessionTimeoutMs == o.sessionTimeoutMs && slices.EqualFunc(c.protocols, o.protocols, func(a, b memberProtocol) bool {
		return a.name == b.name && bytes.Equal(a.metadata, b.metadata)
	})
}

package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// Versions of JoinGroup at which its behaviour changes.
const (
	joinMemberIDRequired = 4 // KIP-394
	joinNullableProtocol = 7 // KIP-559
	joinSkipAssignment   = 9 // KIP-814
)

// joinRequest is a JoinGroup request with its client and reply callback.
type joinRequest struct {
	*kmsg.JoinGroupRequest
	client Client
	reply  joinReply
}

// rebalanceTimeoutMs returns the member's rebalance timeout. v0 has none and uses the session timeout.
func (r *joinRequest) rebalanceTimeoutMs() int32 {
	if r.Version == 0 {
		return r.SessionTimeoutMillis
	}
	return r.RebalanceTimeoutMillis
}

// reason returns the client's reason for joining (KIP-800), for logging.
func (r *joinRequest) reason() string {
	if r.Reason == nil || *r.Reason == "" {
		return "not provided"
	}
	return cloneString(*r.Reason)
}

// joinGroup handles JoinGroup (Kafka's classicGroupJoinToClassicGroup).
func (s *shard) joinGroup(ev *coordinator.Event, r joinRequest) {
	unknown := r.MemberID == ""
	g := s.classic(r.Group)
	if g == nil {
		if other := s.groups[r.Group]; other != nil && !s.joinOtherGroupType(ev, other, r) {
			return
		}
		switch {
		case !unknown:
			respondToJoin(ev, r.reply, joinError(r.MemberID, protocol.UnknownMemberID))
			return
		case !s.hasOffsets(r.Group) && s.admitGroup(r.Group) != nil:
			respondToJoin(ev, r.reply, joinError("", protocol.PolicyViolation))
			return
		}
		g = s.newClassic(ev, r.Group)
	}
	defer s.dropIfUnused(g)
	if !g.accepts(r.MemberID, s.cfg.MaxSize) {
		s.evict(ev, g, r.MemberID)
		respondToJoin(ev, r.reply, joinError("", protocol.GroupMaxSizeReached))
		return
	}
	if !g.supports(r.ProtocolType, r.Protocols) {
		respondToJoin(ev, r.reply, joinError(r.MemberID, protocol.InconsistentGroupProtocol))
		return
	}
	if unknown {
		s.joinNew(ev, g, r)
	} else {
		s.joinKnown(ev, g, r)
	}
	s.noteAdmitted(g, r)
}

// joinOtherGroupType handles a JoinGroup for a group of another type. It deletes an empty consumer or streams
// group, so that a classic group can take the id, and returns true. Otherwise it handles the
// request itself and returns false.
func (s *shard) joinOtherGroupType(ev *coordinator.Event, other group, r joinRequest) bool {
	if g, ok := other.(*consumerGroup); ok && !g.isEmpty() {
		s.joinConsumer(ev, g, r)
		return false
	}
	code := protocol.InconsistentGroupProtocol
	switch _, shares := other.(*shareGroup); {
	case shares || !other.isEmpty():
	case r.MemberID != "":
		code = protocol.UnknownMemberID
	default:
		err := ev.Write(other.tombstones()...)
		if err == nil {
			return true
		}
		code = coordinator.AppendError(err)
	}
	respondToJoin(ev, r.reply, joinError(r.MemberID, code))
	return false
}

// joinNew handles a join without member id.
func (s *shard) joinNew(ev *coordinator.Event, g *classicGroup, r joinRequest) {
	switch {
	case r.InstanceID != nil:
		id := s.newMemberID(*r.InstanceID)
		if old, ok := g.static[*r.InstanceID]; ok {
			s.replaceStaticMember(ev, g, g.members[old], id, r)
			return
		}
		s.addMember(ev, g, id, r)
	case r.Version >= joinMemberIDRequired:
		id := s.newMemberID(r.client.ID)
		s.addPendingMember(ev, g, id, time.Duration(r.SessionTimeoutMillis)*time.Millisecond)
		respondToJoin(ev, r.reply, joinError(id, protocol.MemberIDRequired))
	default:
		s.addMember(ev, g, s.newMemberID(r.client.ID), r)
	}
}

// joinKnown handles a join with a member id.
func (s *shard) joinKnown(ev *coordinator.Event, g *classicGroup, r joinRequest) {
	if _, ok := g.pending[r.MemberID]; ok && r.InstanceID == nil {
		s.addMember(ev, g, cloneString(r.MemberID), r)
		return
	}
	if code := g.checkMember(r.MemberID, r.InstanceID); code != protocol.None {
		respondToJoin(ev, r.reply, joinError(r.MemberID, code))
		return
	}
	m := g.members[r.MemberID]
	switch g.state {
	case statePreparingRebalance:
		s.rejoin(ev, g, m, r, "a member joined during PreparingRebalance")
	case stateCompletingRebalance:
		if m.offers(r.Protocols) { // the first response was lost
			respondToJoin(ev, r.reply, joinResponse(g, m))
			return
		}
		s.rejoin(ev, g, m, r, "a member's metadata changed during CompletingRebalance")
	case stateStable:
		switch {
		case g.leader == m.id: // a leader rejoins to request a new assignment
			s.rejoin(ev, g, m, r, "the leader rejoined")
		case !m.offers(r.Protocols):
			s.rejoin(ev, g, m, r, "a member's metadata changed")
		default:
			respondToJoin(ev, r.reply, joinResponse(g, m))
		}
	default:
		respondToJoin(ev, r.reply, joinError(r.MemberID, protocol.UnknownMemberID))
	}
}

// addMember adds a new member, parks its request, and starts or continues a rebalance.
func (s *shard) addMember(ev *coordinator.Event, g *classicGroup, id string, r joinRequest) {
	m := &member{
		id:                 id,
		instanceID:         cloneStringPtr(r.InstanceID),
		clientID:           cloneString(r.client.ID),
		clientHost:         r.client.Host,
		rebalanceTimeoutMs: r.rebalanceTimeoutMs(),
		sessionTimeoutMs:   r.SessionTimeoutMillis,
		protocolType:       cloneString(r.ProtocolType),
		protocols:          copyProtocols(r.Protocols),
		isNew:              true,
		join:               r.reply,
	}
	if g.state == statePreparingRebalance && g.previous == stateEmpty {
		g.newMemberAdded = true
	}
	g.add(m)
	// A new member may not know its id yet, so it cannot send heartbeats, and the coordinator does
	// not notice a disconnect while a request is parked. A retrying client would leave dead members
	// in the group, so the request itself has a timeout.
	s.extendSessionBy(ev, g, m, newMemberJoinTimeout)
	s.log.Info("member joins", "group", g.id, "member", m.id, "state", g.state, "reason", r.reason())
	s.rebalanceOrComplete(ev, g, "a member was added")
}

// rejoin updates m's metadata, parks its request, and starts or continues a rebalance.
func (s *shard) rejoin(ev *coordinator.Event, g *classicGroup, m *member, r joinRequest, why string) {
	g.update(m, copyProtocols(r.Protocols), r.rebalanceTimeoutMs(), r.SessionTimeoutMillis)
	s.supersede(ev, m)
	g.park(m, r.reply)
	s.log.Debug("member rejoins", "group", g.id, "member", m.id, "reason", r.reason())
	s.rebalanceOrComplete(ev, g, why)
}

// supersede fails m's parked JoinGroup when m sends another, so that the older connection is not
// blocked forever.
func (s *shard) supersede(ev *coordinator.Event, m *member) {
	if m.join != nil {
		respondToJoin(ev, m.join, joinError(m.id, protocol.RebalanceInProgress))
	}
}

// addPendingMember registers a pending member id, which expires after timeout.
func (s *shard) addPendingMember(ev *coordinator.Event, g *classicGroup, id string, timeout time.Duration) {
	g.pending[id] = ev.After(timeout, func(ev *coordinator.Event) {
		if _, ok := g.pending[id]; !ok || !s.isCurrent(g) {
			return
		}
		delete(g.pending, id)
		s.log.Info("pending member did not join in time", "group", g.id, "member", id)
		if g.state == statePreparingRebalance && g.allJoined() {
			s.completeJoin(ev, g)
		}
		s.dropIfUnused(g)
	})
}

// evict removes a rejoining member that does not fit within group.max.size.
func (s *shard) evict(ev *coordinator.Event, g *classicGroup, id string) {
	if m := g.members[id]; m != nil {
		s.failJoin(ev, g, m, "", protocol.UnknownMemberID)
		s.failSync(ev, m, protocol.UnknownMemberID)
	}
	g.remove(id)
	s.maybeCompleteJoin(ev, g)
}

// replaceStaticMember gives a static member a new member id. If the group is Stable and its
// protocol is unchanged, no rebalance starts (KIP-345). From v9 on, the response tells the leader
// to skip the assignment.
func (s *shard) replaceStaticMember(ev *coordinator.Event, g *classicGroup, old *member, id string, r joinRequest) {
	oldLeader := g.leader
	s.failJoin(ev, g, old, old.id, protocol.FencedInstanceID)
	s.failSync(ev, old, protocol.FencedInstanceID)
	m := g.replaceStatic(old, id)
	s.log.Info("static member replaced", "group", g.id, "instance", *m.instanceID,
		"old", old.id, "new", id, "state", g.state)
	g.update(m, copyProtocols(r.Protocols), r.rebalanceTimeoutMs(), r.SessionTimeoutMillis)
	s.extendSession(ev, g, m)

	switch {
	case g.state == stateStable && g.selectProtocol() == g.protocol:
		s.storeReplacement(ev, g, old, m, oldLeader, r)
	case g.state == stateStable:
		g.park(m, r.reply)
		s.rebalanceOrComplete(ev, g, "a static member changed the group's protocol")
	case g.state == stateCompletingRebalance:
		// The leader may be computing an assignment for the old id right now.
		g.park(m, r.reply)
		s.prepareRebalance(ev, g, "a static member was replaced before the assignment was complete")
	default:
		g.park(m, r.reply)
		s.maybeCompleteJoin(ev, g)
	}
}

// storeReplacement persists a replaced static member and responds to its JoinGroup. If the write
// fails, it rolls the replacement back.
func (s *shard) storeReplacement(ev *coordinator.Event, g *classicGroup, old, m *member, oldLeader string, r joinRequest) {
	if err := s.writeGroup(ev, g, (*member).currentAssignment); err != nil {
		back := g.replaceStatic(m, old.id)
		g.update(back, old.protocols, old.rebalanceTimeoutMs, old.sessionTimeoutMs)
		s.extendSession(ev, g, back)
		resp := joinResponse(g, back)
		resp.MemberID, resp.LeaderID, resp.Members = "", oldLeader, nil
		resp.ErrorCode = int16(coordinator.AppendError(err))
		respondToJoin(ev, r.reply, resp)
		return
	}
	resp := joinResponse(g, m)
	if r.Version >= joinSkipAssignment {
		resp.SkipAssignment = g.leader == m.id
	} else {
		// Return the old leader id, so that a replaced leader does not compute a new assignment.
		resp.LeaderID, resp.Members = oldLeader, nil
	}
	respondToJoin(ev, r.reply, resp)
}

// newMemberID makes a member id from a client or instance id.
func (s *shard) newMemberID(prefix string) string {
	return prefix[:min(len(prefix), maxMemberIDPrefixBytes)] + "-" + s.cfg.NewID()
}

// joinResponse builds m's JoinGroup response for the current generation.
func joinResponse(g *classicGroup, m *member) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Generation = g.generation
	resp.ProtocolType = nilIfEmpty(g.protocolType)
	resp.Protocol = nilIfEmpty(g.protocol)
	resp.LeaderID = g.leader
	resp.MemberID = m.id
	if g.leader == m.id {
		resp.Members = g.memberMetadata()
	}
	return resp
}

// joinError builds a JoinGroup response with only a member id and an error code.
func joinError(memberID string, code protocol.ErrorCode) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.MemberID = memberID
	resp.ErrorCode = int16(code)
	return resp
}

// respondToJoin sends resp once the preceding writes are durable.
func respondToJoin(ev *coordinator.Event, reply joinReply, resp *kmsg.JoinGroupResponse) {
	ev.Answer(func(code protocol.ErrorCode) {
		if code != protocol.None {
			resp = joinError("", code)
		}
		reply(resp)
	})
}

// failJoin fails m's parked JoinGroup, if any, with code.
func (s *shard) failJoin(ev *coordinator.Event, g *classicGroup, m *member, memberID string, code protocol.ErrorCode) {
	if reply := g.unpark(m); reply != nil {
		respondToJoin(ev, reply, joinError(memberID, code))
	}
}

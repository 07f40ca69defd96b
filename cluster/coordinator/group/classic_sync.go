package group

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// syncNamesProtocol is the first SyncGroup version that requires the protocol type and name (KIP-559).
const syncNamesProtocol = 5

// syncGroup handles SyncGroup (Kafka's classicGroupSyncToClassicGroup).
func (s *shard) syncGroup(ev *coordinator.Event, req *kmsg.SyncGroupRequest, reply syncReply) {
	if c, ok := s.groups[req.Group].(*consumerGroup); ok {
		respondToSync(ev, reply, s.syncConsumer(ev, c, req))
		return
	}
	g := s.classic(req.Group)
	if g == nil || g.state == stateEmpty {
		respondToSync(ev, reply, syncError(protocol.UnknownMemberID))
		return
	}
	if code := checkSync(g, req); code != protocol.None {
		respondToSync(ev, reply, syncError(code))
		return
	}
	m := g.members[req.MemberID]
	switch g.state {
	case statePreparingRebalance:
		respondToSync(ev, reply, syncError(protocol.RebalanceInProgress))
	case stateCompletingRebalance:
		s.failSync(ev, m, protocol.RebalanceInProgress) // the new request replaces an earlier SyncGroup
		m.sync = reply
		g.synced(m.id)
		if g.leader == m.id {
			s.assign(ev, g, req.GroupAssignment)
		}
	default:
		g.synced(m.id)
		respondToSync(ev, reply, syncResponse(g, m))
	}
}

// checkSync validates the member, generation and protocol of a SyncGroup request.
func checkSync(g *classicGroup, req *kmsg.SyncGroupRequest) protocol.ErrorCode {
	if code := g.checkMember(req.MemberID, req.InstanceID); code != protocol.None {
		return code
	}
	differs := func(said *string, is string) bool { return said != nil && is != "" && *said != is }
	switch {
	case !g.validGeneration(req.MemberID, req.Generation):
		return protocol.IllegalGeneration
	case differs(req.ProtocolType, g.protocolType), differs(req.Protocol, g.protocol):
		return protocol.InconsistentGroupProtocol
	}
	return protocol.None
}

// assign persists the leader's assignment, sends it to the members, and makes the group Stable.
// Members that the leader omitted get an empty assignment.
func (s *shard) assign(ev *coordinator.Event, g *classicGroup, list []kmsg.SyncGroupRequestGroupAssignment) {
	s.reviewMirrors(g)
	byMember := make(map[string][]byte, len(list))
	for i := range list {
		byMember[list[i].MemberID] = g.withoutWithheld(list[i].MemberAssignment)
	}
	assignment := func(m *member) []byte { return byMember[m.id] }
	if err := s.writeGroup(ev, g, assignment); err != nil {
		code := coordinator.AppendError(err)
		s.log.Warn("cannot store the assignment of a group: its members will rejoin", "group", g.id, "generation", g.generation, "err", err)
		s.propagate(ev, g, code, func(*member) []byte { return nil })
		s.prepareRebalance(ev, g, "the assignment could not be stored")
		return
	}
	s.propagate(ev, g, protocol.None, func(m *member) []byte { return bytes.Clone(assignment(m)) })
	g.transition(stateStable, ev.NowMs())
	s.metrics.RebalancesCompleted.Add(1)
	s.awaitWithheld(ev, g)
}

// propagate sets every member's assignment and responds to the parked SyncGroup requests. It
// restarts the sessions of the waiting members, which could not expire while they waited.
func (s *shard) propagate(ev *coordinator.Event, g *classicGroup, code protocol.ErrorCode, assign func(*member) []byte) {
	for _, m := range g.order {
		m.assignment = assign(m)
		reply := m.sync
		if reply == nil {
			continue
		}
		m.sync = nil
		resp := syncError(code)
		if code == protocol.None {
			resp = syncResponse(g, m)
		}
		respondToSync(ev, reply, resp)
		s.extendSession(ev, g, m)
	}
}

// heartbeat handles Heartbeat and returns its error code.
func (s *shard) heartbeat(ev *coordinator.Event, req *kmsg.HeartbeatRequest) protocol.ErrorCode {
	if c, ok := s.groups[req.Group].(*consumerGroup); ok {
		return s.heartbeatConsumer(ev, c, req)
	}
	g := s.classic(req.Group)
	if g == nil {
		return protocol.UnknownMemberID
	}
	if code := g.checkMember(req.MemberID, req.InstanceID); code != protocol.None {
		return code
	}
	if !g.validGeneration(req.MemberID, req.Generation) {
		return protocol.IllegalGeneration
	}
	s.extendSession(ev, g, g.members[req.MemberID])
	if g.state == statePreparingRebalance {
		return protocol.RebalanceInProgress
	}
	return protocol.None
}

func syncResponse(g *classicGroup, m *member) *kmsg.SyncGroupResponse {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.ProtocolType = nilIfEmpty(g.protocolType)
	resp.Protocol = nilIfEmpty(g.protocol)
	resp.MemberAssignment = m.assignment
	return resp
}

// syncError builds a SyncGroup response with only an error code. The Java consumer throws on
// COORDINATOR_LOAD_IN_PROGRESS, so a member is told to join again instead, as in Kafka.
func syncError(code protocol.ErrorCode) *kmsg.SyncGroupResponse {
	if code == protocol.CoordinatorLoadInProgress {
		code = protocol.RebalanceInProgress
	}
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.ErrorCode = int16(code)
	return resp
}

// respondToSync sends resp once the preceding writes are durable. A member does not report its
// partitions in SyncGroup, so every assignment counts as a grant.
func respondToSync(ev *coordinator.Event, reply syncReply, resp *kmsg.SyncGroupResponse) {
	if protocol.ErrorCode(resp.ErrorCode) == protocol.None {
		if err := confirmGrant(ev); err != nil {
			resp = syncError(coordinator.AppendError(err))
		}
	}
	ev.Answer(func(code protocol.ErrorCode) {
		if code != protocol.None {
			resp = syncError(code)
		}
		reply(resp)
	})
}

// failSync fails m's parked SyncGroup, if any, with code.
func (s *shard) failSync(ev *coordinator.Event, m *member, code protocol.ErrorCode) {
	if reply := m.sync; reply != nil {
		m.sync = nil
		respondToSync(ev, reply, syncError(code))
	}
}

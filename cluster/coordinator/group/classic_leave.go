package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// leaveBatch is the first LeaveGroup version with a list of members and one result per member (KIP-345).
const leaveBatch = 3

// leaveGroup handles LeaveGroup (Kafka's classicGroupLeaveToClassicGroup). It returns one result
// per member in the request.
func (s *shard) leaveGroup(ev *coordinator.Event, group string, leaving []kmsg.LeaveGroupRequestMember) []kmsg.LeaveGroupResponseMember {
	out := make([]kmsg.LeaveGroupResponseMember, len(leaving))
	left := 0 // members that left a classic group
	for i := range leaving {
		l := &leaving[i]
		code := protocol.UnknownMemberID
		switch g := s.groups[group].(type) { // a consumer group may be downgraded during the loop
		case *consumerGroup:
			code = s.leaveClassic(ev, g, l)
		case *classicGroup:
			if code = s.leave(ev, g, l); code == protocol.None {
				left++
			}
		}
		out[i] = kmsg.LeaveGroupResponseMember{MemberID: l.MemberID, InstanceID: l.InstanceID, ErrorCode: int16(code)}
	}
	if left == 0 {
		return out
	}
	g := s.classic(group)
	switch g.state {
	case stateStable, stateCompletingRebalance:
		s.prepareRebalance(ev, g, "members left")
	case statePreparingRebalance:
		s.maybeCompleteJoin(ev, g)
	}
	s.dropIfUnused(g)
	return out
}

// leave removes one member. An administrator may identify a static member by its instance id alone.
func (s *shard) leave(ev *coordinator.Event, g *classicGroup, l *kmsg.LeaveGroupRequestMember) protocol.ErrorCode {
	id := l.MemberID
	if id == "" {
		if l.InstanceID == nil {
			return protocol.UnknownMemberID
		}
		owner, ok := g.static[*l.InstanceID]
		if !ok {
			return protocol.UnknownMemberID
		}
		id = owner
	} else if _, ok := g.pending[id]; ok {
		g.dropPending(id)
		return protocol.None
	} else if code := g.checkMember(id, l.InstanceID); code != protocol.None {
		return code
	}
	m := g.members[id]
	s.log.Info("member leaves", "group", g.id, "member", m.id, "reason", leaveReason(l))
	s.failJoin(ev, g, m, "", protocol.UnknownMemberID)
	s.failSync(ev, m, protocol.UnknownMemberID)
	s.memberLeaves(g.id, len(g.members))
	g.remove(m.id)
	return protocol.None
}

func leaveReason(l *kmsg.LeaveGroupRequestMember) string {
	if l.Reason == nil || *l.Reason == "" {
		return "not provided"
	}
	return cloneString(*l.Reason)
}

package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// leaveStreams handles the heartbeat of a member that leaves.
func (s *shard) leaveStreams(ev *coordinator.Event, req *kmsg.StreamsGroupHeartbeatRequest) (*kmsg.StreamsGroupHeartbeatResponse, error) {
	g, err := s.streamsGroup(req.Group, false)
	if err != nil {
		return nil, err
	}
	m := g.members[req.MemberID]
	if m == nil {
		return nil, protocol.Errorf(protocol.UnknownMemberID, "Member %s is not a member of group %s.", req.MemberID, g.id)
	}
	if req.ShutdownApplication {
		s.shutDownStreams(g, m.id)
	}
	s.log.Info("member leaves the streams group", "group", g.id, "member", m.id)
	if err := s.removeStreams(ev, g, m); err != nil {
		return nil, err
	}
	resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	resp.MemberID, resp.MemberEpoch, resp.Status = m.id, req.MemberEpoch, []kmsg.StreamsGroupHeartbeatResponseStatus{}
	return resp, nil
}

// removeStreams removes a member. The other members are affected when the target assignment is next
// computed.
func (s *shard) removeStreams(ev *coordinator.Event, g *streamsGroup, m *streamsMember) error {
	epoch := g.epochRecord(streamsEpoch{g.epoch + 1, g.topicsHash, g.validated, g.settings})
	return ev.Write(append(streamsTypes.memberTombstones(g.id, m.id), epoch)...)
}

// streamsFence returns the function that removes a member after a timeout.
func (s *shard) streamsFence(g *streamsGroup) fence[*streamsMember] {
	return func(ev *coordinator.Event, m *streamsMember, why string) {
		s.log.Info("member fenced from the streams group", "group", g.id, "member", m.id, "reason", why)
		if err := s.removeStreams(ev, g, m); err != nil {
			s.log.Warn("cannot remove a fenced member: will retry", "group", g.id, "member", m.id, "err", err)
			g.awaitHeartbeat(ev, m, s.cfg.Times(KindStreams, g.id).Session, s.streamsFence(g))
			return
		}
		s.metrics.SessionsExpired.Add(1)
	}
}

package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/streams"
)

// leaveStreams handles the heartbeat of a leaving member. A static member that leaves temporarily
// keeps its tasks until its session expires.
func (s *shard) leaveStreams(ev *coordinator.Event, req *kmsg.StreamsGroupHeartbeatRequest) (*kmsg.StreamsGroupHeartbeatResponse, error) {
	g, err := s.streamsGroup(req.Group, false)
	if err != nil {
		return nil, err
	}
	m, err := g.existingMember(req)
	if err != nil {
		return nil, err
	}
	if req.ShutdownApplication {
		s.shutDownStreams(g, m.id)
	}
	if req.MemberEpoch == epochLeaveStatic {
		err = s.parkStreams(ev, g, m)
	} else {
		s.log.Info("member leaves the streams group", "group", g.id, "member", m.id)
		err = s.removeStreams(ev, g, m)
	}
	if err != nil {
		return nil, err
	}
	resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	resp.MemberID, resp.MemberEpoch, resp.Status = m.id, req.MemberEpoch, []kmsg.StreamsGroupHeartbeatResponseStatus{}
	return resp, nil
}

// parkStreams reserves the tasks of a static member that has left temporarily. Their assignment
// epochs are reset to 0, so the returning instance can commit at any epoch.
func (s *shard) parkStreams(ev *coordinator.Event, g *streamsGroup, m *streamsMember) error {
	s.log.Info("static member temporarily leaves the streams group", "group", g.id, "member", m.id, "instance", deref(m.instanceID))
	parked := streams.Current{Epoch: epochLeaveStatic, PreviousEpoch: m.previousEpoch, State: streams.Stable, Assigned: m.assigned}
	parked.Assigned.Active = nil
	for _, t := range m.assigned.Active {
		parked.Assigned.Active = append(parked.Assigned.Active, streams.Task{TaskID: t.TaskID})
	}
	if err := ev.Write(g.currentRecord(m.id, parked)); err != nil {
		return err
	}
	stopTimer(&m.revocation)
	return nil
}

// removeStreams removes a member. The other members are affected when the target assignment is next
// computed.
func (s *shard) removeStreams(ev *coordinator.Event, g *streamsGroup, m *streamsMember) error {
	epoch := g.epochRecord(streamsEpoch{g.epoch + 1, g.topicsHash, g.validated, g.settings})
	return ev.Write(g.withLastTarget(&streamsTypes, append(streamsTypes.memberTombstones(g.id, m.id), epoch))...)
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

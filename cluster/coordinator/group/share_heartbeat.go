package group

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// shareHeartbeat handles ShareGroupHeartbeat (Kafka's GroupMetadataManager.shareGroupHeartbeat). It
// has the same steps as consumerHeartbeat, but no revocation, because members may share partitions.
func (s *shard) shareHeartbeat(ev *coordinator.Event, client Client, req *kmsg.ShareGroupHeartbeatRequest) (*kmsg.ShareGroupHeartbeatResponse, error) {
	resp := kmsg.NewPtrShareGroupHeartbeatResponse()
	resp.MemberID, resp.MemberEpoch = &req.MemberID, req.MemberEpoch
	joins := req.MemberEpoch == epochJoin
	find := s.shareGroup
	if req.MemberEpoch == epochLeave {
		find = s.existingShareGroup
	}
	g, err := find(req.GroupID, joins)
	if err != nil {
		return nil, err
	}
	m := g.members[req.MemberID]
	switch limit := s.cfg.ShareMaxSize; {
	case m == nil && !joins:
		return nil, protocol.Errorf(protocol.UnknownMemberID, "Member %s is not a member of group %s.", req.MemberID, g.id)
	case req.MemberEpoch == epochLeave:
		s.log.Info("member leaves the share group", "group", g.id, "member", m.id)
		return resp, s.removeShare(ev, g, m)
	case m == nil && len(g.members) >= limit:
		return nil, protocol.Errorf(protocol.GroupMaxSizeReached, "The share group has reached its maximum capacity of %d members.", limit)
	case m != nil:
		if err := m.checkEpoch(KindShare, req.MemberEpoch, func() bool { return true }); err != nil {
			return nil, err
		}
	}
	if err := s.updateShare(ev, g, m, client, req); err != nil {
		return nil, err
	}
	g = s.groups[req.GroupID].(*shareGroup)
	m = g.members[req.MemberID]
	times := s.cfg.Times(KindShare, g.id)
	g.awaitHeartbeat(ev, m, times.Session, s.shareFence(g))
	if err := s.assignShares(ev, g); err != nil {
		return nil, err
	}
	before := m.assigned
	if m.epoch != g.assignmentEpoch {
		next := progress{epoch: g.assignmentEpoch, previousEpoch: m.epoch, state: memberStable}
		if err := ev.Write(g.currentRecord(m.id, next, m.target)); err != nil {
			return nil, err
		}
	}
	resp.MemberEpoch, resp.HeartbeatIntervalMillis = m.epoch, int32(g.heartbeatInterval(ev.NowMs(), times).Milliseconds())
	if joins || req.SubscribedTopicNames != nil || !slices.Equal(before, m.assigned) {
		resp.Assignment = m.response()
	}
	if req.MemberEpoch != m.epoch { // the member does not have the assignment of this epoch yet
		return resp, confirmGrant(ev)
	}
	return resp, nil
}

// existingShareGroup is like shareGroup, but with the error message that Kafka uses for admin and leave requests.
func (s *shard) existingShareGroup(id string, create bool) (*shareGroup, error) {
	if s.groups[id] == nil && !create {
		return nil, protocol.Errorf(protocol.GroupIDNotFound, "Group %s not found.", id)
	}
	return s.shareGroup(id, create)
}

// shareGroup looks up a share group. If joins is set, it may return a new group.
func (s *shard) shareGroup(id string, joins bool) (*shareGroup, error) {
	switch g := s.groups[id].(type) {
	case *shareGroup:
		return g, nil
	case nil:
		if joins {
			return newShareGroup(id), s.admitGroup(id)
		}
		return nil, protocol.Errorf(protocol.GroupIDNotFound, "Share group %s not found.", id)
	}
	return nil, protocol.Errorf(protocol.GroupIDNotFound, "Group %s is not a share group.", id)
}

// updateShare persists a member's metadata if it is new or has changed; old is nil for a new
// member. The group epoch is bumped if the member is new, or if its subscription or the subscribed
// topics have changed.
func (s *shard) updateShare(ev *coordinator.Event, g *shareGroup, old *shareMember, client Client, req *kmsg.ShareGroupHeartbeatRequest) error {
	m := modernMember{id: req.MemberID, rackID: req.RackID, clientID: client.ID, clientHost: client.Host}
	var subscribed *subscription
	if old != nil {
		subscribed = old.subscription
		m.rackID = cmp.Or(m.rackID, old.rackID)
	}
	said := subscribed.with(req.SubscribedTopicNames, nil)
	resubscribed := old == nil || !subscribed.equal(said)
	version := s.cfg.Topics.Version()
	same := !resubscribed && deref(old.rackID) == deref(m.rackID) && old.clientID == m.clientID && old.clientHost == m.clientHost
	if same && version == g.topicsVersion {
		return nil
	}
	var records []coordinator.Record
	if !same {
		records = append(records, g.memberRecord(&m, said))
	}
	hash := hashTopics(s.cfg.Topics, g.subscriptions.after(subscribed, said), nil)
	if resubscribed || hash != g.topicsHash {
		records = append(records, g.epochRecord(g.epoch+1, hash))
	}
	if len(records) > 0 {
		if err := ev.Write(records...); err != nil {
			return err
		}
	}
	if old == nil {
		s.log.Info("member joins the share group", "group", g.id, "member", m.id)
	}
	s.groups[g.id].(*shareGroup).topicsVersion = version
	return nil
}

// assignShares computes the target assignment if the group epoch is ahead of it and the assignment
// interval has passed.
func (s *shard) assignShares(ev *coordinator.Event, g *shareGroup) error {
	if g.epoch <= g.assignmentEpoch || !g.mayAssign(ev.NowMs(), s.cfg.Times(KindShare, g.id).Assignment) {
		return nil
	}
	spec := g.assignable(s.cfg.Topics)
	var records []coordinator.Record
	for i, target := range assign.Simple(spec) {
		if m := &spec.Members[i]; !slices.Equal(target, m.Owned) {
			records = append(records, g.targetMemberRecord(m.ID, target))
		}
	}
	s.log.Info("computed a target assignment", "group", g.id, "epoch", g.epoch, "members", len(spec.Members), "changed", len(records))
	return ev.WriteInParts(append(records, shareTypes.targetRecord(g.id, g.epoch, ev.NowMs())))
}

// removeShare removes a member and bumps the group epoch.
func (s *shard) removeShare(ev *coordinator.Event, g *shareGroup, m *shareMember) error {
	hash := hashTopics(s.cfg.Topics, g.subscriptions.after(m.subscription, nil), nil)
	return ev.Write(g.withLastTarget(&shareTypes, append(shareTypes.memberTombstones(g.id, m.id), g.epochRecord(g.epoch+1, hash)))...)
}

// shareFence returns the function that removes a member whose session has expired.
func (s *shard) shareFence(g *shareGroup) fence[*shareMember] {
	return func(ev *coordinator.Event, m *shareMember, why string) {
		s.log.Info("member fenced from the share group", "group", g.id, "member", m.id, "reason", why)
		if err := s.removeShare(ev, g, m); err != nil {
			s.log.Warn("cannot remove a fenced member: will retry", "group", g.id, "member", m.id, "err", err)
			g.awaitHeartbeat(ev, m, s.cfg.Times(KindShare, g.id).Session, s.shareFence(g))
			return
		}
		s.metrics.SessionsExpired.Add(1)
	}
}

// response returns the member's assignment for the heartbeat response.
func (m *shareMember) response() *kmsg.ShareGroupHeartbeatResponseAssignment {
	out := &kmsg.ShareGroupHeartbeatResponseAssignment{TopicPartitions: []kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{}}
	for _, t := range byTopic(m.assigned) {
		one := kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t[0].Topic}
		for _, p := range t {
			one.Partitions = append(one.Partitions, p.Index)
		}
		out.TopicPartitions = append(out.TopicPartitions, one)
	}
	return out
}

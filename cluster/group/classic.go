package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// This file has what every kind of group answers, for classic groups.

// listed implements group.
func (g *classicGroup) listed() kmsg.ListGroupsResponseGroup {
	return kmsg.ListGroupsResponseGroup{
		Group: g.id, ProtocolType: g.protocolType, GroupState: g.state.String(), GroupType: string(KindClassic),
	}
}

// size implements group.
func (g *classicGroup) size() int { return len(g.members) }

// isEmpty implements group. A member id that was handed out and not used keeps no group.
func (g *classicGroup) isEmpty() bool { return g.state == stateEmpty }

// expires implements group.
func (g *classicGroup) expires() bool { return g.state == stateEmpty && len(g.pending) == 0 }

// unusedSince implements group. Retention counts from when an Empty group lost its last member, else from the commit;
// groups that the coordinator cannot judge keep all (KIP-211).
func (g *classicGroup) unusedSince(topic string, commitMs int64) (ms int64, ok bool) {
	judged := g.protocolType == "" || g.state == stateEmpty ||
		g.state == stateStable && g.protocolType == consumerProtocol && g.subscribedKnown
	if !judged || g.subscribes(topic) {
		return 0, false
	}
	if g.protocolType != "" && g.state == stateEmpty && g.stateSinceMs != noTimestamp {
		return g.stateSinceMs, true
	}
	return commitMs, true
}

// checkCommit implements group (Kafka's ClassicGroup.validateOffsetCommit); it keeps the member's session alive. For
// transactions a rebalance that is not complete is no reason: they fence who has lost its partitions.
func (g *classicGroup) checkCommit(ev *coordinator.Event, s *shard, c *committer) (commitCheck, protocol.ErrorCode) {
	switch {
	case g.state == stateEmpty && c.epoch < 0:
		return nil, protocol.None
	case c.anonymous():
		return nil, protocol.UnknownMemberID // members are at work; nobody else commits
	}
	if code := g.checkMember(c.memberID, c.instanceID); code != protocol.None {
		return nil, code
	}
	if !g.knows(c.memberID, c.epoch) {
		return nil, protocol.IllegalGeneration
	}
	if g.state == stateCompletingRebalance && !c.transactional {
		return nil, protocol.RebalanceInProgress
	}
	s.extendSession(ev, g, g.members[c.memberID])
	return nil, protocol.None
}

// checkFetch implements group.
func (g *classicGroup) checkFetch(*string, int32) protocol.ErrorCode { return protocol.None }

// tombstones implements group.
func (g *classicGroup) tombstones() []coordinator.Record {
	return []coordinator.Record{tombstone(keyGroupMetadata, g.id)}
}

// loaded implements group: every member has a whole session timeout to be heard of.
func (g *classicGroup) loaded(ev *coordinator.Event, s *shard) {
	for _, m := range g.order {
		s.extendSession(ev, g, m)
	}
	switch {
	case g.downgraded:
		g.downgraded = false
		s.prepareRebalance(ev, g, "the last member of the consumer protocol has left")
	case len(g.members) > s.cfg.MaxSize:
		s.prepareRebalance(ev, g, "the loaded group is larger than group.max.size")
	}
}

// unloaded implements group.
func (g *classicGroup) unloaded(ev *coordinator.Event, s *shard, code protocol.ErrorCode) {
	for _, m := range g.order {
		s.failJoin(ev, g, m, m.id, code)
		s.failSync(ev, m, code)
		m.session.stop()
	}
	for id := range g.pending {
		g.dropPending(id)
	}
	stopTimer(&g.joinTimer)
	stopTimer(&g.syncTimer)
	g.state = stateDead
}

package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// This file implements the group interface for classic groups.

// listed implements group.
func (g *classicGroup) listed() kmsg.ListGroupsResponseGroup {
	return kmsg.ListGroupsResponseGroup{
		Group: g.id, ProtocolType: g.protocolType, GroupState: g.state.String(), GroupType: string(KindClassic),
	}
}

// size implements group.
func (g *classicGroup) size() int { return len(g.members) }

// isEmpty implements group. Pending member ids do not count as members.
func (g *classicGroup) isEmpty() bool { return g.state == stateEmpty }

// expires implements group.
func (g *classicGroup) expires() bool { return g.state == stateEmpty && len(g.pending) == 0 }

// unusedSince implements group. Retention starts when an Empty group lost its last member, or
// otherwise at the commit. If the coordinator cannot tell which topics are in use, no offset
// expires (KIP-211).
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

// checkCommit implements group (Kafka's ClassicGroup.validateOffsetCommit), and extends the
// member's session. Transactional commits are accepted during CompletingRebalance: transactions
// fence a member that has lost its partitions.
func (g *classicGroup) checkCommit(ev *coordinator.Event, s *shard, c *committer) (commitCheck, protocol.ErrorCode) {
	switch {
	case g.state == stateEmpty && c.epoch < 0:
		return nil, protocol.None
	case c.anonymous():
		return nil, protocol.UnknownMemberID // only members may commit to an active group
	}
	if code := g.checkMember(c.memberID, c.instanceID); code != protocol.None {
		return nil, code
	}
	if !g.validGeneration(c.memberID, c.epoch) {
		return nil, protocol.IllegalGeneration
	}
	if g.state == stateCompletingRebalance && !c.transactional {
		return nil, protocol.RebalanceInProgress
	}
	s.extendSession(ev, g, g.members[c.memberID])
	if len(g.withheld) > 0 {
		return s.refuseWithheld(g.id, nil, g.withholds, protocol.RebalanceInProgress), protocol.None
	}
	return nil, protocol.None
}

// checkFetch implements group.
func (g *classicGroup) checkFetch(*string, int32) protocol.ErrorCode { return protocol.None }

// tombstones implements group.
func (g *classicGroup) tombstones() []coordinator.Record {
	return []coordinator.Record{tombstone(keyGroupMetadata, g.id)}
}

// loaded implements group. Every member gets a full session timeout.
func (g *classicGroup) loaded(ev *coordinator.Event, s *shard) {
	for _, m := range g.order {
		s.extendSession(ev, g, m)
	}
	switch {
	case g.leaderless:
		g.leaderless = false
		s.reviewMirrors(g)
		s.prepareRebalance(ev, g, "the group was downgraded, or waits for a cluster link")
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

package group

import (
	"fmt"
	"maps"
	"slices"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// This file migrates groups online between the classic and consumer protocols (KIP-848). A classic
// group is upgraded when the first member joins with ConsumerGroupHeartbeat; the other members keep
// using JoinGroup, SyncGroup and Heartbeat (consumer_classic.go). A consumer group is downgraded
// when only classic members remain. In both directions, one batch deletes the old group and writes
// the new group.

// Migration is the allowed direction of migration: group.consumer.migration.policy, in lower case.
type Migration string

// The migration policies.
const (
	MigrateBoth Migration = "bidirectional"
	MigrateUp   Migration = "upgrade"
	MigrateDown Migration = "downgrade"
	MigrateNone Migration = "disabled"
)

func (m Migration) up() bool   { return m == MigrateBoth || m == MigrateUp }
func (m Migration) down() bool { return m == MigrateBoth || m == MigrateDown }

// upgrade builds the consumer group that replaces g. The new group is persisted with its next
// write. Every member keeps the partitions that the leader assigned to it.
func (s *shard) upgrade(g *classicGroup) (*consumerGroup, error) {
	refuse := func(why string) (*consumerGroup, error) {
		s.log.Info("cannot upgrade a classic group to a consumer group", "group", g.id, "reason", why)
		return nil, protocol.Errorf(protocol.GroupIDNotFound, "Cannot upgrade classic group %s to consumer group because %s.", g.id, why)
	}
	switch {
	case !s.cfg.Consumer.Migration.up():
		return refuse("online upgrade is disabled")
	case g.protocolType != consumerProtocol:
		return refuse("the group does not use the consumer embedded protocol")
	case len(g.members) > s.cfg.Consumer.MaxSize:
		return refuse("the group size exceeds the consumer group maximum size")
	}
	name := g.protocol
	if name == "" { // the group's first generation is not complete
		name = g.selectProtocol()
	}
	next := newConsumerGroup(g.id)
	taken := make(map[assign.Partition]bool)
	var members, holdings []coordinator.Record
	for _, m := range g.order {
		sub, err := readEmbedded(s.cfg.Topics, m.metadata(name))
		if err != nil {
			return refuse("the embedded consumer protocol is malformed")
		}
		assigned, custom, err := readEmbeddedAssignment(s.cfg.Topics, m.assignment)
		if err != nil {
			return refuse("the embedded consumer protocol is malformed")
		}
		if custom && !slices.Contains(knownAssignors, name) {
			return refuse("an unsupported custom assignor is in use. Please refer to the documentation or switch to a default assignor before re-attempting the upgrade")
		}
		has := currentAssignment{progress: progress{epoch: g.generation, previousEpoch: g.generation}}
		for _, p := range assigned {
			if !taken[p] { // some assignors give a partition to two members
				taken[p] = true
				has.assigned = append(has.assigned, heldPartition{p, g.generation})
			}
		}
		members = append(members, next.memberRecord(
			&modernMember{id: m.id, rackID: sub.rack, clientID: m.clientID, clientHost: m.clientHost},
			&consumerMetadata{
				instanceID: m.instanceID, rebalanceTimeoutMs: m.rebalanceTimeoutMs, subscription: newSubscription(sub.topics, ""),
				classic: &classicMember{sessionTimeoutMs: m.sessionTimeoutMs, protocols: m.protocols},
			}))
		holdings = append(holdings, next.targetMemberRecord(m.id, partitionsOf(has.assigned)), next.currentRecord(m.id, has))
	}
	next.migrationRecords = g.tombstones()
	store := func(records ...coordinator.Record) {
		for _, r := range records {
			if err := next.replay(r.Key, r.Value); err != nil {
				panic(fmt.Sprintf("group %q: cannot replay a record of the upgraded group: %v", g.id, err))
			}
		}
		next.migrationRecords = append(next.migrationRecords, records...)
	}
	store(members...)
	store(holdings...)
	store(consumerTypes.targetRecord(g.id, g.generation, 0))
	store(next.epochRecord(g.generation, hashTopics(s.cfg.Topics, slices.Collect(maps.Values(next.subscriptions)), nil)))
	return next, nil
}

// knownAssignors lists the standard client assignors. Their user data, which librdkafka's sticky
// assignor adds, is safe to drop.
var knownAssignors = []string{"range", "roundrobin", "sticky", "cooperative-sticky"}

// partitionsOf returns the partitions in list without their assignment epochs.
func partitionsOf(list []heldPartition) assign.Partitions {
	set := make(assign.Partitions, len(list))
	for i := range list {
		set[i] = list[i].Partition
	}
	return set
}

// mayDowngrade reports whether g should become a classic group after a member has left. The parameter
// without is that member, or nil. It returns true if only classic members remain, and the policy and
// size limit allow it.
func (s *shard) mayDowngrade(g *consumerGroup, without *consumerMember) bool {
	left := 0
	for _, m := range g.members {
		if m == without {
			continue
		}
		if m.classic == nil {
			return false
		}
		left++
	}
	if left == 0 {
		return false
	}
	if !s.cfg.Consumer.Migration.down() || left > s.cfg.MaxSize {
		s.log.Debug("not downgrading a consumer group that has only classic members", "group", g.id, "policy", s.cfg.Consumer.Migration, "members", left)
		return false
	}
	return true
}

// downgrade replaces g with a classic group, leaving out the member given as without. The other
// members keep their partitions and rejoin. It returns false if the classic group cannot be written,
// for example because it is too large for one record; g then keeps serving its members.
func (s *shard) downgrade(ev *coordinator.Event, g *consumerGroup, without *consumerMember) bool {
	next := newClassicGroup(g.id, ev.NowMs())
	next.state, next.generation = stateStable, g.epoch
	assigned, epochs := make(map[string][]byte), make(map[string]int32)
	withheld := func(p assign.Partition) bool { // a link would take the group for one that has moved
		t, _ := s.cfg.Topics.TopicByID(p.Topic)
		return s.isUnreadMirror(g, t.Name)
	}
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		if m == without {
			continue
		}
		epochs[id] = m.epoch
		version := int16(0)
		if sub, err := readEmbedded(s.cfg.Topics, m.classic.protocols[0].metadata); err == nil {
			version = sub.version
		}
		assigned[id] = embeddedAssignmentOf(s.cfg.Topics, version, slices.DeleteFunc(slices.Clone(m.target), withheld))
		next.add(&member{
			id: id, instanceID: m.instanceID, clientID: m.clientID, clientHost: m.clientHost, protocolType: consumerProtocol,
			rebalanceTimeoutMs: m.rebalanceTimeoutMs, sessionTimeoutMs: m.classic.sessionTimeoutMs, protocols: m.classic.protocols,
		})
	}
	next.protocol = next.selectProtocol()
	// The record has no field for a pending rebalance. A missing leader tells any coordinator that
	// loads the record to start a rebalance.
	next.leader = ""
	records := append(g.tombstones(), groupRecord(next, func(m *member) []byte { return assigned[m.id] }))
	if err := ev.Write(records...); err != nil {
		s.log.Warn("cannot downgrade a consumer group to a classic group", "group", g.id, "err", err)
		return false
	}
	g.unloaded(ev, s, protocol.None)
	stored := s.classic(g.id)
	for _, m := range stored.order {
		m.epoch = epochs[m.id] // so that a member with an older epoch can still commit and learn of the rebalance
	}
	s.log.Info("consumer group downgraded to a classic group", "group", g.id, "members", len(stored.members))
	stored.loaded(ev, s)
	return true
}

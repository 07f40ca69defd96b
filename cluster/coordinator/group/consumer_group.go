package group

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// consumerGroup is a group that uses the consumer rebalance protocol (KIP-848).
type consumerGroup struct {
	modernGroup[*consumerMember]
	static        map[string]*consumerMember // by instance id
	subscriptions subscriptions
	// owners maps each partition to the member that may be reading it: the partition is assigned to
	// the member, or its revocation is not yet acknowledged.
	owners map[assign.Partition]*consumerMember
	// patterns holds the subscribed patterns that have been resolved to topics.
	patterns map[string]*resolvedPattern
	// topicsVersion is the Topics.Version at which topicsHash was last checked. This field and the
	// search fields are not persisted: a new coordinator checks and searches again.
	topicsVersion   int64
	search          *patternSearch // nil unless a search is in progress
	searchedMs      int64
	searchedVersion int64
	// migrationRecords holds the records that replace a classic group with this group, while the log still
	// contains the classic group. The next write must start with them.
	migrationRecords []coordinator.Record
	// oldTopics is set if the log contains a typeConsumerTopics record, which topicsHash supersedes.
	oldTopics bool
}

// consumerMember is a member of a consumer group.
type consumerMember struct {
	modernMember
	consumerMetadata
	target   assign.Partitions
	assigned []heldPartition // partitions it may read
	revoking []heldPartition // partitions pending revocation

	classicTimer coordinator.Handle // runs while a classic member's JoinGroup or SyncGroup is due
	wait         *linkWait          // set while it waits for a cluster link; not stored
}

// consumerMetadata is the member metadata that is specific to consumer groups.
type consumerMetadata struct {
	instanceID         *string // static members
	rebalanceTimeoutMs int32
	assignor           string // "" for any
	subscription       *subscription
	classic            *classicMember // nil if it uses the consumer protocol
}

// classicMember is the metadata of a consumer group member that uses the classic protocol.
type classicMember struct {
	sessionTimeoutMs int32
	protocols        []memberProtocol
}

// heldPartition is a partition that a member owns, with the member epoch at which it was assigned.
// A commit with an older epoch predates this ownership.
type heldPartition struct {
	assign.Partition
	since int32
}

func newConsumerGroup(id string) *consumerGroup {
	return &consumerGroup{
		modernGroup:   newModernGroup[*consumerMember](id),
		static:        make(map[string]*consumerMember),
		subscriptions: make(subscriptions),
		owners:        make(map[assign.Partition]*consumerMember),
		patterns:      make(map[string]*resolvedPattern),
		topicsVersion: -1,
	}
}

// rebalanceTimeout returns how long the member may take to revoke partitions.
func (m *consumerMember) rebalanceTimeout() time.Duration {
	return time.Duration(m.rebalanceTimeoutMs) * time.Millisecond
}

// memberOrNew returns the member, and creates it if needed. After compaction, a member's records
// may be in any order, so any of them can be the first.
func (g *consumerGroup) memberOrNew(id string) *consumerMember {
	m := g.members[id]
	if m == nil {
		m = &consumerMember{modernMember: modernMember{id: id}}
		m.subscription = g.subscriptions.join(newSubscription(nil, ""))
		g.add(m)
	}
	return m
}

// describe replaces m's metadata.
func (g *consumerGroup) describe(m *consumerMember, rackID *string, clientID, clientHost string, said consumerMetadata) {
	g.subscriptions.leave(m.subscription)
	g.dropInstance(m)
	m.rackID, m.clientID, m.clientHost, m.consumerMetadata = rackID, clientID, clientHost, said
	if m.instanceID != nil {
		g.static[*m.instanceID] = m
	}
}

// dropInstance removes m from the static members, unless another member has replaced it.
func (g *consumerGroup) dropInstance(m *consumerMember) {
	if m.instanceID != nil && g.static[*m.instanceID] == m {
		delete(g.static, *m.instanceID)
	}
}

// hold replaces m's assigned and revoking partitions, and updates owners.
func (g *consumerGroup) hold(m *consumerMember, assigned, revoking []heldPartition) {
	for _, list := range [][]heldPartition{m.assigned, m.revoking} {
		for _, p := range list {
			if g.owners[p.Partition] == m {
				delete(g.owners, p.Partition)
			}
		}
	}
	m.assigned, m.revoking = assigned, revoking
	for _, list := range [][]heldPartition{assigned, revoking} {
		for _, p := range list {
			g.owners[p.Partition] = m
		}
	}
}

// drop removes m from the group.
func (g *consumerGroup) drop(m *consumerMember) {
	g.hold(m, nil, nil)
	g.dropInstance(m)
	g.subscriptions.leave(m.subscription)
	stopTimer(&m.classicTimer)
	g.remove(m)
}

// assignorName returns the assignor that most members request, or def if none does. Ties are broken
// by name.
func (g *consumerGroup) assignorName(def string) string { return g.assignorAfter("", "", def) }

// changesAssignor reports whether the group gets another assignor if m, which is nil for a new
// member, asks for the given one.
func (g *consumerGroup) changesAssignor(m *consumerMember, to, def string) bool {
	from := ""
	if m != nil {
		from = m.assignor
	}
	return from != to && g.assignorAfter(from, to, def) != g.assignorName(def)
}

// assignorAfter is like assignorName, after one member has changed its request from one assignor to
// another.
func (g *consumerGroup) assignorAfter(from, to, def string) string {
	votes := make(map[string]int)
	for _, m := range g.members {
		votes[m.assignor]++
	}
	votes[from]--
	votes[to]++
	best, most := def, 0
	for _, name := range slices.Sorted(maps.Keys(assignors)) { // records written by Kafka may name other assignors
		if votes[name] > most {
			best, most = name, votes[name]
		}
	}
	return best
}

// topicNames returns the subscribed topic names, including the pattern's matches. It may contain
// duplicates.
func (sub *subscription) topicNames(patterns map[string]*resolvedPattern) []string {
	if p := patterns[sub.pattern]; p != nil {
		return slices.Concat(sub.topics, p.topics)
	}
	return sub.topics
}

// hashTopics hashes the subscribed topics that exist. The hash changes when a topic is created,
// deleted or recreated, or gets more partitions.
func hashTopics(topics Topics, subscribers []*subscription, patterns map[string]*resolvedPattern) int64 {
	var names []string
	for _, sub := range subscribers {
		names = append(names, sub.topicNames(patterns)...)
	}
	return hashNames(topics, names)
}

// hashNames hashes the id and partition count of each named topic that exists. names may contain
// duplicates.
func hashNames(topics Topics, names []string) int64 {
	slices.Sort(names)
	h := fnv.New64a()
	found := false
	for _, name := range slices.Compact(names) {
		if t, ok := topics.TopicByName(name); ok {
			h.Write(t.ID[:])
			h.Write(binary.BigEndian.AppendUint32(nil, uint32(t.Partitions)))
			found = true
		}
	}
	if !found {
		return 0 // the initial topicsHash of a group
	}
	return int64(h.Sum64())
}

// dropPatterns returns tombstones for the patterns that no longer have a subscriber.
func (g *consumerGroup) dropPatterns(subscribers []*subscription) (records []coordinator.Record) {
	for _, text := range slices.Sorted(maps.Keys(g.patterns)) {
		if !slices.ContainsFunc(subscribers, func(sub *subscription) bool { return sub.pattern == text }) {
			records = append(records, tombstone(typeConsumerPattern, g.id, text))
		}
	}
	return records
}

// subscribes implements group.
func (g *consumerGroup) subscribes(topic string) bool {
	if g.subscriptions.names(topic) {
		return true
	}
	for _, p := range g.patterns {
		if _, ok := slices.BinarySearch(p.topics, topic); ok {
			return true
		}
	}
	return false
}

// listed implements group.
func (g *consumerGroup) listed() kmsg.ListGroupsResponseGroup {
	return g.listedAs(KindConsumer, consumerProtocol)
}

// expires implements group.
func (g *consumerGroup) expires() bool { return g.isEmpty() }

// unusedSince implements group.
func (g *consumerGroup) unusedSince(topic string, commitMs int64) (int64, bool) {
	return commitMs, !g.subscribes(topic)
}

// checkCommit implements group.
func (g *consumerGroup) checkCommit(_ *coordinator.Event, s *shard, c *committer) (commitCheck, protocol.ErrorCode) {
	check, code := g.checkCommitEpoch(c)
	m := g.members[c.memberID]
	if m == nil || !m.held() {
		return check, code
	}
	refusal := protocol.StaleMemberEpoch
	if m.classic != nil {
		refusal = protocol.RebalanceInProgress
	}
	return s.refuseWithheld(g.id, check, func(topic string) bool { return s.isUnreadMirror(g, topic) }, refusal), code
}

// checkCommitEpoch validates the member and the epoch of a commit.
func (g *consumerGroup) checkCommitEpoch(c *committer) (commitCheck, protocol.ErrorCode) {
	find := func(m *consumerMember, topic [16]byte, partition int32) (int32, bool) {
		p := assign.Partition{Topic: topic, Index: partition}
		for _, list := range [][]heldPartition{m.assigned, m.revoking} {
			if at, ok := findHeld(list, p); ok {
				return list[at].since, true
			}
		}
		return 0, false
	}
	m := g.members[c.memberID]
	if m == nil || m.classic == nil {
		return g.validateCommit(c, find)
	}
	// Classic members may use older request versions, and send the member epoch as their generation.
	classic := *c
	classic.version = commitMemberEpoch
	check, code := g.validateCommit(&classic, find)
	if check == nil {
		return nil, illegalIfStale(code)
	}
	return func(topic [16]byte, partition int32) protocol.ErrorCode {
		return illegalIfStale(check(topic, partition))
	}, code
}

func illegalIfStale(code protocol.ErrorCode) protocol.ErrorCode {
	if code == protocol.StaleMemberEpoch {
		return protocol.IllegalGeneration
	}
	return code
}

// findHeld finds p in a sorted list.
func findHeld(list []heldPartition, p assign.Partition) (int, bool) {
	return slices.BinarySearchFunc(list, p, func(h heldPartition, p assign.Partition) int { return h.Compare(p) })
}

// tombstones implements group.
func (g *consumerGroup) tombstones() []coordinator.Record {
	var records []coordinator.Record
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		records = append(records, consumerTypes.memberTombstones(g.id, id)...)
	}
	for _, pattern := range slices.Sorted(maps.Keys(g.patterns)) {
		records = append(records, tombstone(typeConsumerPattern, g.id, pattern))
	}
	if g.oldTopics {
		records = append(records, tombstone(typeConsumerTopics, g.id))
	}
	return append(records, consumerTypes.groupTombstones(g.id)...)
}

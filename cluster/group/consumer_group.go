package group

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/group/assign"
	"kserver/protocol"
)

// consumerGroup is a group of the protocol of KIP-848.
type consumerGroup struct {
	modernGroup[*consumerMember]
	static        map[string]*consumerMember // by instance id
	subscriptions subscriptions
	// owners are the members that may be reading a partition: it is theirs, or they were asked to give it up and have
	// not said that they did.
	owners map[assign.Partition]*consumerMember
	// patterns are the subscribed patterns whose topics are known.
	patterns map[string]*resolvedPattern
	// topicsVersion is that of the topics which topicsHash was last compared with. Like what follows, it is not stored: a
	// new coordinator compares and searches again.
	topicsVersion   int64
	search          *patternSearch // under way
	searchedMs      int64
	searchedVersion int64
	// origin are the records that make the group what it is, if the log has another in its place still: the next write has
	// to begin with them.
	origin []coordinator.Record
	// oldTopics says that the log has a record of the type that topicsHash took the place of.
	oldTopics bool
}

// consumerMember is a member of a consumer group.
type consumerMember struct {
	modernMember
	consumerMetadata
	target   assign.Partitions
	assigned []heldPartition // what it may read
	revoking []heldPartition // what it was asked to give up

	classicTimer coordinator.Handle // running while a classic member is to join or sync
}

// consumerMetadata is what a member says of itself, besides what all modern groups know.
type consumerMetadata struct {
	instanceID         *string // static members
	rebalanceTimeoutMs int32
	assignor           string // "" for any
	subscription       *subscription
	classic            *classicMember // nil if it speaks the consumer protocol
}

// classicMember is what is known of a member that speaks the classic protocol in a consumer group.
type classicMember struct {
	sessionTimeoutMs int32
	protocols        []memberProtocol
}

// heldPartition is a partition that a member has, with the member epoch from which on it had it. Commits of older epochs
// come from a time when it was another's.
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

// rebalanceTimeout is how long the member may take to give up partitions.
func (m *consumerMember) rebalanceTimeout() time.Duration {
	return time.Duration(m.rebalanceTimeoutMs) * time.Millisecond
}

// memberOrNew finds a member. Records that survived compaction may come in any order, so each of them can be the first
// that is heard of one.
func (g *consumerGroup) memberOrNew(id string) *consumerMember {
	m := g.members[id]
	if m == nil {
		m = &consumerMember{modernMember: modernMember{id: id}}
		m.subscription = g.subscriptions.join(newSubscription(nil, ""))
		g.add(m)
	}
	return m
}

// describe replaces what m says of itself.
func (g *consumerGroup) describe(m *consumerMember, rackID *string, clientID, clientHost string, said consumerMetadata) {
	g.subscriptions.leave(m.subscription)
	g.dropInstance(m)
	m.rackID, m.clientID, m.clientHost, m.consumerMetadata = rackID, clientID, clientHost, said
	if m.instanceID != nil {
		g.static[*m.instanceID] = m
	}
}

// dropInstance forgets that m is a static member, unless another one has taken its place.
func (g *consumerGroup) dropInstance(m *consumerMember) {
	if m.instanceID != nil && g.static[*m.instanceID] == m {
		delete(g.static, *m.instanceID)
	}
}

// hold replaces the partitions that m has.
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

// drop ends m's membership.
func (g *consumerGroup) drop(m *consumerMember) {
	g.hold(m, nil, nil)
	g.dropInstance(m)
	g.subscriptions.leave(m.subscription)
	stopTimer(&m.classicTimer)
	g.remove(m)
}

// assignorName is the assignor that most members ask for, of equals the first by name.
func (g *consumerGroup) assignorName(def string) string {
	votes := make(map[string]int)
	best := ""
	for _, m := range g.members {
		if assignors[m.assignor] != nil { // records that Kafka wrote can name others
			votes[m.assignor]++
		}
	}
	for _, name := range slices.Sorted(maps.Keys(votes)) {
		if votes[name] > votes[best] {
			best = name
		}
	}
	return cmp.Or(best, def)
}

// topicNames lists the names that a subscription stands for, some perhaps twice.
func (sub *subscription) topicNames(patterns map[string]*resolvedPattern) []string {
	if p := patterns[sub.pattern]; p != nil {
		return slices.Concat(sub.topics, p.topics)
	}
	return sub.topics
}

// hashTopics sums up the topics that subscribers read, as far as they exist. It changes when one appears, goes, is
// created again or gets more partitions.
func hashTopics(topics Topics, subscribers []*subscription, patterns map[string]*resolvedPattern) int64 {
	var names []string
	for _, sub := range subscribers {
		names = append(names, sub.topicNames(patterns)...)
	}
	return hashNames(topics, names)
}

// hashNames sums up the topics with some names, which may come twice, as far as they exist.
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
		return 0 // as of a group without topics
	}
	return int64(h.Sum64())
}

// dropPatterns deletes from the log the patterns that nobody subscribes to any more.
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
func (g *consumerGroup) checkCommit(_ *coordinator.Event, _ *shard, c *committer) (commitCheck, protocol.ErrorCode) {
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
		return g.admit(c, find)
	}
	// Classic members may use older versions, and call the epoch their generation.
	classic := *c
	classic.version = commitMemberEpoch
	check, code := g.admit(&classic, find)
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

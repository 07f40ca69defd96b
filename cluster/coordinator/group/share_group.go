package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// shareGroup is a group whose members consume the same partitions cooperatively, record by record
// (KIP-932). The partition leaders manage the delivery state of the records, and the share
// coordinator stores it. A partition's state must be initialized before the partition is assigned;
// states tracks this.
type shareGroup struct {
	modernGroup[*shareMember]
	subscriptions subscriptions
	states        shareStates
	// initializing is set while share partition states are being initialized. It is not persisted.
	initializing bool
	// added holds the partitions that were added to a topic that the group already read, until their
	// states are initialized. It is not persisted.
	added assign.Partitions
	// copies is from a cluster link; see share_copy.go. It is not persisted.
	copies shareCopies
	// topicsVersion is the Topics.Version at which topicsHash was last checked. It is not persisted.
	topicsVersion int64
}

// shareMember is a member of a share group.
type shareMember struct {
	modernMember
	subscription *subscription
	target       assign.Partitions
	assigned     assign.Partitions // current assignment
}

// shareStates lists the partitions whose share state is initializing or initialized, and the topics
// whose share state is being deleted.
type shareStates struct {
	initializing, initialized assign.Partitions
	deleting                  []assign.TopicID
}

func newShareGroup(id string) *shareGroup {
	return &shareGroup{
		modernGroup: newModernGroup[*shareMember](id), subscriptions: make(subscriptions), topicsVersion: -1,
		copies: shareCopies{starts: shareStarts{}},
	}
}

// memberOrNew returns the member, and creates it if needed; see consumerGroup.memberOrNew.
func (g *shareGroup) memberOrNew(id string) *shareMember {
	m := g.members[id]
	if m == nil {
		m = &shareMember{modernMember: modernMember{id: id}, subscription: g.subscriptions.join(newSubscription(nil, ""))}
		g.add(m)
	}
	return m
}

// drop removes m from the group.
func (g *shareGroup) drop(m *shareMember) {
	g.subscriptions.leave(m.subscription)
	g.remove(m)
}

// subscribed returns the partitions of all subscribed topics that exist.
func (g *shareGroup) subscribed(topics Topics) assign.Partitions {
	var list []assign.Partition
	for _, sub := range g.subscriptions {
		for _, name := range sub.topics {
			if t, ok := topics.TopicByName(name); ok {
				for i := range t.Partitions {
					list = append(list, assign.Partition{Topic: t.ID, Index: i})
				}
			}
		}
	}
	return assign.SetOf(list)
}

// assignable builds the assignor's input for the group. It includes only partitions whose state is
// initialized.
func (g *shareGroup) assignable(topics Topics) *assign.Group {
	spec := &assign.Group{Members: make([]assign.Member, 0, len(g.members))}
	subscribed := make(map[*subscription]*assign.Subscription, len(g.subscriptions))
	for _, sub := range g.subscriptions {
		var list []assign.Topic
		for _, name := range sub.topics {
			t, ok := topics.TopicByName(name)
			if !ok {
				continue
			}
			n := int32(0)
			for n < t.Partitions && g.states.initialized.Has(assign.Partition{Topic: t.ID, Index: n}) {
				n++
			}
			if n > 0 {
				list = append(list, assign.Topic{ID: t.ID, Partitions: n})
			}
		}
		subscribed[sub] = assign.NewSubscription(list)
	}
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		spec.Members = append(spec.Members, assign.Member{ID: id, Subscription: subscribed[m.subscription], Owned: m.target})
	}
	return spec
}

// listed implements group.
func (g *shareGroup) listed() kmsg.ListGroupsResponseGroup {
	out := g.listedAs(KindShare, shareProtocol)
	out.GroupState = g.state()
	return out
}

// shareProtocol is the protocol type of share groups in ListGroups.
const shareProtocol = "share"

// state returns Empty or Stable. There is no intermediate state, because members adopt a new target
// with their next heartbeat.
func (g *shareGroup) state() string {
	if g.isEmpty() {
		return "Empty"
	}
	return "Stable"
}

// expires implements group: a share group has no offsets here, and stays until it is deleted.
func (g *shareGroup) expires() bool { return false }

// subscribes implements group.
func (g *shareGroup) subscribes(topic string) bool { return g.subscriptions.names(topic) }

// unusedSince implements group.
func (g *shareGroup) unusedSince(_ string, commitMs int64) (int64, bool) { return commitMs, true }

// checkCommit implements group. Share groups do not accept offset commits.
func (g *shareGroup) checkCommit(*coordinator.Event, *shard, *committer) (commitCheck, protocol.ErrorCode) {
	return nil, protocol.GroupIDNotFound
}

// checkFetch implements group. A fetch succeeds and finds no offsets.
func (g *shareGroup) checkFetch(*string, int32) protocol.ErrorCode { return protocol.None }

// tombstones implements group.
func (g *shareGroup) tombstones() []coordinator.Record {
	var records []coordinator.Record
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		records = append(records, shareTypes.memberTombstones(g.id, id)...)
	}
	records = append(records, tombstone(typeShareStates, g.id))
	return append(records, shareTypes.groupTombstones(g.id)...)
}

// loaded implements group. The log does not say which of the initializing partitions were added.
// So that no record is skipped, all count as added whose topic the group already reads, as in Kafka.
func (g *shareGroup) loaded(ev *coordinator.Event, s *shard) {
	g.added = shareStates{initialized: g.states.initialized}.addedAmong(g.states.initializing)
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		g.awaitHeartbeat(ev, g.members[id], s.cfg.Times(KindShare, g.id).Session, s.shareFence(g))
	}
}

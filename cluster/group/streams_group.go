package group

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/group/streams"
	"kserver/protocol"
)

// streamsGroup is the group of an application of Kafka Streams (KIP-1071). Its members are the threads of the
// application's instances.
type streamsGroup struct {
	modernGroup[*streamsMember]
	// topology is nil only while the first records of the group are read.
	topology *streams.Topology
	// validated is the epoch of the topology if its topics were all right when the group epoch last rose, else -1.
	validated int32
	// settings are those of the group that the target assignment depends on, as of the group epoch.
	settings []streams.Config
	holders  *streams.Holders

	// What follows is not stored. A new coordinator looks again.

	plan          *streams.Plan // of the topology, with the topics as of topicsVersion; nil at first
	topicsVersion int64
	// firstAssignment runs while a group that was empty waits for more members.
	firstAssignment coordinator.Handle
	internal        internalTopics
	// shutdownBy is the member that asked the whole application to end, "" for none.
	shutdownBy string
	endpoints  endpoints
}

// streamsMember is a member of a streams group.
type streamsMember struct {
	modernMember
	streamsMetadata
	target   streams.Assignment
	assigned streams.Assignment // what it may run
	revoking streams.Assignment // what it was asked to give up
}

// streamsMetadata is what a member says of itself, besides what all modern groups know.
type streamsMetadata struct {
	instanceID         *string // the format has it, but there are no static members yet
	rebalanceTimeoutMs int32
	topologyEpoch      int32
	processID          string // of its instance of the application
	endpoint           *streamsEndpoint
	tags               []streams.Config // by key
}

// streamsEndpoint is where an instance answers queries for its state.
type streamsEndpoint struct {
	host string
	port uint16
}

func newStreamsGroup(id string) *streamsGroup {
	g := &streamsGroup{modernGroup: newModernGroup[*streamsMember](id), validated: -1, holders: streams.NewHolders()}
	g.assignmentEpoch = 1 // as in Kafka: members that wait for the first assignment are in this epoch
	return g
}

// state names the state of the group as ListGroups shows it.
func (g *streamsGroup) state() string {
	if len(g.members) > 0 && (g.topology == nil || g.topology.Epoch != g.validated) {
		return "NotReady"
	}
	return g.modernGroup.state()
}

// current is what m has, in the form that steps towards its target are made from.
func (m *streamsMember) current() streams.Current {
	return streams.Current{
		Epoch: m.epoch, PreviousEpoch: m.previousEpoch, State: streams.State(m.state) + streams.Stable,
		Assigned: m.assigned, Revoking: m.revoking,
	}
}

// rebalanceTimeout is how long the member may take to give up tasks.
func (m *streamsMember) rebalanceTimeout() time.Duration {
	return time.Duration(m.rebalanceTimeoutMs) * time.Millisecond
}

// memberOrNew finds a member. Records that survived compaction may come in any order, so each of them can be the first
// that is heard of one.
func (g *streamsGroup) memberOrNew(id string) *streamsMember {
	m := g.members[id]
	if m == nil {
		m = &streamsMember{modernMember: modernMember{id: id}}
		m.topologyEpoch = -1
		g.add(m)
	}
	return m
}

// change lets f change m while holders knows nothing of it.
func (g *streamsGroup) change(m *streamsMember, f func()) {
	g.holders.Remove(m.processID, m.current())
	f()
	g.holders.Add(m.processID, m.current())
}

// drop ends m's membership.
func (g *streamsGroup) drop(m *streamsMember) {
	g.holders.Remove(m.processID, m.current())
	g.remove(m)
	if m.endpoint != nil {
		g.endpoints.changed()
	}
	if len(g.members) == 0 {
		g.shutdownBy = ""
	}
}

// subscribes implements group.
func (g *streamsGroup) subscribes(topic string) bool {
	if g.isEmpty() || g.topology == nil {
		return false
	}
	_, reads := g.topology.Reader(topic)
	return reads
}

// listed implements group.
func (g *streamsGroup) listed() kmsg.ListGroupsResponseGroup {
	out := g.listedAs(KindStreams, "streams")
	out.GroupState = g.state()
	return out
}

// expires implements group.
func (g *streamsGroup) expires() bool { return g.isEmpty() }

// unusedSince implements group.
func (g *streamsGroup) unusedSince(topic string, commitMs int64) (int64, bool) {
	return commitMs, !g.subscribes(topic)
}

// checkCommit implements group. The offsets of a source topic belong to the tasks of the subtopology that reads it.
func (g *streamsGroup) checkCommit(_ *coordinator.Event, s *shard, c *committer) (commitCheck, protocol.ErrorCode) {
	return g.admit(c, func(m *streamsMember, id [16]byte, partition int32) (int32, bool) {
		topic, ok := s.cfg.Topics.TopicByID(id)
		if !ok || g.topology == nil {
			return 0, false
		}
		reader, ok := g.topology.Reader(topic.Name)
		if !ok {
			return 0, false
		}
		task := streams.TaskID{Subtopology: reader.ID, Partition: partition}
		for _, tasks := range []streams.Tasks{m.assigned.Active, m.revoking.Active} {
			if t, ok := tasks.Find(task); ok {
				return t.Epoch, true
			}
		}
		return 0, false
	})
}

// tombstones implements group.
func (g *streamsGroup) tombstones() []coordinator.Record {
	var records []coordinator.Record
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		records = append(records, streamsTypes.memberTombstones(g.id, id)...)
	}
	records = append(records, streamsTypes.groupTombstones(g.id)...)
	return append(records, tombstone(typeStreamsTopology, g.id))
}

// loaded implements group: every member has a whole session to be heard of, and those that are to give up tasks their
// whole rebalance timeout.
func (g *streamsGroup) loaded(ev *coordinator.Event, s *shard) {
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		g.awaitHeartbeat(ev, m, s.cfg.Times(KindStreams, g.id).Session, s.streamsFence(g))
		g.awaitRevocation(ev, m, m.rebalanceTimeout(), s.streamsFence(g))
	}
}

// unloaded implements group.
func (g *streamsGroup) unloaded(ev *coordinator.Event, s *shard, code protocol.ErrorCode) {
	stopTimer(&g.firstAssignment)
	g.modernGroup.unloaded(ev, s, code)
}

// standbyKey names the setting as Kafka stores it with the group.
const standbyKey = "num.standby.replicas"

func standbySettings(n int) []streams.Config {
	return []streams.Config{{Key: standbyKey, Value: strconv.Itoa(n)}}
}

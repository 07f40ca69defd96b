package group

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/streams"
	"kserver/protocol"
)

// streamsGroup is the group of a Kafka Streams application (KIP-1071). Its members are the stream
// threads of the application's instances.
type streamsGroup struct {
	modernGroup[*streamsMember]
	// topology is nil only while the group's first records are replayed.
	topology *streams.Topology
	// validated is the topology epoch if the topology's topics were ready at the last group epoch
	// bump, or else -1.
	validated int32
	// settings holds the group configs that affect the target assignment, as of the group epoch.
	settings []streams.Config
	holders  *streams.Holders
	// static holds the static members by instance id.
	static map[string]*streamsMember

	// The following fields are not persisted. A new coordinator rebuilds them.

	plan          *streams.Plan // the topology resolved at topicsVersion; nil at first
	topicsVersion int64
	// firstAssignment is the timer of the initial rebalance delay, during which a group that was
	// empty waits for more members.
	firstAssignment coordinator.Handle
	internal        internalTopics
	// shutdownBy is the member that requested a shutdown of the application, or "".
	shutdownBy string
	endpoints  endpoints
}

// streamsMember is a member of a streams group.
type streamsMember struct {
	modernMember
	streamsMetadata
	taskOffsets
	target   streams.Assignment
	assigned streams.Assignment // tasks it may run
	revoking streams.Assignment // tasks pending revocation
}

// streamsMetadata is the member metadata that is specific to streams groups.
type streamsMetadata struct {
	instanceID         *string // nil for a dynamic member
	rebalanceTimeoutMs int32
	topologyEpoch      int32
	processID          string // identifies the application instance
	endpoint           *streamsEndpoint
	tags               []streams.Config // sorted by key
}

// streamsEndpoint is the address at which an instance serves interactive queries.
type streamsEndpoint struct {
	host string
	port uint16
}

func newStreamsGroup(id string) *streamsGroup {
	g := &streamsGroup{
		modernGroup: newModernGroup[*streamsMember](id), validated: -1, holders: streams.NewHolders(), static: make(map[string]*streamsMember),
	}
	g.assignmentEpoch = 1 // as in Kafka: members that wait for the first assignment are in this epoch
	return g
}

// state returns the group state as ListGroups shows it.
func (g *streamsGroup) state() string {
	if len(g.members) > 0 && !g.ready() {
		return "NotReady"
	}
	return g.modernGroup.state()
}

// ready reports whether the topology's topics were ready at the last group epoch bump. Until then, no member gets a task.
func (g *streamsGroup) ready() bool { return g.topology != nil && g.topology.Epoch == g.validated }

// current returns m's epochs, state and tasks as a streams.Current, for reconciliation.
func (m *streamsMember) current() streams.Current {
	return streams.Current{
		Epoch: m.epoch, PreviousEpoch: m.previousEpoch, State: streams.State(m.state) + streams.Stable,
		Assigned: m.assigned, Revoking: m.revoking,
	}
}

// rebalanceTimeout returns how long the member may take to revoke tasks.
func (m *streamsMember) rebalanceTimeout() time.Duration {
	return time.Duration(m.rebalanceTimeoutMs) * time.Millisecond
}

// memberOrNew returns the member, and creates it if needed. After compaction, a member's records
// may be in any order, so any of them can be the first.
func (g *streamsGroup) memberOrNew(id string) *streamsMember {
	m := g.members[id]
	if m == nil {
		m = &streamsMember{modernMember: modernMember{id: id}}
		m.topologyEpoch = -1
		g.add(m)
	}
	return m
}

// change calls f, which may change m's tasks or process id, and keeps holders consistent.
func (g *streamsGroup) change(m *streamsMember, f func()) {
	g.holders.Remove(m.processID, m.current())
	f()
	g.holders.Add(m.processID, m.current())
}

// drop removes m from the group.
func (g *streamsGroup) drop(m *streamsMember) {
	g.holders.Remove(m.processID, m.current())
	g.dropInstance(m)
	g.remove(m)
	if m.endpoint != nil {
		g.endpoints.changed()
	}
	if len(g.members) == 0 {
		g.shutdownBy = ""
	}
}

// dropInstance removes m from the static members. After compaction, the member that replaced m
// may have been replayed first; it keeps the instance id.
func (g *streamsGroup) dropInstance(m *streamsMember) {
	if m.instanceID != nil && g.static[*m.instanceID] == m {
		delete(g.static, *m.instanceID)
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
	return g.validateCommit(c, func(m *streamsMember, id [16]byte, partition int32) (int32, bool) {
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

// loaded implements group. Every member gets a full session timeout, and members that are revoking
// tasks get a full rebalance timeout.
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

// assignmentSettings returns the settings whose change bumps the group epoch, under the keys that
// Kafka uses in the group's record.
func assignmentSettings(s configs.StreamsSettings) []streams.Config {
	settings := []streams.Config{{Key: "num.standby.replicas", Value: strconv.Itoa(s.Standbys)}}
	if len(s.RackAwareTags) > 0 {
		settings = append(settings, streams.Config{Key: "rack.aware.assignment.tags", Value: strings.Join(s.RackAwareTags, ",")})
	}
	return settings
}

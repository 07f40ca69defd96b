package group

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
	"kserver/protocol/flexible"
)

// shard holds the groups and offsets of one partition of __consumer_offsets.
// The runtime calls it with the partition locked; it implements
// coordinator.State.
type shard struct {
	partition int32
	cfg       *Config
	metrics   *Metrics
	log       *slog.Logger

	groups   map[string]group
	offsets  map[string]topicOffsets // by group
	commitMs map[string]int64        // the time of each group's last commit
	pending  pendingOffsets
	// unstarted holds the first new partition, by group and topic, until the group's offsets there are stored; see offset_start.go.
	unstarted map[string]map[string]int32
	// recalls holds, by group, the sorted mirrors that it may keep only if their link admits it again; see link_recall.go.
	recalls map[string][]string
	// reviewKept is Coordinator.reviewKept.
	reviewKept func(*keptOffsets)
	// resume runs a function as an event of this shard, unless that has been unloaded. No shard may be locked.
	resume func(func(*coordinator.Event))
	// verifications holds the producers with in-flight requests to their transaction coordinator, by
	// producer id.
	verifications map[int64]*pendingVerification

	offsetCount int64 // committed offsets held
	bytes       int64 // see memory.go
	loaded      bool  // between Loaded and Unloaded
}

func newShard(partition int32, cfg *Config, metrics *Metrics) *shard {
	return &shard{
		partition: partition,
		cfg:       cfg,
		metrics:   metrics,
		log:       cfg.Logger.With("partition", partition),
		groups:    make(map[string]group),
		offsets:   make(map[string]topicOffsets),
		commitMs:  make(map[string]int64),
		pending:   newPendingOffsets(),
		unstarted: make(map[string]map[string]int32),
		recalls:   make(map[string][]string),
	}
}

// Check implements coordinator.State. Group records are decoded while they are applied, so Check
// applies them to a scratch shard.
func (s *shard) Check(r coordinator.Record) error {
	if kind, _ := keyType(r.Key); kind == keyOffsetCommit {
		_, _, err := readOffset(r.Key, r.Value)
		return err
	}
	scratch := shard{cfg: s.cfg, metrics: s.metrics, groups: make(map[string]group)}
	return scratch.apply(coordinator.ReplayedRecord{Key: r.Key, Value: r.Value})
}

// Replay implements coordinator.State. During a load it skips undecodable records, so that one
// corrupt record does not make all groups of the partition unavailable.
func (s *shard) Replay(r coordinator.ReplayedRecord) error {
	err := s.apply(r)
	if err != nil && !s.loaded {
		s.skipDamaged(r, err)
		return nil
	}
	return err
}

// skipDamaged logs and skips an undecodable record. The state stays unchanged, so members with a newer
// epoch are fenced and rejoin. A classic group's record describes the whole group, so that group
// becomes Empty. It keeps its offsets, and the next expiry check writes a record that supersedes the
// corrupt record.
func (s *shard) skipDamaged(r coordinator.ReplayedRecord, err error) {
	key := flexible.NewReader(r.Key)
	kind, id := key.Int16(), key.ClassicString()
	s.metrics.SkippedRecords.Add(1)
	s.log.Error("skipping a record of "+TopicName+" that does not decode", "offset", r.Offset, "type", kind, "group", id, "err", err)
	if key.Err() == nil && kind == keyGroupMetadata {
		g := newClassicGroup(id, s.cfg.Majority.Latest(s.cfg.Clock.Now()).UnixMilli())
		g.protocolType = consumerProtocol // so that the retention of its offsets counts from now
		g.stored, g.unstored = true, true
		s.setGroup(id, g)
	}
}

// apply decodes a record and applies it to the state. It skips unknown record types.
func (s *shard) apply(r coordinator.ReplayedRecord) error {
	kind, err := keyType(r.Key)
	if err != nil {
		return err
	}
	switch kind {
	case keyOffsetCommitV0, keyOffsetCommit:
		return s.replayOffset(r)
	case keyGroupMetadata:
		return s.replayGroup(r)
	case consumerTypes.group, consumerTypes.member, consumerTypes.target, consumerTypes.targetMember, consumerTypes.current,
		typeConsumerTopics, typeConsumerPattern:
		return s.replayConsumer(r.Key, r.Value)
	case shareTypes.group, shareTypes.member, shareTypes.target, shareTypes.targetMember, shareTypes.current, typeShareStates:
		return s.replayShare(kind, r.Key, r.Value)
	case streamsTypes.group, streamsTypes.member, streamsTypes.target, streamsTypes.targetMember, streamsTypes.current, typeStreamsTopology:
		return s.replayStreams(kind, r.Key, r.Value)
	default:
		s.metrics.SkippedRecords.Add(1)
		return nil
	}
}

// replayGroup replaces a classic group with the contents of its record. The group is Stable, or
// Empty if it has no members. Other software may have written the record, so inconsistencies are
// tolerated: of two members with the same id the first is kept, and if the leader is not a member,
// the first member becomes the leader.
func (s *shard) replayGroup(r coordinator.ReplayedRecord) error {
	var key kmsg.GroupMetadataKey
	if err := key.ReadFrom(r.Key); err != nil {
		return fmt.Errorf("group key: %w", err)
	}
	if r.Value == nil {
		if s.classic(key.Group) != nil { // a group of another type may have taken over the id
			s.removeGroup(key.Group)
		}
		return nil
	}
	var value kmsg.GroupMetadataValue
	if err := readValue(groupMetadataSchema, &value, r.Value); err != nil {
		return err
	}
	g := newClassicGroup(key.Group, value.CurrentStateTimestamp)
	g.stored = true
	g.generation = value.Generation
	g.protocol = deref(value.Protocol)
	g.leader = deref(value.Leader)
	for i := range value.Members {
		if m := loadMember(&value, &value.Members[i]); !g.has(m) {
			g.add(m)
		}
	}
	if g.members[g.leader] == nil && len(g.order) > 0 {
		g.leader = g.order[0].id
	}
	g.protocolType = value.ProtocolType
	if len(g.members) > 0 {
		g.state, g.leaderless = stateStable, value.Leader == nil
	}
	g.readSubscriptions()
	s.setGroup(key.Group, g)
	return nil
}

// has reports whether the group has a member with m's member id or instance id.
func (g *classicGroup) has(m *member) bool {
	if m.instanceID != nil {
		if _, ok := g.static[*m.instanceID]; ok {
			return true
		}
	}
	return g.members[m.id] != nil
}

// loadMember builds a member from a group record. The record stores only the selected protocol, so
// the member supports no other. The member does not alias the record's bytes, which are valid only
// during the replay.
func loadMember(value *kmsg.GroupMetadataValue, v *kmsg.GroupMetadataValueMember) *member {
	m := &member{
		id:                 v.MemberID,
		instanceID:         v.InstanceID,
		clientID:           v.ClientID,
		clientHost:         v.ClientHost,
		rebalanceTimeoutMs: v.RebalanceTimeoutMillis,
		sessionTimeoutMs:   v.SessionTimeoutMillis,
		protocolType:       value.ProtocolType,
		protocols:          []memberProtocol{{name: deref(value.Protocol), metadata: bytes.Clone(v.Subscription)}},
		assignment:         bytes.Clone(v.Assignment),
	}
	if m.rebalanceTimeoutMs == -1 {
		m.rebalanceTimeoutMs = m.sessionTimeoutMs
	}
	return m
}

// Loaded implements coordinator.State.
func (s *shard) Loaded(ev *coordinator.Event) {
	s.loaded = true
	s.metrics.Offsets.Add(s.offsetCount)
	s.metrics.Bytes.Add(s.bytes)
	for _, id := range slices.AppendSeq(slices.Collect(maps.Keys(s.offsets)), maps.Keys(s.pending.groups)) {
		if s.groups[id] == nil && s.hasOffsets(id) { // a classic group took over the id, and has not been stored yet
			s.newClassic(ev, id)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(s.groups)) {
		s.startAfterLoad(ev, id)
		s.groups[id].loaded(ev, s)
	}
	s.scheduleExpiry(ev)
	if len(s.groups) > 0 {
		s.log.Info("groups loaded", "groups", len(s.groups))
	}
}

// Unloaded implements coordinator.State. It fails parked requests, so that their members find the
// new coordinator.
func (s *shard) Unloaded(ev *coordinator.Event, code protocol.ErrorCode) {
	s.loaded = false
	s.metrics.Offsets.Add(-s.offsetCount)
	s.metrics.Bytes.Add(-s.bytes)
	for _, id := range slices.Sorted(maps.Keys(s.groups)) {
		s.groups[id].unloaded(ev, s, code)
	}
}

// classic returns the classic group with the given id, or nil.
func (s *shard) classic(id string) *classicGroup {
	g, _ := s.groups[id].(*classicGroup)
	return g
}

// newClassic creates an Empty classic group in memory, without writing a record.
func (s *shard) newClassic(ev *coordinator.Event, id string) *classicGroup {
	g := newClassicGroup(cloneString(id), ev.NowMs())
	s.setGroup(g.id, g)
	return g
}

// dropIfUnused removes a group that has no members, pending member ids, offsets or record in the log.
func (s *shard) dropIfUnused(g *classicGroup) {
	if g.state == stateEmpty && !g.stored && len(g.pending) == 0 &&
		!s.hasOffsets(g.id) && s.groups[g.id] == g {
		g.state = stateDead
		s.removeGroup(g.id)
	}
}

// isCurrent reports whether g is still in the shard. A timer may outlive its group.
func (s *shard) isCurrent(g *classicGroup) bool { return s.groups[g.id] == g }

func stopTimer(h *coordinator.Handle) {
	if *h != nil {
		(*h).Stop()
		*h = nil
	}
}

// cloneString copies a string, which may alias the request buffer.
func cloneString(s string) string { return strings.Clone(s) }

func cloneStringPtr(s *string) *string {
	if s == nil {
		return nil
	}
	c := strings.Clone(*s)
	return &c
}

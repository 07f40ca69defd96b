package group

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"kserver/cluster/coordinator"
	"kserver/internal/clock"
	"kserver/internal/planted"
	"kserver/protocol"
)

// A cluster link copies the offsets of groups. It replaces only what it has written itself, or what is older than the mirror:
// once a group reads a partition here, the offset is the group's own.

// copiedEpoch marks the record of a copied offset, in place of a leader epoch. Clients get -1.
const copiedEpoch = -2

// maxAhead is how far the agreed times of two nodes can differ. A copy from further in the future was read under a wrong clock.
const maxAhead = 2 * clock.MaxSkew

// Mirroring describes a topic that a link copies or has copied. It is zero for other topics.
type Mirroring struct {
	// SinceMs and UntilMs bound the time of copying, in Unix milliseconds. UntilMs is math.MaxInt64 while it lasts.
	SinceMs, UntilMs int64
	// Cuts has an entry for each partition, once it is known where copying has ended.
	Cuts []Cut
}

// Cut bounds the copied offsets of a partition. Both ends are inclusive.
type Cut struct{ Start, End int64 }

// Copy holds the offsets of a group at the source.
type Copy struct {
	Group   string         `json:"group"`
	Offsets []CopiedOffset `json:"offsets"`
	// ReadMs is when they were read, by clock.Majority.Agreed. A copy never replaces a later one.
	ReadMs       int64 `json:"read_ms"`
	ValidateOnly bool  `json:"validate_only,omitempty"`
	// IfAbsent keeps all offsets that the group has here.
	IfAbsent bool `json:"if_absent,omitempty"`
}

// CopiedOffset is the offset of a group in one partition.
type CopiedOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  []byte `json:"metadata,omitempty"`
}

// Copied is the result of a Copy.
type Copied struct {
	Code protocol.ErrorCode `json:"code,omitempty"`
	// Own means that the group keeps a different offset of its own. Behind and Ahead mean that such an offset is
	// lower or higher than the source's, and that no member reads the topic here.
	Own    bool `json:"own,omitempty"`
	Behind bool `json:"behind,omitempty"`
	Ahead  bool `json:"ahead,omitempty"`
}

// CopyOffsets stores the offsets in topics that are being mirrored. done is called once, when they are committed.
func (c *Coordinator) CopyOffsets(from *Copy, done func(Copied)) {
	c.do(c.PartitionFor(from.Group), func(ev *coordinator.Event, s *shard) {
		result := s.copyOffsets(ev, from)
		ev.Answer(func(code protocol.ErrorCode) {
			if code != protocol.None {
				result.Code = code
			}
			done(result)
		})
	}, func(code protocol.ErrorCode) { done(Copied{Code: code}) })
}

func (s *shard) copyOffsets(ev *coordinator.Event, from *Copy) (result Copied) {
	g := s.groups[from.Group]
	if _, share := g.(*shareGroup); share {
		return Copied{Code: protocol.InconsistentGroupProtocol}
	}
	nowMs := s.cfg.Majority.Agreed(ev.Now()).UnixMilli()
	latestMs := nowMs + maxAhead.Milliseconds()
	if from.ReadMs > latestMs { // it may be older than any stored copy
		return Copied{Code: protocol.UnstableOffsetCommit}
	}
	changed := map[offsetKey]*committedOffset{}
	var topic TopicInfo
	var mirroring Mirroring
	var assigned bool
	for _, o := range from.Offsets {
		if o.Topic != topic.Name {
			topic, _ = s.cfg.Topics.TopicByName(o.Topic)
			mirroring, assigned = s.cfg.Mirroring(o.Topic), s.reads(g, topic)
		}
		old := s.offsets[from.Group].get(o.Topic, o.Partition)
		if old != nil && old.predates(topic, mirroring) {
			old = nil
		}
		if old != nil && from.IfAbsent {
			continue
		}
		key := offsetKey{o.Topic, o.Partition}
		if old != nil && old.copied && (old.absentMs > 0 || old.commitMs > latestMs) {
			shown := *old
			if shown.absentMs = 0; shown.commitMs > latestMs {
				shown.commitMs = nowMs // all that is known of its time is that it has passed, so only a later read may replace it
			}
			old, changed[key] = &shown, &shown
		}
		read := assigned || s.pending.hasOffset(from.Group, o.Topic, o.Partition)
		switch {
		case mirroring.UntilMs != math.MaxInt64:
			result.Code = protocol.UnknownTopicOrPartition
		case old != nil && old.offset == o.Offset && (!old.copied || old.metadata == string(o.Metadata)):
		case (read || old != nil && !old.copied) && !planted.Is(planted.MirrorOverwritesGroups):
			result.Own, result.Behind = true, result.Behind || !read && old.offset < o.Offset
			result.Ahead = result.Ahead || (!read && old.offset > o.Offset)
		case old != nil && old.copied && old.commitMs > from.ReadMs:
			result.Code = protocol.UnstableOffsetCommit
		case old == nil && s.metrics.Bytes.Load() >= s.cfg.MaxBytes/2: // the source's groups must not crowd out local ones
			result.Code = protocol.PolicyViolation
		default:
			changed[key] = &committedOffset{
				offset: o.Offset, copied: true, metadata: string(o.Metadata),
				commitMs: from.ReadMs, expireMs: noTimestamp, topicID: topic.ID,
			}
		}
	}
	if !from.ValidateOnly {
		if err := s.storeCopies(ev, from.Group, changed); err != nil {
			result.Code = coordinator.AppendError(err)
		}
	}
	return result
}

// storeCopies writes copies of a group. It leaves out the partitions with an offset in an open transaction, because
// the later record would win over that offset.
func (s *shard) storeCopies(ev *coordinator.Event, id string, copies map[offsetKey]*committedOffset) error {
	if len(copies) == 0 {
		return nil
	}
	var records []coordinator.Record
	for _, k := range slices.SortedFunc(maps.Keys(copies), compareOffsetKeys) {
		if !s.pending.hasOffset(id, k.topic, k.partition) {
			records = append(records, offsetRecord(id, k.topic, k.partition, copies[k]))
		}
	}
	return ev.WriteInParts(records)
}

// Reading names a group and a topic in which it has offsets.
type Reading struct {
	Group string `json:"group"`
	Topic string `json:"topic"`
}

// Copies lists the groups of one partition of the offsets topic that have a copied offset in one of the sorted topics.
// done is called once.
func (c *Coordinator) Copies(partition int32, topics []string, done func([]Reading, protocol.ErrorCode)) {
	c.do(partition, func(_ *coordinator.Event, s *shard) {
		var found []Reading
		copied := func(o *committedOffset) bool { return o.copied }
		for id, offsets := range s.offsets {
			for topic, partitions := range offsets {
				_, asked := slices.BinarySearch(topics, topic)
				if asked && slices.ContainsFunc(slices.Collect(maps.Values(partitions)), copied) {
					found = append(found, Reading{id, topic})
				}
			}
		}
		slices.SortFunc(found, func(a, b Reading) int { return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic)) })
		done(found, protocol.None)
	}, func(code protocol.ErrorCode) { done(nil, code) })
}

// Presence is what this cluster has of a group.
type Presence struct {
	Code protocol.ErrorCode
	// Own has the topics in which it has committed an offset here or that its members read, and Copied the others with an offset
	// from a link.
	Copied, Own []string
}

// Presence describes a group for a link. done is called once.
func (c *Coordinator) Presence(id string, done func(Presence)) {
	c.do(c.PartitionFor(id), func(_ *coordinator.Event, s *shard) {
		g := s.groups[id]
		classic, _ := g.(*classicGroup)
		known := classic == nil || classic.subscribedKnown
		var found Presence
		for name, partitions := range s.offsets[id] {
			topic, _ := s.cfg.Topics.TopicByName(name)
			mirroring, copied, own := s.cfg.Mirroring(name), false, known && s.reads(g, topic)
			for _, o := range partitions {
				if !o.predates(topic, mirroring) {
					copied, own = copied || o.copied, own || !o.copied
				}
			}
			if own {
				found.Own = append(found.Own, name)
			} else if copied {
				found.Copied = append(found.Copied, name)
			}
		}
		done(found)
	}, func(code protocol.ErrorCode) { done(Presence{Code: code}) })
}

// predates reports whether an offset is from before its topic was a mirror.
func (o *committedOffset) predates(topic TopicInfo, m Mirroring) bool {
	return o.isOfOther(topic.ID) || (!o.copied && o.commitMs < m.SinceMs)
}

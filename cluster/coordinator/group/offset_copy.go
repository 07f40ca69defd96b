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
// once a group reads a partition here, the offset is the group's own, until the group goes back (offset_return.go).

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
	// Share means that they are the start offsets of a share group.
	Share bool `json:"share,omitempty"`
	// Forwards, if not nil, reports whether a mirror forwards. Any goroutine may call it.
	Forwards func(topic string) bool `json:"-"`
}

// CopiedOffset is the offset of a group in one partition.
type CopiedOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  []byte `json:"metadata,omitempty"`
	// Share is for a share group.
	Share ShareReport `json:"share,omitzero"`
}

// Copied is the result of a Copy.
type Copied struct {
	Code protocol.ErrorCode `json:"code,omitempty"`
	// Own means that the group keeps a different offset of its own. Behind and Ahead mean that such an offset is
	// lower or higher than the source's, and that no member reads the topic here.
	Own    bool `json:"own,omitempty"`
	Behind bool `json:"behind,omitempty"`
	Ahead  bool `json:"ahead,omitempty"`
	// Returned means that the group has committed at the source after it had moved. ReturnOffsets will let the link replace its offsets.
	Returned bool `json:"returned,omitempty"`
	// Repeats means that a share group has finished records after a start offset.
	Repeats bool `json:"repeats,omitempty"`
	// Outdated has the topics in which a member here would not have begun where the group has stopped at the source.
	Outdated []string `json:"-"`
}

func (c *Copied) noteOutdated(topic string) {
	if n := len(c.Outdated); n == 0 || c.Outdated[n-1] != topic {
		c.Outdated = append(c.Outdated, topic)
	}
}

// noteOwn describes an offset that a copy must not replace. own is nil if the members have yet to commit one.
func (c *Copied) noteOwn(theirs CopiedOffset, own *committedOffset, read, forwards bool) {
	compared := forwards && own != nil && own.source != nil
	if compared && !read && own.isNews(theirs.Offset) {
		c.Returned = true
		c.noteOutdated(theirs.Topic)
	}
	if compared && own.source.moved { // the source's offset is only an older copy of this one
		return
	}
	c.Own = true
	c.Behind = c.Behind || (!read && own.offset < theirs.Offset)
	c.Ahead = c.Ahead || (!read && own.offset > theirs.Offset)
}

// CopyOffsets stores the offsets in topics that are being mirrored. done is called once, when they are committed.
func (c *Coordinator) CopyOffsets(from *Copy, done func(Copied)) {
	if from.Share {
		c.copyShareStarts(from, done)
		return
	}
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
	if _, share := s.groups[from.Group].(*shareGroup); share {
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
	var assigned, forwards bool
	for _, o := range from.Offsets {
		if o.Topic != topic.Name {
			topic, _ = s.cfg.Topics.TopicByName(o.Topic)
			mirroring, assigned = s.cfg.Mirroring(o.Topic), s.keepsReading(from.Group, topic)
			forwards = from.Forwards != nil && from.Forwards(o.Topic)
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
		own, same := read || (old != nil && !old.copied), old != nil && old.offset == o.Offset
		if !own && !same {
			result.noteOutdated(o.Topic)
		}
		switch {
		case mirroring.UntilMs != math.MaxInt64:
			result.Code = protocol.UnknownTopicOrPartition
		case same && (own || (old.metadata == string(o.Metadata) && (old.source != nil) == forwards)):
		case own && !planted.Is(planted.MirrorOverwritesGroups):
			result.noteOwn(o, old, read, forwards)
		case old != nil && old.copied && old.commitMs > from.ReadMs:
			result.Code = protocol.UnstableOffsetCommit
		case old == nil && !s.hasRoomForCopies():
			result.Code = protocol.PolicyViolation
		default:
			changed[key] = &committedOffset{
				offset: o.Offset, copied: true, metadata: string(o.Metadata),
				commitMs: from.ReadMs, expireMs: noTimestamp, topicID: topic.ID,
			}
			if forwards {
				changed[key].source = sameAtSource(o.Offset)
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

// hasRoomForCopies keeps the source's groups from crowding out local ones.
func (s *shard) hasRoomForCopies() bool { return s.metrics.Bytes.Load() < s.cfg.MaxBytes/2 }

// storeCopies writes offsets of a group for a link. It leaves out the partitions with an offset in an open transaction,
// because the later record would win over that offset.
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
	c.readings(partition, topics, func(_ group, o *committedOffset) bool { return o.copied }, done)
}

// readings lists the groups that have a wanted offset in one of the sorted topics.
func (c *Coordinator) readings(partition int32, topics []string, wanted func(group, *committedOffset) bool,
	done func([]Reading, protocol.ErrorCode),
) {
	c.do(partition, func(_ *coordinator.Event, s *shard) {
		var found []Reading
		for id, offsets := range s.offsets {
			for topic, partitions := range offsets {
				if _, asked := slices.BinarySearch(topics, topic); !asked {
					continue
				}
				for _, o := range partitions {
					if wanted(s.groups[id], o) {
						found = append(found, Reading{id, topic})
						break
					}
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
	// Read has the topics that its members read and may keep. Own has those and the ones in which it has committed an offset here, and
	// Copied the others with an offset from a link. Each list is sorted.
	Read, Own, Copied []string
}

// Presence describes a group for a link. Of the topics in which the group has no offset, it covers only the named ones.
// done is called once.
func (c *Coordinator) Presence(id string, topics []string, done func(Presence)) {
	c.do(c.PartitionFor(id), func(_ *coordinator.Event, s *shard) {
		done(s.presence(id, topics))
	}, func(code protocol.ErrorCode) { done(Presence{Code: code}) })
}

func (s *shard) presence(id string, topics []string) (found Presence) {
	g := s.groups[id]
	if share, ok := g.(*shareGroup); ok {
		return s.sharePresence(share)
	}
	names := slices.AppendSeq(slices.Clone(topics), maps.Keys(s.offsets[id]))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		topic, _ := s.cfg.Topics.TopicByName(name)
		mirroring, copied, own := s.cfg.Mirroring(name), false, s.membersRead(g, topic)
		if own && !s.isRecalled(id, name) {
			found.Read = append(found.Read, name)
		}
		for _, o := range s.offsets[id][name] {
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
	return found
}

// predates reports whether an offset is from before its topic was a mirror.
func (o *committedOffset) predates(topic TopicInfo, m Mirroring) bool {
	return o.isOfOther(topic.ID) || (!o.copied && o.commitMs < m.SinceMs)
}

package group

import (
	"maps"
	"math"
	"slices"

	"kserver/cluster/coordinator"
	"kserver/internal/planted"
	"kserver/protocol"
)

// While a mirror forwards, a group may commit on either cluster, and its link copies the offsets in both directions.
// Neither the higher nor the later offset is always right: an operator may reset one, and the source does not say when it got its own.
// So each offset stores what the link has last seen and offered at the source. If the source has anything else, somebody has
// committed there.
//
//	          a commit here
//	copy ────────────────────────> the group's own: the link offers it to the source
//	  ^                                 │
//	  └─────────────────────────────────┘
//	   a commit or a member at the source
//
// Each doubt is resolved towards the lower offset, so a group repeats records instead of skipping them.

// sourceOffset is what a link knows about the source's offset in a partition of a mirror that forwards. It never changes, and
// a commit inherits it from the offset that it replaces.
type sourceOffset struct {
	// seen is the source's offset at the last look, or -1. offered was stored before the link sent it, so it may have arrived since.
	seen, offered int64
	// moved means that the group has committed here while the mirror forwarded. An older offset may be a trial's, which has read
	// records that the source's group has not.
	moved bool
}

// sameAtSource is the sourceOffset of a copy.
func sameAtSource(offset int64) *sourceOffset { return &sourceOffset{offset, offset, true} }

// isNews reports whether somebody else than the link has committed the source's offset.
func (o *committedOffset) isNews(theirs int64) bool {
	k := o.source
	if k == nil || theirs < 0 || planted.Is(planted.MirrorIgnoresReturn) {
		return false
	}
	unstoredOffer := o.transactional && k.seen < theirs && theirs <= o.offset // see returnTopic
	return theirs != k.seen && theirs != k.offered && !unstoredOffer
}

// MovedGroups lists the groups of one partition of the offsets topic that have committed here in one of the sorted mirrors.
// done is called once.
func (c *Coordinator) MovedGroups(partition int32, topics []string, done func([]Reading, protocol.ErrorCode)) {
	c.readings(partition, topics, func(_ group, o *committedOffset) bool { return !o.copied }, done)
}

// BusyGroups is MovedGroups for those that have members, or an offset that the source is not known to have.
func (c *Coordinator) BusyGroups(partition int32, topics []string, done func([]Reading, protocol.ErrorCode)) {
	c.readings(partition, topics, func(g group, o *committedOffset) bool {
		unsent := o.source == nil || (o.source.moved && o.source.seen != o.offset)
		return !o.copied && (unsent || (g != nil && !g.isEmpty()))
	}, done)
}

// Return holds what the source has of a group that has committed here.
type Return struct {
	Group string
	// Topics are the sorted mirrors that forward, and Offsets the source's offsets in them.
	Topics  []string
	Offsets []CopiedOffset
	// SinceMs is a time since which all of them have forwarded.
	SinceMs int64
	// Active has the topics that members of the group are known to read at the source.
	Active []string
}

// Offer is the result of a Return.
type Offer struct {
	Code protocol.ErrorCode
	// Offsets are to be committed at the source, and are sorted.
	Offsets []CopiedOffset
	// Moved means that the group has an offset that the source follows. News has the topics in which it has committed at the source.
	Moved bool
	News  []string
}

// ReturnOffsets compares the offsets of a group on both clusters. done is called once, when the offer is committed here.
// The caller must read the source again before each call, and must have stopped waiting for its last commit there.
func (c *Coordinator) ReturnOffsets(from *Return, done func(Offer)) {
	c.do(c.PartitionFor(from.Group), func(ev *coordinator.Event, s *shard) {
		r := &returning{Return: from, theirs: map[offsetKey]CopiedOffset{}, changed: map[offsetKey]*committedOffset{}}
		for _, o := range from.Offsets {
			r.theirs[offsetKey{o.Topic, o.Partition}] = o
		}
		for _, name := range slices.Sorted(maps.Keys(s.offsets[from.Group])) {
			s.returnTopic(ev, r, name)
		}
		if err := s.storeCopies(ev, from.Group, r.changed); err != nil {
			done(Offer{Code: coordinator.AppendError(err)})
			return
		}
		ev.Answer(func(code protocol.ErrorCode) {
			r.offer.Code = code
			done(r.offer)
		})
	}, func(code protocol.ErrorCode) { done(Offer{Code: code}) })
}

// returning is a call of ReturnOffsets.
type returning struct {
	*Return
	theirs  map[offsetKey]CopiedOffset
	changed map[offsetKey]*committedOffset
	offer   Offer
}

// atSource returns the offset -1 if the source has none. Kafka lets those of an empty group expire, however often they are committed.
func (r *returning) atSource(key offsetKey) CopiedOffset {
	if o, found := r.theirs[key]; found {
		return o
	}
	return CopiedOffset{Offset: -1}
}

// returnTopic decides about the offsets that a group has committed here in one topic.
func (s *shard) returnTopic(ev *coordinator.Event, r *returning, name string) {
	topic, _ := s.cfg.Topics.TopicByName(name)
	mirroring := s.cfg.Mirroring(name)
	if _, forwards := slices.BinarySearch(r.Topics, name); !forwards || mirroring.UntilMs != math.MaxInt64 {
		return // an offset past the cut would skip the source's records
	}
	own, read := s.ownOffsets(r.Group, topic, mirroring), s.keepsReading(r.Group, topic)
	active, moved := slices.Contains(r.Active, name), false // members prove no move: they may be those of a trial that has just stopped
	for _, o := range own {
		moved = moved || o.commitMs >= r.SinceMs || (o.source != nil && o.source.moved)
	}
	for _, p := range slices.Sorted(maps.Keys(own)) {
		key, o := offsetKey{name, p}, own[p]
		theirs, next := r.atSource(key), *o
		news, pending := o.isNews(theirs.Offset), s.pending.hasOffset(r.Group, name, p)
		if news && !slices.Contains(r.offer.News, name) {
			r.offer.News = append(r.offer.News, name)
		}
		switch {
		case (news && theirs.Offset > o.offset) || (!read && (news || active)):
			next.becomeCopy(theirs, s.cfg.Majority.Agreed(ev.Now()).UnixMilli())
		case moved && o.offset >= 0:
			r.offer.Moved, next.source = true, &sourceOffset{seen: theirs.Offset, offered: o.offset, moved: true}
			if theirs.Offset != o.offset {
				r.offer.Offsets = append(r.offer.Offsets, CopiedOffset{Topic: name, Partition: p, Offset: o.offset, Metadata: []byte(o.metadata)})
			}
		default:
			next.source = &sourceOffset{seen: theirs.Offset, offered: theirs.Offset}
		}
		switch {
		case pending && !next.copied: // a record would win over the open transaction, and a busy application always has one
			o.source = next.source
		case next.copied || o.source == nil || *o.source != *next.source:
			next.expireMs, r.changed[key] = noTimestamp, &next // a record with an expiry time has no tagged fields
		}
	}
}

// becomeCopy lets the link replace an offset again. It does not rise to the source's at once, because the mirrors may lack the
// records that the group has read or written there.
func (o *committedOffset) becomeCopy(theirs CopiedOffset, nowMs int64) {
	o.copied, o.leaderEpoch, o.commitMs = true, -1, nowMs
	if theirs.Offset >= 0 && theirs.Offset < o.offset {
		o.offset, o.metadata = theirs.Offset, string(theirs.Metadata)
	}
	o.source = sameAtSource(o.offset)
}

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
//	       a commit here                  the link offers each new offset to the source
//	copy ────────────────> the group's own
//	  ^                          │
//	  └──────────────────────────┘
//	   a commit at the source, while no member reads the topic here
//
// Each doubt is resolved towards the lower offset, so a group repeats records instead of skipping them.

// sourceOffset is what a link knows about the source's offset in a partition of a mirror that forwards. It never changes, and
// a commit inherits it from the offset that it replaces.
type sourceOffset struct {
	// seen is the source's offset at the last look, or -1. offered was stored before the link sent it, so it may have arrived since.
	seen, offered int64
	// joint means that both clusters have had the same offset, so the group here continues the one there. Otherwise the offset
	// here may be that of a trial, which has read records that the source's group has not.
	joint bool
}

// sameAtSource is the sourceOffset of an offset that both clusters have.
func sameAtSource(offset int64) *sourceOffset { return &sourceOffset{offset, offset, true} }

// explains reports whether the source's offset is no news, given the offset here. A group that has gone back first repeats
// what it has read here.
func (k *sourceOffset) explains(theirs, own int64) bool {
	return theirs == k.seen || theirs == k.offered || (k.joint && k.seen < theirs && theirs <= own)
}

// returnStep says what happens to an offset that a group has committed here.
type returnStep int8

const (
	alreadyThere returnStep = iota
	offerToSource
	yieldToSource
	stayApart // it may be a trial's, and waits for members on either cluster
)

// compare returns the next step for an offset, and what is then known. known may be nil, and theirs is -1 if the source has
// no offset. read means that members read the topic here.
func compare(own, theirs int64, known *sourceOffset, read bool) (returnStep, *sourceOffset) {
	if theirs == own {
		return alreadyThere, sameAtSource(own)
	}
	if known == nil {
		known = &sourceOffset{seen: theirs, offered: theirs}
	}
	next := &sourceOffset{seen: theirs, offered: own, joint: known.joint || (theirs == known.offered && theirs != known.seen)}
	switch explained := known.explains(theirs, own) || planted.Is(planted.MirrorIgnoresReturn); {
	case theirs < 0: // Kafka lets the offsets of an empty group expire, however often they are committed
	case read && !explained && theirs > own:
		next.seen = known.seen // it stays news, in case the source refuses the offer because the group has members there
	case read:
	case !explained:
		return yieldToSource, sameAtSource(min(own, theirs))
	case !next.joint:
		return stayApart, known
	}
	return offerToSource, next
}

// MovedGroups lists the groups of one partition of the offsets topic that have committed here in one of the sorted mirrors.
// done is called once.
func (c *Coordinator) MovedGroups(partition int32, topics []string, done func([]Reading, protocol.ErrorCode)) {
	c.readings(partition, topics, func(o *committedOffset) bool { return !o.copied }, done)
}

// Return holds what the source has of a group that has committed here.
type Return struct {
	Group string
	// Topics are the sorted mirrors that forward, and Offsets the source's offsets in them.
	Topics  []string
	Offsets []CopiedOffset
}

// Offer is the result of a Return.
type Offer struct {
	Code protocol.ErrorCode
	// Offsets are to be committed at the source, and are sorted. Moved means that the group has an offset that the source follows.
	Offsets []CopiedOffset
	Moved   bool
}

// ReturnOffsets compares the offsets of a group on both clusters. done is called once, when the offer is committed here.
// The caller must read the source again before each call, and must have stopped waiting for its last commit there.
func (c *Coordinator) ReturnOffsets(from *Return, done func(Offer)) {
	c.do(c.PartitionFor(from.Group), func(ev *coordinator.Event, s *shard) {
		offer, err := s.returnOffsets(ev, from)
		if err != nil {
			done(Offer{Code: coordinator.AppendError(err)})
			return
		}
		ev.Answer(func(code protocol.ErrorCode) {
			offer.Code = code
			done(offer)
		})
	}, func(code protocol.ErrorCode) { done(Offer{Code: code}) })
}

func (s *shard) returnOffsets(ev *coordinator.Event, from *Return) (offer Offer, _ error) {
	source, changed := map[offsetKey]CopiedOffset{}, map[offsetKey]*committedOffset{}
	for _, o := range from.Offsets {
		source[offsetKey{o.Topic, o.Partition}] = o
	}
	for _, name := range slices.Sorted(maps.Keys(s.offsets[from.Group])) {
		topic, _ := s.cfg.Topics.TopicByName(name)
		mirroring := s.cfg.Mirroring(name)
		if _, forwards := slices.BinarySearch(from.Topics, name); !forwards || mirroring.UntilMs != math.MaxInt64 {
			continue // an offset past the cut would skip the source's records
		}
		own, read := s.ownOffsets(from.Group, topic, mirroring), s.reads(s.groups[from.Group], topic)
		for _, p := range slices.Sorted(maps.Keys(own)) {
			key, next := offsetKey{name, p}, *own[p]
			theirs, found := source[key]
			if !found {
				theirs.Offset = -1
			}
			if next.offset < 0 || s.pending.hasOffset(from.Group, name, p) { // storeCopies could not note the offer
				continue
			}
			var step returnStep
			step, next.source = compare(next.offset, theirs.Offset, next.source, read)
			switch step {
			case offerToSource:
				offer.Offsets = append(offer.Offsets, CopiedOffset{Topic: name, Partition: p, Offset: next.offset, Metadata: []byte(next.metadata)})
			case yieldToSource:
				next.becomeCopy(theirs, s.cfg.Majority.Agreed(ev.Now()).UnixMilli())
			}
			offer.Moved = offer.Moved || step == alreadyThere || step == offerToSource
			if before := own[p].source; before == nil || *before != *next.source || next.copied {
				next.expireMs, changed[key] = noTimestamp, &next // a record with an expiry time has no tagged fields
			}
		}
	}
	return offer, s.storeCopies(ev, from.Group, changed)
}

// becomeCopy lets the link replace an offset again. It does not rise to the source's at once, because the mirrors may lack the
// records that the group has read or written there.
func (o *committedOffset) becomeCopy(theirs CopiedOffset, nowMs int64) {
	o.copied, o.leaderEpoch, o.commitMs = true, -1, nowMs
	if theirs.Offset < o.offset {
		o.offset, o.metadata = theirs.Offset, string(theirs.Metadata)
	}
}

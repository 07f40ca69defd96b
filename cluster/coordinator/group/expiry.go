package group

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// scheduleExpiry arms the next check for expired offsets and empty groups.
func (s *shard) scheduleExpiry(ev *coordinator.Event) {
	ev.After(s.cfg.OffsetsRetentionCheckInterval, func(ev *coordinator.Event) {
		s.expire(ev, slices.Sorted(maps.Keys(s.groups)), &keptOffsets{partitions: map[assign.Partition]bool{}})
	})
}

// expire runs the expiry check on the groups. It handles a limited number per event, so that
// requests can lock the shard in between.
func (s *shard) expire(ev *coordinator.Event, ids []string, kept *keptOffsets) {
	n := min(len(ids), maxGroupsPerExpiryStep)
	for _, id := range ids[:n] {
		if g := s.groups[id]; g != nil {
			s.reviewStarts(ev, id)
			s.warnOfExpiry(id, s.expireGroup(ev, id, g, kept))
		}
	}
	if rest := ids[n:]; len(rest) > 0 {
		ev.After(delayBetweenExpirySteps, func(ev *coordinator.Event) { s.expire(ev, rest, kept) })
		return
	}
	if len(kept.groups) > 0 {
		s.cfg.Timer.After(delayBetweenExpirySteps, func() { s.reviewKept(kept) })
	}
	s.scheduleExpiry(ev)
}

func (s *shard) warnOfExpiry(id string, err error) {
	if err != nil {
		s.log.Warn("cannot remove expired offsets: will retry", "group", id, "err", err)
	}
}

// offsetKey names one committed offset of a group.
type offsetKey struct {
	topic     string
	partition int32
}

// expireGroup is the expiry check of one group (Kafka's cleanupGroupMetadata).
func (s *shard) expireGroup(ev *coordinator.Event, id string, g group, kept *keptOffsets) error {
	gone := s.withoutKept(id, s.expiredOffsets(id, g, ev.ReachedMs()), kept)
	if err := s.removeExpired(ev, id, g, gone); err != nil || s.groups[id] != g {
		return err
	}
	if err := s.storeCuts(ev, id); err != nil {
		return err
	}
	if c, ok := g.(*classicGroup); ok && c.state == stateEmpty && c.unstored {
		return s.writeGroup(ev, c, (*member).currentAssignment)
	}
	return nil
}

// removeExpired removes offsets of a group, then the group itself if it is Empty and has none left.
func (s *shard) removeExpired(ev *coordinator.Event, id string, g group, gone []offsetKey) error {
	if err := s.deleteOffsets(ev, id, gone); err != nil {
		return err
	}
	s.metrics.OffsetsExpired.Add(int64(len(gone)))
	if g.expires() && !s.hasOffsets(id) {
		return s.deleteGroup(ev, id, g)
	}
	return nil
}

// deleteGroup removes an empty group without offsets.
func (s *shard) deleteGroup(ev *coordinator.Event, id string, g group) error {
	if err := ev.Write(g.tombstones()...); err != nil {
		return err
	}
	g.unloaded(ev, s, protocol.GroupIDNotFound) // no request is parked, but timers may be running
	s.metrics.GroupsDeleted.Add(1)
	s.log.Info("group removed", "group", id)
	return nil
}

// expiredOffsets returns the sorted keys of the group's expired offsets. offset_keep.go decides which of them stay nevertheless.
func (s *shard) expiredOffsets(id string, g group, nowMs int64) []offsetKey {
	var gone []offsetKey
	retention := s.cfg.OffsetsRetention()
	for topic, partitions := range s.offsets[id] {
		unusedSince := s.unusedSince(g, topic)
		for p, o := range partitions {
			base, unused := unusedSince(o)
			if unused && o.expired(nowMs, base, retention) && !s.pending.hasOffset(id, topic, p) {
				gone = append(gone, offsetKey{topic, p})
			}
		}
	}
	slices.SortFunc(gone, compareOffsetKeys)
	return gone
}

// unusedSince returns group.unusedSince for the offsets in one topic, which may be copies.
func (s *shard) unusedSince(g group, topic string) func(*committedOffset) (ms int64, ok bool) {
	mirroring := sync.OnceValue(func() Mirroring { return s.cfg.Mirroring(topic) })
	return func(o *committedOffset) (int64, bool) {
		if !o.copied {
			return g.unusedSince(topic, o.commitMs)
		}
		var lastUsedMs int64
		if !s.goneAtSource(o) { // the group may be in use there
			lastUsedMs = max(o.commitMs, mirroring().UntilMs)
		}
		ms, ok := g.unusedSince(topic, lastUsedMs)
		return max(ms, lastUsedMs), ok
	}
}

// deleteOffsets writes tombstones for the offsets, in batches of limited size.
func (s *shard) deleteOffsets(ev *coordinator.Event, group string, keys []offsetKey) error {
	for chunk := range slices.Chunk(keys, maxExpiryRecordsPerWrite) {
		records := make([]coordinator.Record, len(chunk))
		for i, k := range chunk {
			records[i] = offsetRecord(group, k.topic, k.partition, nil)
		}
		if err := ev.WriteInParts(records); err != nil {
			return err
		}
	}
	return nil
}

// topicsDeleted removes the offsets of deleted topics, pending ones included.
// Offsets of a newer topic of the same name stay.
func (s *shard) topicsDeleted(ev *coordinator.Event, deleted []TopicInfo) {
	for _, id := range slices.Sorted(maps.Keys(s.groups)) {
		if g, ok := s.groups[id].(*shareGroup); ok {
			if err := g.removeTopics(ev, s.cfg.Topics, deleted); err != nil {
				s.log.Error("cannot remove deleted topics from a share group", "group", id, "err", err)
			}
			continue
		}
		var gone []offsetKey
		for _, t := range deleted {
			delete(s.unstarted[id], t.Name)
			gone = appendOffsetsOf(gone, s.offsets[id], t)
			for _, offsets := range s.pending.of(id) {
				gone = appendOffsetsOf(gone, offsets, t)
			}
		}
		slices.SortFunc(gone, compareOffsetKeys)
		if err := s.deleteOffsets(ev, id, slices.Compact(gone)); err != nil {
			s.log.Error("cannot remove the offsets of deleted topics", "group", id, "err", err)
		}
	}
}

// appendOffsetsOf appends the keys of the offsets that belong to topic t.
func appendOffsetsOf(dst []offsetKey, offsets topicOffsets, t TopicInfo) []offsetKey {
	for p, o := range offsets[t.Name] {
		if !o.isOfOther(t.ID) {
			dst = append(dst, offsetKey{t.Name, p})
		}
	}
	return dst
}

func compareOffsetKeys(a, b offsetKey) int {
	return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}

package group

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// scheduleExpiry arms the next check for expired offsets and empty groups.
func (s *shard) scheduleExpiry(ev *coordinator.Event) {
	ev.After(s.cfg.OffsetsRetentionCheckInterval, func(ev *coordinator.Event) {
		s.expire(ev, slices.Sorted(maps.Keys(s.groups)))
	})
}

// expire runs the expiry check on the groups. It handles a limited number per event, so that
// requests can lock the shard in between.
func (s *shard) expire(ev *coordinator.Event, ids []string) {
	n := min(len(ids), maxGroupsPerExpiryStep)
	for _, id := range ids[:n] {
		if g := s.groups[id]; g != nil {
			if err := s.expireGroup(ev, id, g); err != nil {
				s.log.Warn("cannot remove expired offsets: will retry", "group", id, "err", err)
			}
		}
	}
	if rest := ids[n:]; len(rest) > 0 {
		ev.After(delayBetweenExpirySteps, func(ev *coordinator.Event) { s.expire(ev, rest) })
		return
	}
	s.scheduleExpiry(ev)
}

// offsetKey names one committed offset of a group.
type offsetKey struct {
	topic     string
	partition int32
}

// expireGroup removes the group's expired offsets, then the group itself if it
// is Empty and has none left (Kafka's cleanupGroupMetadata).
func (s *shard) expireGroup(ev *coordinator.Event, id string, g group) error {
	gone := s.expiredOffsets(id, g, ev.ReachedMs())
	if err := s.deleteOffsets(ev, id, gone); err != nil {
		return err
	}
	s.metrics.OffsetsExpired.Add(int64(len(gone)))
	if err := s.storeCuts(ev, id); err != nil {
		return err
	}
	if g.expires() && !s.hasOffsets(id) {
		return s.deleteGroup(ev, id, g)
	}
	if c, ok := g.(*classicGroup); ok && c.state == stateEmpty && c.unstored {
		return s.writeGroup(ev, c, (*member).currentAssignment)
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

// expiredOffsets returns the sorted keys of the group's expired offsets.
func (s *shard) expiredOffsets(id string, g group, nowMs int64) []offsetKey {
	var gone []offsetKey
	retention := s.cfg.OffsetsRetention()
	for topic, partitions := range s.offsets[id] {
		mirroring := sync.OnceValue(func() Mirroring { return s.cfg.Mirroring(topic) })
		for p, o := range partitions {
			lastUsedMs := o.commitMs
			if o.copied && o.absentMs > retention.Milliseconds() {
				lastUsedMs = 0
			} else if o.copied { // the group may be in use at the source
				lastUsedMs = max(lastUsedMs, mirroring().UntilMs)
			}
			base, unused := g.unusedSince(topic, lastUsedMs)
			if o.copied {
				base = max(base, lastUsedMs)
			}
			if unused && o.expired(nowMs, base, retention) && !s.pending.hasOffset(id, topic, p) {
				gone = append(gone, offsetKey{topic, p})
			}
		}
	}
	slices.SortFunc(gone, compareOffsetKeys)
	return gone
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

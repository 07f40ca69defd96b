package group

import (
	"cmp"
	"maps"
	"slices"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// Unless offsets.retention.minutes is set, an offset that Kafka would expire is kept for as long as its group could continue
// from it. After each expiry check, the coordinator drops the kept offsets that the log start has passed. If memory is short, it
// also drops those that have been unused for longest, in all its shards.

// keptShare limits the kept offsets: they stay only while all groups take less than this fraction of Config.MaxBytes. The rest
// leaves room for the copies of links, which end at a half, and for the groups that appear before the next check.
const keptShare = 3

// keptOffsets collects what one expiry check has kept.
type keptOffsets struct {
	groups     []string
	partitions map[assign.Partition]bool
}

// mayBeUsed reports whether an expired offset is kept. The client may have asked for its expiry, and a link's source may
// have dropped it.
func (s *shard) mayBeUsed(topic TopicInfo, partition int32, o *committedOffset) bool {
	exists := partition < topic.Partitions && !o.isOfOther(topic.ID)
	return exists && o.offset >= 0 && o.expireMs == noTimestamp && !s.goneAtSource(o) && s.cfg.KeepsUsableOffsets()
}

// withoutKept removes the offsets that stay from the expired ones of a group, and adds them to kept.
func (s *shard) withoutKept(id string, expired []offsetKey, kept *keptOffsets) []offsetKey {
	gone := slices.DeleteFunc(expired, func(k offsetKey) bool {
		topic, _ := s.cfg.Topics.TopicByName(k.topic)
		stays := s.mayBeUsed(topic, k.partition, s.offsets[id].get(k.topic, k.partition))
		if stays {
			kept.partitions[assign.Partition{Topic: topic.ID, Index: k.partition}] = true
		}
		return stays
	})
	if len(gone) < len(expired) {
		kept.groups = append(kept.groups, id)
	}
	return gone
}

// reviewKept drops those of the kept offsets that are of no use, or have no room. No shard may be locked.
func (c *Coordinator) reviewKept(kept *keptOffsets) {
	if c.shortOfMemory() && c.droppingOldest.CompareAndSwap(false, true) {
		c.dropOldest()
	}
	c.cfg.LogStarts(assign.SetOf(slices.Collect(maps.Keys(kept.partitions))), func(starts map[assign.Partition]int64) {
		c.dropExpired(kept.groups, func() {}, func(s *shard, id string, expired []offsetKey) []offsetKey {
			return slices.DeleteFunc(expired, func(k offsetKey) bool {
				topic, _ := s.cfg.Topics.TopicByName(k.topic)
				cut := s.cutter(k.topic)
				offset := cut.apply(k.partition, s.offsets[id].get(k.topic, k.partition)).offset
				return offset >= starts[assign.Partition{Topic: topic.ID, Index: k.partition}] // 0 if it is unknown
			})
		})
	})
}

func (c *Coordinator) shortOfMemory() bool { return c.metrics.Bytes.Load() >= c.cfg.MaxBytes/keptShare }

// dropOldest drops kept offsets, group by group, until there is enough memory.
func (c *Coordinator) dropOldest() {
	lastUseMs := map[string]int64{}
	for _, p := range c.runtime.Partitions() {
		c.resume(p, func(ev *coordinator.Event, s *shard) {
			for id, g := range s.groups {
				for _, k := range s.expiredOffsets(id, g, ev.ReachedMs()) {
					ms, _ := s.unusedSince(g, k.topic)(s.offsets[id].get(k.topic, k.partition))
					lastUseMs[id] = max(lastUseMs[id], ms)
				}
			}
		}, ignoreRefusal)
	}
	ids := slices.SortedFunc(maps.Keys(lastUseMs), func(a, b string) int {
		return cmp.Or(cmp.Compare(lastUseMs[a], lastUseMs[b]), cmp.Compare(a, b))
	})
	c.dropExpired(ids, func() { c.droppingOldest.Store(false) }, func(s *shard, id string, expired []offsetKey) []offsetKey {
		if !c.shortOfMemory() {
			return nil
		}
		if s.metrics.refusals.Allow("unused offsets", s.cfg.Clock.Now()) {
			s.log.Warn("dropping the offsets that have been unused for longest: to keep them, raise group.coordinator.max.bytes", "group", id)
		}
		return expired
	})
}

// dropExpired removes those expired offsets of the groups that choose returns, and then calls done. Like the expiry check, it
// pauses between steps.
func (c *Coordinator) dropExpired(ids []string, done func(), choose func(s *shard, id string, expired []offsetKey) []offsetKey) {
	n := min(len(ids), maxGroupsPerExpiryStep)
	for _, id := range ids[:n] {
		c.resume(c.PartitionFor(id), func(ev *coordinator.Event, s *shard) {
			if g := s.groups[id]; g != nil {
				s.warnOfExpiry(id, s.removeExpired(ev, id, g, choose(s, id, s.expiredOffsets(id, g, ev.ReachedMs()))))
			}
		}, ignoreRefusal)
	}
	if n == len(ids) {
		done()
		return
	}
	c.cfg.Timer.After(delayBetweenExpirySteps, func() { c.dropExpired(ids[n:], done, choose) })
}

// ignoreRefusal is for work that a shard repeats when it has loaded, or that has moved to another broker.
func ignoreRefusal(protocol.ErrorCode) {}

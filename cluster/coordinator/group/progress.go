package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
)

// These methods read the state in memory for the metrics. Unlike requests, they copy nothing and wait for no write. Their
// callbacks run before they return, with the shard locked.

// EachGroup passes the groups of the loaded partitions to f, with the time of their last commit in Unix ms, or 0.
func (c *Coordinator) EachGroup(f func(g kmsg.ListGroupsResponseGroup, commitMs int64)) {
	for _, p := range c.runtime.Partitions() {
		c.resume(p, func(_ *coordinator.Event, s *shard) {
			for id, g := range s.groups {
				f(g.listed(), s.commitMs[id])
			}
		}, ignoreRefusal)
	}
}

// Progress is a group's committed offset in a partition.
type Progress struct {
	Topic     string
	Partition int32
	Offset    int64
	// CommitMs is the time of the commit. Subscribed says whether members read the topic now.
	CommitMs   int64
	Subscribed bool
}

// EachOffset passes the committed offsets of a group to f, by topic and partition, and reports whether this broker has the group.
// It leaves out the offsets that are only kept in case their group returns, and a group that has nothing else.
func (c *Coordinator) EachOffset(id string, f func(Progress)) (found bool) {
	c.resume(c.PartitionFor(id), func(ev *coordinator.Event, s *shard) {
		g := s.groups[id]
		if g == nil {
			return
		}
		found = !g.isEmpty() || len(s.offsets[id]) == 0
		nowMs, retention, keeps := ev.ReachedMs(), s.cfg.OffsetsRetention(), s.cfg.KeepsUsableOffsets()
		for _, topic := range slices.Sorted(maps.Keys(s.offsets[id])) {
			offsets, subscribed := s.offsets[id][topic], g.size() > 0 && g.subscribes(topic)
			info, _ := s.cfg.Topics.TopicByName(topic)
			cut, unusedSince := s.cutter(topic), s.unusedSince(g, topic)
			for p, left := int32(0), len(offsets); p < info.Partitions && left > 0; p++ {
				o := cut.apply(p, offsets[p])
				if o == nil {
					continue
				}
				left--
				if ms, unused := unusedSince(o); keeps && unused && o.expired(nowMs, ms, retention) {
					continue
				}
				found = true
				if o.offset >= 0 && !o.isOfOther(info.ID) {
					f(Progress{topic, p, o.offset, o.commitMs, subscribed})
				}
			}
		}
	}, ignoreRefusal)
	return found
}

// Subscribes reports whether members of a group read a topic.
func (c *Coordinator) Subscribes(id, topic string) (yes bool) {
	c.resume(c.PartitionFor(id), func(_ *coordinator.Event, s *shard) {
		yes = s.groups[id] != nil && s.groups[id].subscribes(topic)
	}, ignoreRefusal)
	return yes
}

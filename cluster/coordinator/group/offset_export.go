package group

import (
	"maps"
	"slices"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// TopicOffset is the committed offset of a group in a partition of a topic.
type TopicOffset struct {
	Group     string
	Partition int32
	Offset    int64
	Metadata  []byte
}

// ExportOffsets passes the committed offsets in a topic to f, once for each partition of the offsets topic that this
// broker leads, before a later TopicsDeleted removes them. f must not block.
func (c *Coordinator) ExportOffsets(topic TopicInfo, f func(partition int32, offsets []TopicOffset)) {
	for _, p := range c.runtime.Partitions() {
		c.resume(p, func(_ *coordinator.Event, s *shard) { f(p, s.offsetsIn(topic)) }, func(code protocol.ErrorCode) {
			c.cfg.Logger.Warn("cannot save the offsets of a deleted topic", "topic", topic.Name, "partition", p, "err", code.String())
		})
	}
}

// offsetsIn returns the committed offsets in a topic, by group and partition.
func (s *shard) offsetsIn(topic TopicInfo) (found []TopicOffset) {
	cut := s.cutter(topic.Name)
	for _, group := range slices.Sorted(maps.Keys(s.offsets)) {
		keys := appendOffsetsOf(nil, s.offsets[group], topic)
		slices.SortFunc(keys, compareOffsetKeys)
		for _, k := range keys {
			o := cut.apply(k.partition, s.offsets[group].get(k.topic, k.partition))
			found = append(found, TopicOffset{group, k.partition, o.offset, []byte(o.metadata)})
		}
	}
	return found
}

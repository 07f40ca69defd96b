package group

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
)

// This file tells the audit log which offsets a request replaces.

// OffsetChange is a group's offset in a partition before and after a request. -1 stands for none.
type OffsetChange struct {
	Topic     string
	Partition int32
	Old, New  int64
}

// Replaced describes the effect of a commit.
type Replaced struct {
	Changes []OffsetChange
	// Simple is true if the group only stores offsets, and has never had members.
	Simple bool
}

// offsetsOf returns what a commit of the items would replace, with one change for each item.
func (s *shard) offsetsOf(group string, items []commitItem) *Replaced {
	g := s.groups[group]
	classic, isClassic := g.(*classicGroup)
	r := &Replaced{Simple: g == nil || (isClassic && classic.protocolType == "")}
	for _, it := range items {
		change := OffsetChange{it.topic, it.from.Partition, noOffset, it.from.Offset}
		if o := s.offsets[group].get(it.topic, it.from.Partition); o != nil && !o.isOfOther(it.topicID) {
			change.Old = o.offset
		}
		r.Changes = append(r.Changes, change)
	}
	return r
}

// keepAccepted drops the changes of the items that have an error.
func (r *Replaced) keepAccepted(items []commitItem) {
	all := r.Changes
	r.Changes = r.Changes[:0]
	for i, change := range all {
		if *items[i].code == 0 {
			r.Changes = append(r.Changes, change)
		}
	}
}

// CurrentOffsets calls done once, with the committed offsets of a group or the start offsets of a share group. They are sorted,
// and in the field Old. Offsets that cannot be read are missing.
func (c *Coordinator) CurrentOffsets(group string, done func([]OffsetChange)) {
	var found []OffsetChange
	shares := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: group}
	c.onShare(group, func(_ *coordinator.Event, s *shard) error {
		if g, ok := s.groups[group].(*shareGroup); ok {
			for _, t := range s.describePartitions(g.states.initialized).TopicPartitions {
				shares.Topics = append(shares.Topics, c.offsetsToDescribe(t.Topic, t.Partitions))
			}
		}
		for topic, partitions := range s.offsets[group] {
			for index, o := range partitions {
				found = append(found, OffsetChange{topic, index, o.offset, noOffset})
			}
		}
		return nil
	}, func(error) {
		c.describeOffsets(&shares, func() {
			for _, t := range shares.Topics {
				for _, p := range t.Partitions {
					found = append(found, OffsetChange{t.Topic, p.Partition, p.StartOffset, noOffset})
				}
			}
			slices.SortFunc(found, func(a, b OffsetChange) int {
				return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
			})
			done(found)
		})
	})
}

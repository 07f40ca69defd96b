package group

import (
	"math"
	"slices"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// reads reports whether members of g, which may be nil, have been given partitions of a topic. A subscription is not enough:
// it may be older than the topic.
func (s *shard) reads(g group, topic TopicInfo) bool {
	if g == nil || g.isEmpty() || !g.subscribes(topic.Name) {
		return false
	}
	switch g := g.(type) {
	case *classicGroup:
		return slices.ContainsFunc(g.order, func(m *member) bool {
			assigned, _, err := readEmbeddedAssignment(s.cfg.Topics, m.assignment)
			return err != nil || slices.ContainsFunc(assigned, func(p assign.Partition) bool { return p.Topic == topic.ID })
		})
	case *consumerGroup:
		for i := range topic.Partitions {
			if g.owners[assign.Partition{Topic: topic.ID, Index: i}] != nil {
				return true
			}
		}
		return false
	case *streamsGroup:
		return g.ready()
	case *shareGroup:
		return g.states.initialized.Has(assign.Partition{Topic: topic.ID})
	}
	return true
}

// MayGetMirror reports whether a heartbeat may give a group its first partitions of a mirror. done is called once.
func (c *Coordinator) MayGetMirror(id string, done func(bool)) {
	c.do(c.PartitionFor(id), func(_ *coordinator.Event, s *shard) {
		done(s.mayGetMirror(s.groups[id]))
	}, func(protocol.ErrorCode) { done(true) })
}

func (s *shard) isMirror(name string) bool { return s.cfg.Mirroring(name).UntilMs == math.MaxInt64 }

func (s *shard) isUnreadMirror(g group, name string) bool {
	topic, _ := s.cfg.Topics.TopicByName(name)
	return s.isMirror(name) && !s.reads(g, topic)
}

func (s *shard) mayGetMirror(g group) bool {
	switch g := g.(type) {
	case *consumerGroup:
		for _, sub := range g.subscriptions { // the order has no effect
			if slices.ContainsFunc(sub.topicNames(g.patterns), func(name string) bool { return s.needsAdmission(g.id, g, name) }) {
				return true
			}
		}
	case *streamsGroup:
		return !g.ready()
	case *shareGroup:
		for _, sub := range g.subscriptions {
			if slices.ContainsFunc(sub.topics, func(name string) bool { return s.isUnreadMirror(g, name) }) {
				return true
			}
		}
	}
	return false
}

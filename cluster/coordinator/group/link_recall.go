package group

import (
	"slices"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// A group that has moved may get a member at the source again, which then reads all partitions. So the members here give up the
// mirrors and wait like new ones, or each record would be processed on both clusters until the last of them has restarted.
// A recall is not persisted. It lasts until the link admits the group, because a member that has crashed never gives anything up.

// Recall makes the members of a classic or consumer group ask their link again for some mirrors.
func (c *Coordinator) Recall(id string, topics []string) {
	c.do(c.PartitionFor(id), func(ev *coordinator.Event, s *shard) {
		if err := s.recall(ev, id, topics); err != nil {
			s.log.Warn("cannot take the mirrors from a group that is active at the source: will retry", "group", id, "err", err)
		}
	}, ignoreRefusal)
}

func (s *shard) recall(ev *coordinator.Event, id string, topics []string) error {
	read := slices.DeleteFunc(slices.Clone(topics), func(name string) bool {
		topic, _ := s.cfg.Topics.TopicByName(name)
		return !s.membersRead(s.groups[id], topic)
	})
	_, streams := s.groups[id].(*streamsGroup) // its tasks cannot be withheld
	if len(read) == 0 || streams {
		return nil
	}
	s.recalls[id] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.recalls[id], read))))
	switch g := s.groups[id].(type) {
	case *classicGroup:
		if g.state == stateStable {
			for _, name := range read {
				delete(g.admitted, name)
			}
			s.prepareRebalance(ev, g, "the group has members at the source of a cluster link")
		}
	case *consumerGroup:
		if g.state() == "Stable" { // a member is reconciled only with a new epoch
			return ev.Write(g.epochRecord(g.epoch+1, g.topicsHash))
		}
	}
	return nil
}

// EndRecall tells the coordinator that a link has admitted a group to some topics. done is called once.
func (c *Coordinator) EndRecall(id string, topics map[string]bool, done func(protocol.ErrorCode)) {
	c.do(c.PartitionFor(id), func(_ *coordinator.Event, s *shard) {
		s.recalls[id] = slices.DeleteFunc(s.recalls[id], func(name string) bool { return topics[name] })
		if len(s.recalls[id]) == 0 {
			delete(s.recalls, id)
		}
		done(protocol.None)
	}, done)
}

// keepsReading is reads, unless the members must give up the topic.
func (s *shard) keepsReading(id string, topic TopicInfo) bool {
	return s.reads(s.groups[id], topic) && !s.isRecalled(id, topic.Name)
}

func (s *shard) isRecalled(id, topic string) bool {
	_, found := slices.BinarySearch(s.recalls[id], topic)
	return found && s.isMirror(topic)
}

// needsAdmission reports whether a member that waits for a link must not have a topic.
func (s *shard) needsAdmission(id string, g group, topic string) bool {
	return s.isUnreadMirror(g, topic) || s.isRecalled(id, topic)
}

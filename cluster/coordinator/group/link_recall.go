package group

import (
	"slices"
	"time"

	"kserver/cluster/coordinator"
)

// A group that has moved may get a member at the source again, which then reads all partitions. So the members here give up the
// mirrors and wait like new ones, or each record would be processed on both clusters until the last of them has restarted.

// recallLifetime is how long a recall lasts unless the link repeats it. It covers a heartbeat and a rebalance.
const recallLifetime = 30 * time.Second

// recall holds the sorted mirrors that a group may keep only if their link admits it again. It is not persisted.
type recall struct{ topics []string }

// Recall makes the members of a classic or consumer group ask their link again for some sorted mirrors.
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
	r := &recall{read}
	s.recalls[id] = r
	ev.After(recallLifetime, func(*coordinator.Event) {
		if s.recalls[id] == r {
			delete(s.recalls, id)
		}
	})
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

func (s *shard) isRecalled(id, topic string) bool {
	r := s.recalls[id]
	if r == nil {
		return false
	}
	_, found := slices.BinarySearch(r.topics, topic)
	return found && s.isMirror(topic)
}

// needsAdmission reports whether a member that waits for a link must not have a topic.
func (s *shard) needsAdmission(id string, g group, topic string) bool {
	return s.isUnreadMirror(g, topic) || s.isRecalled(id, topic)
}

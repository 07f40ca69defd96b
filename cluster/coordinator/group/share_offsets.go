package group

import (
	"bytes"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// onShare runs f on the shard of group id. When the preceding writes are durable, it calls next
// once, with the shard's error if there is one, or else with f's result.
func (c *Coordinator) onShare(id string, f func(ev *coordinator.Event, s *shard) error, next func(error)) {
	c.do(c.PartitionFor(id), func(ev *coordinator.Event, s *shard) {
		err := f(ev, s)
		ev.Answer(func(code protocol.ErrorCode) {
			if code != protocol.None {
				err = &protocol.Error{Code: code}
			}
			next(err)
		})
	}, func(code protocol.ErrorCode) { next(&protocol.Error{Code: code}) })
}

// DescribeShareGroupOffsets handles DescribeShareGroupOffsets v0-1.
func (c *Coordinator) DescribeShareGroupOffsets(req *kmsg.DescribeShareGroupOffsetsRequest, reply func(*kmsg.DescribeShareGroupOffsetsResponse)) {
	resp := kmsg.NewPtrDescribeShareGroupOffsetsResponse()
	resp.Groups = make([]kmsg.DescribeShareGroupOffsetsResponseGroup, len(req.Groups))
	all := newGather(len(req.Groups), func() { reply(resp) })
	for i := range req.Groups {
		asked, out := &req.Groups[i], &resp.Groups[i]
		out.GroupID = asked.GroupID
		if asked.GroupID == "" {
			out.ErrorCode, out.ErrorMessage = responseError(errNoGroupID)
			all.done()
			continue
		}
		if asked.Topics != nil {
			for _, t := range asked.Topics {
				out.Topics = append(out.Topics, c.offsetsToDescribe(t.Topic, t.Partitions))
			}
			c.describeOffsets(out, all.done)
			continue
		}
		c.onShare(asked.GroupID, func(_ *coordinator.Event, s *shard) error {
			if g, ok := s.groups[asked.GroupID].(*shareGroup); ok {
				for _, t := range s.describePartitions(union(g.states.initializing, g.states.initialized)).TopicPartitions {
					out.Topics = append(out.Topics, c.offsetsToDescribe(t.Topic, t.Partitions))
				}
			}
			return nil
		}, func(err error) {
			if err != nil {
				out.ErrorCode, out.ErrorMessage = responseError(err)
				all.done()
				return
			}
			c.describeOffsets(out, all.done)
		})
	}
}

// offsetsToDescribe builds the response entry for a topic, with unknown offsets and lag.
func (c *Coordinator) offsetsToDescribe(name string, partitions []int32) kmsg.DescribeShareGroupOffsetsResponseGroupTopic {
	out := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopic()
	info, _ := c.cfg.Topics.TopicByName(name)
	out.Topic, out.TopicID = name, info.ID
	for _, p := range partitions {
		one := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopicPartition()
		one.Partition, one.StartOffset, one.Lag = p, -1, -1
		out.Partitions = append(out.Partitions, one)
	}
	return out
}

// describeOffsets fills in the start offset, leader epoch and lag of each partition, and then calls done.
func (c *Coordinator) describeOffsets(out *kmsg.DescribeShareGroupOffsetsResponseGroup, done func()) {
	all := newGather(1, done)
	for i := range out.Topics {
		t := &out.Topics[i]
		if t.TopicID == ([16]byte{}) {
			continue // there is no such topic
		}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			all.left.Add(1)
			c.cfg.ShareStates.Read(out.GroupID, assign.Partition{Topic: t.TopicID, Index: p.Partition}, func(now ShareProgress, err *protocol.Error) {
				if err == nil {
					p.StartOffset, p.LeaderEpoch = now.Start, now.LeaderEpoch
					if now.Start >= 0 && now.Done >= 0 && now.End >= 0 {
						p.Lag = max(0, now.End-now.Start-int64(now.Done))
					}
				}
				all.done()
			})
		}
	}
	all.done()
}

var errNoGroupID = protocol.Errorf(protocol.InvalidGroupID, "The group id is invalid.")

// emptyShareGroup looks up a share group and checks that it is empty, so that its offsets may be changed.
func (s *shard) emptyShareGroup(id string, create bool) (*shareGroup, error) {
	if id == "" {
		return nil, errNoGroupID
	}
	g, err := s.existingShareGroup(id, create)
	if err == nil && !g.isEmpty() {
		return nil, protocol.Errorf(protocol.NonEmptyGroup, "%s", protocol.NonEmptyGroup.Message())
	}
	return g, err
}

// topicError converts a topic or partition error for a response. Unlike responseError, it does not
// map the code to a coordinator error.
func topicError(err *protocol.Error) (code int16, message *string) {
	text := err.Text()
	return int16(err.Code), &text
}

// AlterShareGroupOffsets handles AlterShareGroupOffsets v0, which resets the start offsets of an
// empty group.
func (c *Coordinator) AlterShareGroupOffsets(req *kmsg.AlterShareGroupOffsetsRequest, reply func(*kmsg.AlterShareGroupOffsetsResponse)) {
	resp := kmsg.NewPtrAlterShareGroupOffsetsResponse()
	var list []assign.Partition
	for i := range req.Topics {
		info, known := c.cfg.Topics.TopicByName(req.Topics[i].Topic)
		out := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: req.Topics[i].Topic, TopicID: info.ID}
		for _, p := range req.Topics[i].Partitions {
			one := kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition}
			if !known || p.Partition < 0 || p.Partition >= info.Partitions {
				one.ErrorCode, one.ErrorMessage = topicError(&protocol.Error{Code: protocol.UnknownTopicOrPartition})
			} else {
				list = append(list, assign.Partition{Topic: info.ID, Index: p.Partition})
			}
			out.Partitions = append(out.Partitions, one)
		}
		resp.Topics = append(resp.Topics, out)
	}
	altered := assign.SetOf(list)
	epoch, initializing := int32(0), false
	// The request fails unless the group persists the partitions as initialized. Otherwise the next
	// member would initialize them again, at other offsets.
	fail := func(err error) {
		resp.Topics = nil
		resp.ErrorCode, resp.ErrorMessage = responseError(err)
		reply(resp)
	}
	c.onShare(req.GroupID, func(ev *coordinator.Event, s *shard) error {
		g, err := s.emptyShareGroup(req.GroupID, true)
		if err != nil {
			return err
		}
		next := g.states
		next.initializing = union(next.initializing, altered)
		epoch = g.epoch + 1
		if err := ev.Write(g.epochRecord(epoch, g.topicsHash), g.statesRecord(s.cfg.Topics, next)); err != nil {
			return err
		}
		s.groups[g.id].(*shareGroup).initializing, initializing = true, true
		return nil
	}, func(err error) {
		if err != nil {
			if initializing { // a write timeout does not reload the group, so clear the flag
				c.endInitializing(req.GroupID, nil)
			}
			fail(err)
			return
		}
		c.alterOffsets(req, resp, epoch, func(begun assign.Partitions) {
			c.resume(c.PartitionFor(req.GroupID), func(ev *coordinator.Event, s *shard) {
				err := s.statesInitialized(ev, req.GroupID, begun)
				respondWhenDurable(ev, err, fail, func() { reply(resp) })
			}, func(code protocol.ErrorCode) { fail(&protocol.Error{Code: code}) })
		})
	})
}

// alterOffsets initializes the share states at the requested offsets, and calls done with the
// partitions that succeeded.
func (c *Coordinator) alterOffsets(req *kmsg.AlterShareGroupOffsetsRequest, resp *kmsg.AlterShareGroupOffsetsResponse, epoch int32, done func(assign.Partitions)) {
	var mu sync.Mutex
	var begun []assign.Partition
	all := newGather(1, func() { done(assign.SetOf(begun)) })
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			out := &t.Partitions[j]
			if out.ErrorCode != 0 {
				continue
			}
			all.left.Add(1)
			p := assign.Partition{Topic: t.TopicID, Index: out.Partition}
			c.cfg.ShareStates.Initialize(req.GroupID, p, epoch, req.Topics[i].Partitions[j].StartOffset, func(err *protocol.Error) {
				if err != nil {
					out.ErrorCode, out.ErrorMessage = responseError(err)
				} else {
					mu.Lock()
					begun = append(begun, p)
					mu.Unlock()
				}
				all.done()
			})
		}
	}
	all.done()
}

// DeleteShareGroupOffsets handles DeleteShareGroupOffsets v0, which deletes an empty group's state
// for the given topics.
func (c *Coordinator) DeleteShareGroupOffsets(req *kmsg.DeleteShareGroupOffsetsRequest, reply func(*kmsg.DeleteShareGroupOffsetsResponse)) {
	resp := kmsg.NewPtrDeleteShareGroupOffsetsResponse()
	ending := make(map[assign.TopicID]assign.Partitions)
	c.onShare(req.GroupID, func(ev *coordinator.Event, s *shard) error {
		g, err := s.emptyShareGroup(req.GroupID, false)
		if err != nil {
			return err
		}
		stored := g.states.stored(s.cfg.Topics)
		for i := range req.Topics {
			info, known := c.cfg.Topics.TopicByName(req.Topics[i].Topic)
			out := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: req.Topics[i].Topic, TopicID: info.ID}
			has := stored[info.ID]
			switch {
			case !known:
				out.ErrorCode, out.ErrorMessage = topicError(&protocol.Error{Code: protocol.UnknownTopicOrPartition})
			case len(has) == 0:
				out.ErrorCode, out.ErrorMessage = topicError(protocol.Errorf(protocol.UnknownTopicOrPartition, "There is no offset information to delete."))
			default:
				ending[info.ID] = has
			}
			resp.Topics = append(resp.Topics, out)
		}
		return s.markStatesDeleting(ev, g, ending)
	}, func(err error) {
		if err != nil {
			resp.Topics = nil
			resp.ErrorCode, resp.ErrorMessage = responseError(err)
			reply(resp)
			return
		}
		c.deleteStates(req.GroupID, ending, func(failed map[assign.TopicID]*protocol.Error) {
			for i := range resp.Topics {
				if err := failed[resp.Topics[i].TopicID]; err != nil {
					resp.Topics[i].ErrorCode, resp.Topics[i].ErrorMessage = responseError(err)
				}
			}
			reply(resp)
		})
	})
}

// stored returns, by topic, the partitions that have a state or may have one.
func (st *shareStates) stored(topics Topics) map[assign.TopicID]assign.Partitions {
	stored := make(map[assign.TopicID]assign.Partitions)
	for _, t := range byTopic(union(st.initializing, st.initialized)) {
		stored[t[0].Topic] = t
	}
	for _, id := range st.deleting {
		if info, ok := topics.TopicByID(id); ok {
			var all assign.Partitions
			for i := range info.Partitions {
				all = append(all, assign.Partition{Topic: id, Index: i})
			}
			stored[id] = all
		}
	}
	return stored
}

// topicIDs lists the topics of a set in order.
func topicIDs(set map[assign.TopicID]assign.Partitions) []assign.TopicID {
	return slices.SortedFunc(maps.Keys(set), func(a, b assign.TopicID) int { return bytes.Compare(a[:], b[:]) })
}

// markStatesDeleting persists that the topics' share states are being deleted, so that an interrupted
// deletion can be repeated.
func (s *shard) markStatesDeleting(ev *coordinator.Event, g *shareGroup, ending map[assign.TopicID]assign.Partitions) error {
	if len(ending) == 0 {
		return nil
	}
	next := shareStates{deleting: slices.Clone(g.states.deleting)}
	for _, id := range topicIDs(ending) {
		if !slices.Contains(next.deleting, id) {
			next.deleting = append(next.deleting, id)
		}
	}
	kept := func(set assign.Partitions) assign.Partitions {
		return slices.DeleteFunc(slices.Clone(set), func(p assign.Partition) bool { return ending[p.Topic] != nil })
	}
	next.initializing, next.initialized = kept(g.states.initializing), kept(g.states.initialized)
	if err := ev.Write(g.statesRecord(s.cfg.Topics, next)); err != nil {
		return err
	}
	g.added = kept(g.added)
	return nil
}

// deleteStates deletes the share states that markStatesDeleting has marked. done gets the errors by topic.
func (c *Coordinator) deleteStates(id string, ending map[assign.TopicID]assign.Partitions, done func(map[assign.TopicID]*protocol.Error)) {
	var mu sync.Mutex
	failed := make(map[assign.TopicID]*protocol.Error)
	all := newGather(1, func() {
		// A topic that stays marked is deleted again with the group, which is harmless.
		end := func(protocol.ErrorCode) { done(failed) }
		c.resume(c.PartitionFor(id), func(ev *coordinator.Event, s *shard) {
			if g, ok := s.groups[id].(*shareGroup); ok && len(ending) > 0 {
				next := g.states
				next.deleting = slices.DeleteFunc(slices.Clone(next.deleting), func(t assign.TopicID) bool {
					return ending[t] != nil && failed[t] == nil
				})
				if err := ev.Write(g.statesRecord(s.cfg.Topics, next)); err != nil {
					s.log.Warn("cannot record the deletion of share group state", "group", id, "err", err)
				}
			}
			ev.Answer(end)
		}, end)
	})
	for _, topic := range topicIDs(ending) {
		for _, p := range ending[topic] {
			all.left.Add(1)
			c.cfg.ShareStates.Delete(id, p, func(err *protocol.Error) {
				if err != nil {
					mu.Lock()
					failed[p.Topic] = err
					mu.Unlock()
				}
				all.done()
			})
		}
	}
	all.done()
}

// deleteShareGroupStates deletes the share states of a group that is about to be deleted. It calls next
// once, with NONE or the error that prevents the deletion. It does nothing unless the group is an
// empty share group.
func (c *Coordinator) deleteShareGroupStates(id string, next func(protocol.ErrorCode)) {
	var ending map[assign.TopicID]assign.Partitions
	c.onShare(id, func(ev *coordinator.Event, s *shard) error {
		g, ok := s.groups[id].(*shareGroup)
		if !ok || !g.isEmpty() {
			return nil
		}
		ending = g.states.stored(s.cfg.Topics)
		return s.markStatesDeleting(ev, g, ending)
	}, func(err error) {
		if err != nil {
			next(coordinator.AppendError(err))
			return
		}
		if len(ending) == 0 {
			next(protocol.None)
			return
		}
		c.deleteStates(id, ending, func(failed map[assign.TopicID]*protocol.Error) {
			for _, err := range failed {
				if err.Code != protocol.UnknownTopicOrPartition { // the state was deleted with its topic
					next(err.Code)
					return
				}
			}
			next(protocol.None)
		})
	})
}

// removeTopics removes deleted topics from g.states. Their share states are deleted with the topics.
func (g *shareGroup) removeTopics(ev *coordinator.Event, topics Topics, deleted []TopicInfo) error {
	gone := func(id assign.TopicID) bool {
		return slices.ContainsFunc(deleted, func(t TopicInfo) bool { return t.ID == id })
	}
	kept := func(set assign.Partitions) assign.Partitions {
		return slices.DeleteFunc(slices.Clone(set), func(p assign.Partition) bool { return gone(p.Topic) })
	}
	next := shareStates{kept(g.states.initializing), kept(g.states.initialized), slices.DeleteFunc(slices.Clone(g.states.deleting), gone)}
	if len(next.initializing) == len(g.states.initializing) && len(next.initialized) == len(g.states.initialized) && len(next.deleting) == len(g.states.deleting) {
		return nil
	}
	return ev.Write(g.statesRecord(topics, next))
}

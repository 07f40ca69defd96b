package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// DeleteGroups handles DeleteGroups v0-3. Each group is deleted independently, and a duplicate id
// gets only one result. An empty group id is valid, as it is for commits.
func (c *Coordinator) DeleteGroups(req *kmsg.DeleteGroupsRequest, reply func(*kmsg.DeleteGroupsResponse)) {
	resp := kmsg.NewPtrDeleteGroupsResponse()
	seen := make(map[string]bool, len(req.Groups))
	for _, id := range req.Groups {
		if !seen[id] {
			seen[id] = true
			resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{Group: id})
		}
	}
	all := newGather(len(resp.Groups), func() { reply(resp) })
	for i := range resp.Groups {
		result := &resp.Groups[i]
		fail := func(code protocol.ErrorCode) {
			result.ErrorCode = int16(code)
			all.done()
		}
		c.deleteShareGroupStates(result.Group, func(code protocol.ErrorCode) {
			if code != protocol.None {
				fail(code)
				return
			}
			c.do(c.PartitionFor(result.Group), func(ev *coordinator.Event, s *shard) {
				deleted := s.deleteByRequest(ev, result.Group)
				ev.Answer(func(code protocol.ErrorCode) {
					if code == protocol.None {
						code = deleted
					}
					fail(code)
				})
			}, fail)
		})
	}
}

// deleteByRequest deletes an empty group and its offsets.
func (s *shard) deleteByRequest(ev *coordinator.Event, id string) protocol.ErrorCode {
	g := s.groups[id]
	switch {
	case g == nil:
		return protocol.GroupIDNotFound
	case !g.isEmpty():
		return protocol.NonEmptyGroup
	}
	if err := s.deleteOffsets(ev, id, s.offsetKeys(id)); err != nil {
		return coordinator.AppendError(err)
	}
	if err := s.deleteGroup(ev, id, g); err != nil {
		return coordinator.AppendError(err)
	}
	return protocol.None
}

// offsetKeys returns the sorted keys of a group's offsets, including those of open transactions.
func (s *shard) offsetKeys(group string) []offsetKey {
	var keys []offsetKey
	add := func(offsets topicOffsets) {
		for topic, partitions := range offsets {
			for p := range partitions {
				keys = append(keys, offsetKey{topic, p})
			}
		}
	}
	add(s.offsets[group])
	for _, offsets := range s.pending.of(group) {
		add(offsets)
	}
	slices.SortFunc(keys, compareOffsetKeys)
	return slices.Compact(keys)
}

// OffsetDelete handles OffsetDelete v0. Unknown partitions get a partition error, unless a group
// error replaces all partition results. Deleting a missing offset succeeds.
func (c *Coordinator) OffsetDelete(req *kmsg.OffsetDeleteRequest, reply func(*kmsg.OffsetDeleteResponse)) {
	fail := func(code protocol.ErrorCode) {
		resp := kmsg.NewPtrOffsetDeleteResponse()
		resp.ErrorCode = int16(code)
		reply(resp)
	}
	if req.Group == "" {
		fail(protocol.InvalidGroupID)
		return
	}
	resp := c.offsetDeleteResponse(req)
	c.do(c.PartitionFor(req.Group), func(ev *coordinator.Event, s *shard) {
		deleted := s.deleteOffsetsByRequest(ev, req.Group, resp.Topics)
		ev.Answer(func(code protocol.ErrorCode) {
			if code == protocol.None {
				code = deleted
			}
			if code != protocol.None {
				fail(code)
				return
			}
			reply(resp)
		})
	}, fail)
}

// offsetDeleteResponse builds the response in the request's order, and sets the errors of unknown
// partitions.
func (c *Coordinator) offsetDeleteResponse(req *kmsg.OffsetDeleteRequest) *kmsg.OffsetDeleteResponse {
	resp := kmsg.NewPtrOffsetDeleteResponse()
	for i := range req.Topics {
		out := kmsg.OffsetDeleteResponseTopic{Topic: req.Topics[i].Topic}
		info, known := c.cfg.Topics.TopicByName(out.Topic)
		for _, p := range req.Topics[i].Partitions {
			result := kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition}
			if !known || p.Partition < 0 || p.Partition >= info.Partitions {
				result.ErrorCode = int16(protocol.UnknownTopicOrPartition)
			}
			out.Partitions = append(out.Partitions, result)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// deleteOffsetsByRequest deletes the offsets of the partitions that have no error yet. Partitions
// of subscribed topics get GROUP_SUBSCRIBED_TO_TOPIC instead. It returns the top-level error code.
func (s *shard) deleteOffsetsByRequest(ev *coordinator.Event, group string, topics []kmsg.OffsetDeleteResponseTopic) protocol.ErrorCode {
	g := s.groups[group]
	if g == nil {
		return protocol.GroupIDNotFound
	}
	if c, ok := g.(*classicGroup); ok && c.state != stateEmpty && c.protocolType != consumerProtocol {
		return protocol.NonEmptyGroup
	}
	var keys []offsetKey
	for i := range topics {
		t := &topics[i]
		subscribed := g.subscribes(t.Topic)
		for j := range t.Partitions {
			p := &t.Partitions[j]
			switch {
			case p.ErrorCode != 0:
			case subscribed:
				p.ErrorCode = int16(protocol.GroupSubscribedToTopic)
			case s.offsets[group].get(t.Topic, p.Partition) != nil || s.pending.hasOffset(group, t.Topic, p.Partition):
				keys = append(keys, offsetKey{cloneString(t.Topic), p.Partition})
			}
		}
	}
	slices.SortFunc(keys, compareOffsetKeys)
	if err := s.deleteOffsets(ev, group, slices.Compact(keys)); err != nil {
		return coordinator.AppendError(err)
	}
	return protocol.None
}

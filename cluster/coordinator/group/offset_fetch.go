package group

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// Versions of OffsetFetch at which its behaviour changes.
const (
	fetchTopLevelError = 2  // also the first version in which null topics means all topics
	fetchBatch         = 8  // several groups (KIP-709)
	fetchTopicIDs      = 10 // KIP-848
)

// noOffset is returned for a partition without a committed offset.
const noOffset = -1

// fetchTopic is one topic of an OffsetFetch.
type fetchTopic struct {
	name       string
	id         [16]byte // zero: not known
	count      int32    // of its partitions
	partitions []int32
	code       protocol.ErrorCode // if set, the error for all partitions of the topic
}

// fetchOffsets returns one group's offsets for the given topics, or all its offsets if topics is
// nil. An unknown group has no offsets.
func (s *shard) fetchOffsets(group string, topics []fetchTopic, requireStable bool) []kmsg.OffsetFetchResponseGroupTopic {
	committed := s.offsets[group]
	all := topics == nil
	if all {
		topics = s.allTopics(committed)
	}
	out := make([]kmsg.OffsetFetchResponseGroupTopic, 0, len(topics))
	added := newPartitions{s: s, id: group}
	for i := range topics {
		t := &topics[i]
		rt := kmsg.OffsetFetchResponseGroupTopic{
			Topic:      t.name,
			TopicID:    t.id,
			Partitions: make([]kmsg.OffsetFetchResponseGroupTopicPartition, 0, len(t.partitions)),
		}
		cut := s.cutter(t.name)
		for _, p := range t.partitions {
			o := cut.apply(p, committed.get(t.name, p))
			if o != nil && o.isOfOther(t.id) {
				o = nil
			}
			if o == nil && !all && added.has(TopicInfo{t.name, t.id, t.count}, p) {
				o = &committedOffset{leaderEpoch: -1}
			}
			switch {
			case t.code != protocol.None:
				rt.Partitions = append(rt.Partitions, failedPartition(p, t.code))
			case requireStable && s.pending.hasOffset(group, t.name, p):
				rt.Partitions = append(rt.Partitions, failedPartition(p, protocol.UnstableOffsetCommit))
			case o != nil || !all:
				rt.Partitions = append(rt.Partitions, fetchedPartition(p, o))
			}
		}
		out = append(out, rt)
	}
	return out
}

// tagUnmoved adds protocol.TagUnmoved to the result of fetchOffsets.
func (s *shard) tagUnmoved(group string, topics []kmsg.OffsetFetchResponseGroupTopic, nowMs int64) {
	for _, t := range topics {
		for i, p := range t.Partitions {
			if o := s.offsets[group].get(t.Topic, p.Partition); o != nil {
				ms := max(0, nowMs-o.commitMs) + 1000*int64(o.sameSeconds)
				t.Partitions[i].UnknownTags.Set(protocol.TagUnmoved, binary.BigEndian.AppendUint64(nil, uint64(ms)))
			}
		}
	}
}

// isOfOther reports whether the offset was committed for a different topic with the same name.
func (o *committedOffset) isOfOther(id [16]byte) bool {
	var zero [16]byte
	return id != zero && o.topicID != zero && o.topicID != id
}

// allTopics lists the topics and partitions that have offsets, sorted, with the current topic ids.
func (s *shard) allTopics(committed topicOffsets) []fetchTopic {
	topics := make([]fetchTopic, 0, len(committed))
	for name, partitions := range committed {
		info, _ := s.cfg.Topics.TopicByName(name)
		topics = append(topics, fetchTopic{name: name, id: info.ID, partitions: slices.Sorted(maps.Keys(partitions))})
	}
	slices.SortFunc(topics, func(a, b fetchTopic) int { return cmp.Compare(a.name, b.name) })
	return topics
}

func fetchedPartition(p int32, o *committedOffset) kmsg.OffsetFetchResponseGroupTopicPartition {
	out := failedPartition(p, protocol.None)
	if o != nil {
		out.Offset, out.LeaderEpoch = o.offset, o.leaderEpoch
		out.Metadata = &o.metadata
	}
	return out
}

// noMetadata is shared by all responses and must not be modified.
var noMetadata = ""

func failedPartition(p int32, code protocol.ErrorCode) kmsg.OffsetFetchResponseGroupTopicPartition {
	return kmsg.OffsetFetchResponseGroupTopicPartition{
		Partition:   p,
		Offset:      noOffset,
		LeaderEpoch: -1,
		Metadata:    &noMetadata,
		ErrorCode:   int16(code),
	}
}

// fetchTopics resolves the topics that an OffsetFetch requests for a group. It returns nil for a
// request for all topics.
func (c *Coordinator) fetchTopics(version int16, g *kmsg.OffsetFetchRequestGroup) []fetchTopic {
	if g.Topics == nil {
		return nil
	}
	out := make([]fetchTopic, 0, len(g.Topics))
	for i := range g.Topics {
		t := &g.Topics[i]
		info, code := c.resolve(version >= fetchTopicIDs, t.Topic, t.TopicID)
		ft := fetchTopic{name: t.Topic, id: info.ID, count: info.Partitions, partitions: t.Partitions}
		if version >= fetchTopicIDs { // a topic requested by name need not exist
			ft.name, ft.id, ft.code = info.Name, t.TopicID, code
		}
		out = append(out, ft)
	}
	return out
}

// singleGroup converts an OffsetFetch request before v8 to the batched form.
func singleGroup(req *kmsg.OffsetFetchRequest) kmsg.OffsetFetchRequestGroup {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = req.Group
	if req.Topics == nil && req.Version >= fetchTopLevelError {
		return g
	}
	g.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, 0, len(req.Topics))
	for i := range req.Topics {
		g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{
			Topic: req.Topics[i].Topic, Partitions: req.Topics[i].Partitions,
		})
	}
	return g
}

// failFetch sets a group's error code. Versions before v2 have no top-level error, so each
// partition gets the code.
func failFetch(version int16, result *kmsg.OffsetFetchResponseGroup, g *kmsg.OffsetFetchRequestGroup, code protocol.ErrorCode) {
	code = fetchError(code)
	if version >= fetchTopLevelError {
		result.ErrorCode = int16(code)
		return
	}
	for i := range g.Topics {
		rt := kmsg.OffsetFetchResponseGroupTopic{Topic: g.Topics[i].Topic}
		for _, p := range g.Topics[i].Partitions {
			rt.Partitions = append(rt.Partitions, failedPartition(p, code))
		}
		result.Topics = append(result.Topics, rt)
	}
}

// dropUnnamed removes topics without an id from the result of a fetch for all topics. From v10 on,
// the response identifies topics only by id.
func dropUnnamed(version int16, topics []kmsg.OffsetFetchResponseGroupTopic) []kmsg.OffsetFetchResponseGroupTopic {
	if version < fetchTopicIDs {
		return topics
	}
	var zero [16]byte
	out := topics[:0]
	for i := range topics {
		if topics[i].TopicID != zero {
			out = append(out, topics[i])
		}
	}
	return out
}

// fetchResponse builds the response for the given version from the groups' results.
func fetchResponse(version int16, results []kmsg.OffsetFetchResponseGroup) *kmsg.OffsetFetchResponse {
	resp := kmsg.NewPtrOffsetFetchResponse()
	if version >= fetchBatch {
		resp.Groups = results
		return resp
	}
	result := &results[0]
	resp.ErrorCode = result.ErrorCode
	resp.Topics = make([]kmsg.OffsetFetchResponseTopic, 0, len(result.Topics))
	for i := range result.Topics {
		t := kmsg.OffsetFetchResponseTopic{
			Topic:      result.Topics[i].Topic,
			Partitions: make([]kmsg.OffsetFetchResponseTopicPartition, 0, len(result.Topics[i].Partitions)),
		}
		for _, p := range result.Topics[i].Partitions {
			t.Partitions = append(t.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// fetchError maps the error code of an OffsetFetch that could not run, because consumers before Kafka
// 3.9 retry only NOT_COORDINATOR.
func fetchError(code protocol.ErrorCode) protocol.ErrorCode {
	if code == protocol.CoordinatorNotAvailable {
		return protocol.NotCoordinator
	}
	return code
}

package group

import (
	"math"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// Versions of OffsetCommit at which its behaviour changes.
const (
	commitTimestamps    = 1  // the only version with a time for each partition
	commitRetentionLast = 4  // the last version with a retention time
	commitMemberEpoch   = 9  // the generation may be a member epoch (KIP-848)
	commitTopicIDs      = 10 // KIP-848
)

// commitItem is one partition of an offset commit, with a pointer to its error code in the response.
type commitItem struct {
	topic   string
	topicID [16]byte
	count   int32 // of the topic's partitions
	from    *kmsg.OffsetCommitRequestTopicPartition
	code    *int16
}

func (it *commitItem) topicInfo() TopicInfo { return TopicInfo{it.topic, it.topicID, it.count} }

// commitResponse builds the response in the request's order, and returns an item for each partition
// that exists. Unknown partitions already have their error set.
func (c *Coordinator) commitResponse(req *kmsg.OffsetCommitRequest) (*kmsg.OffsetCommitResponse, []commitItem) {
	resp := kmsg.NewPtrOffsetCommitResponse()
	resp.Topics = make([]kmsg.OffsetCommitResponseTopic, len(req.Topics))
	var items []commitItem
	for i := range req.Topics {
		t, out := &req.Topics[i], &resp.Topics[i]
		out.Topic, out.TopicID = t.Topic, t.TopicID
		out.Partitions = make([]kmsg.OffsetCommitResponseTopicPartition, len(t.Partitions))
		info, unknown := c.resolve(req.Version >= commitTopicIDs, t.Topic, t.TopicID)
		for j := range t.Partitions {
			p, result := &t.Partitions[j], &out.Partitions[j]
			result.Partition = p.Partition
			switch {
			case unknown != protocol.None:
				result.ErrorCode = int16(unknown)
			case p.Partition < 0 || p.Partition >= info.Partitions:
				result.ErrorCode = int16(protocol.UnknownTopicOrPartition)
			case c.metadataTooLarge(deref(p.Metadata)):
				result.ErrorCode = int16(protocol.OffsetMetadataTooLarge)
				// The group still validates this partition, so that a fencing error takes precedence.
				fallthrough
			default:
				items = append(items, commitItem{topic: info.Name, topicID: info.ID, count: info.Partitions, from: p, code: &result.ErrorCode})
			}
		}
	}
	return resp, items
}

// resolve looks up a topic by id or by name.
func (c *Coordinator) resolve(byID bool, name string, id [16]byte) (TopicInfo, protocol.ErrorCode) {
	if byID {
		if info, ok := c.cfg.Topics.TopicByID(id); ok {
			return info, protocol.None
		}
		return TopicInfo{}, protocol.UnknownTopicID
	}
	if info, ok := c.cfg.Topics.TopicByName(name); ok {
		return info, protocol.None
	}
	return TopicInfo{}, protocol.UnknownTopicOrPartition
}

// metadataTooLarge checks the length in UTF-16 code units, as Kafka does. A string that does not
// fit the record format is too large regardless of the limit.
func (c *Coordinator) metadataTooLarge(metadata string) bool {
	limit := c.cfg.OffsetMetadataMaxBytes
	if len(metadata) > math.MaxInt16 {
		return true
	}
	return len(metadata) > limit && len(utf16.Encode([]rune(metadata))) > limit
}

// commitOffsets writes the items' offsets and sets their codes.
func (s *shard) commitOffsets(ev *coordinator.Event, req *kmsg.OffsetCommitRequest, items []commitItem) {
	s.checkItems(ev, req.Group, items, &committer{
		memberID: req.MemberID, instanceID: req.InstanceID, epoch: req.Generation, version: req.Version,
	})
	nowMs := ev.NowMs()
	expireMs := int64(noTimestamp)
	if req.Version <= commitRetentionLast && req.RetentionTimeMillis != noTimestamp {
		expireMs = nowMs + req.RetentionTimeMillis
	}
	refuseTooMany(ev, req.Group, items)
	records, added := make([]coordinator.Record, 0, len(items)), newPartitions{s: s, id: req.Group}
	for _, it := range items {
		if *it.code != 0 {
			continue
		}
		commitMs := nowMs
		if req.Version == commitTimestamps && it.from.Timestamp != noTimestamp {
			commitMs = it.from.Timestamp
		}
		records = append(records, offsetRecord(req.Group, it.topic, it.from.Partition, &committedOffset{
			offset:      it.from.Offset,
			leaderEpoch: it.from.LeaderEpoch,
			metadata:    deref(it.from.Metadata),
			commitMs:    commitMs,
			expireMs:    expireMs,
			topicID:     it.topicID,
			accounted:   added.toNote(it, expireMs),
		}))
	}
	if len(records) == 0 {
		return
	}
	if err := ev.Write(records...); err != nil {
		setCodes(items, coordinator.AppendError(err))
		return
	}
	s.metrics.OffsetCommits.Add(int64(len(records)))
}

// refuseTooMany fails a commit that cannot fit in one batch. Each record repeats the group id and
// topic name, so the records can be far larger than the request.
func refuseTooMany(ev *coordinator.Event, group string, items []commitItem) {
	bytes := 0
	for _, it := range items {
		if *it.code == 0 {
			bytes += len(group) + len(it.topic)
		}
	}
	if err := ev.CheckSize(bytes); err != nil {
		setCodes(items, coordinator.AppendError(err))
	}
}

// checkItems validates the commit by c, and sets the error code of all items if it is rejected.
func (s *shard) checkItems(ev *coordinator.Event, group string, items []commitItem, c *committer) {
	check, code := s.checkCommit(ev, group, c)
	if code == protocol.None {
		code = protocol.CodeOf(s.admitCommit(group, items))
	}
	if code != protocol.None {
		setCodes(items, code)
		return
	}
	if check == nil {
		return
	}
	for _, it := range items { // as in Kafka, one rejected partition fails the whole commit
		if code := check(it.topicID, it.from.Partition); code != protocol.None {
			setCodes(items, code)
			return
		}
	}
}

// checkCommit validates a commit against its group. A commit without a generation is valid for an
// unknown group, and creates a simple group.
func (s *shard) checkCommit(ev *coordinator.Event, group string, c *committer) (commitCheck, protocol.ErrorCode) {
	g := s.groups[group]
	switch {
	case g != nil:
		return g.checkCommit(ev, s, c)
	case c.epoch < 0:
		return nil, protocol.None
	case c.version >= commitMemberEpoch:
		return nil, protocol.GroupIDNotFound
	default:
		return nil, protocol.IllegalGeneration
	}
}

func setCodes(items []commitItem, code protocol.ErrorCode) {
	for _, it := range items {
		*it.code = int16(code)
	}
}

package group

import (
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/internal/planted"
)

// noProducer marks records that no producer wrote.
const noProducer = -1

// committedOffset is one committed offset (Kafka's OffsetAndMetadata).
type committedOffset struct {
	offset      int64
	leaderEpoch int32 // -1: not given
	copied      bool  // by a cluster link
	// transactional means that its record is part of a transaction.
	transactional bool
	// sameSeconds is for how long before commitMs the group has committed this offset again and again, at least.
	sameSeconds uint16
	metadata    string
	commitMs    int64
	expireMs    int64    // noTimestamp unless the commit set a retention time
	topicID     [16]byte // zero if unknown, as in records from before Kafka 4.1
	logOffset   int64    // offset of the commit's record
	absentMs    int64    // of a copy: how long the source is known to have lacked it; see offset_absent.go
	accounted   int32    // how many of the topic's partitions are not new to the group, or 0 if unknown; see offset_start.go
	// source is nil unless a link copies the offset in both directions; see offset_return.go.
	source *sourceOffset
}

// expired reports whether the offset has expired: at its own expiry time if it has one, or else at
// baseMs plus retention.
func (o *committedOffset) expired(nowMs, baseMs int64, retention time.Duration) bool {
	if o.expireMs != noTimestamp {
		return nowMs >= o.expireMs
	}
	return nowMs-baseMs >= retention.Milliseconds()
}

// topicOffsets holds the offsets of one group: topic, then partition.
type topicOffsets map[string]map[int32]*committedOffset

func (t topicOffsets) get(topic string, partition int32) *committedOffset {
	return t[topic][partition]
}

// set stores an offset and returns by how many bytes t has grown.
func (t topicOffsets) set(topic string, partition int32, o *committedOffset) (bytes int) {
	byPartition := t[topic]
	if byPartition == nil {
		byPartition = make(map[int32]*committedOffset)
		t[topic], bytes = byPartition, topicBytes+len(topic)
	}
	bytes += o.cost() - byPartition[partition].cost()
	byPartition[partition] = o
	return bytes
}

// remove deletes an offset, if it exists, and returns by how many bytes t has shrunk.
func (t topicOffsets) remove(topic string, partition int32) (bytes int) {
	byPartition := t[topic]
	bytes = byPartition[partition].cost()
	if delete(byPartition, partition); bytes > 0 && len(byPartition) == 0 {
		delete(t, topic)
		bytes += topicBytes + len(topic)
	}
	return bytes
}

// hasOffsets reports whether the group has offsets, committed or pending.
func (s *shard) hasOffsets(group string) bool {
	return len(s.offsets[group]) > 0 || s.pending.has(group)
}

// setOffset applies a commit.
func (s *shard) setOffset(group, topic string, partition int32, o *committedOffset) {
	t := s.offsets[group]
	if t == nil {
		t = make(topicOffsets)
		s.offsets[group] = t
	}
	if old := t.get(topic, partition); old == nil {
		s.countOffsets(+1)
	} else {
		o.inherit(old)
	}
	s.charge(t.set(topic, partition, o))
	s.commitMs[group] = max(s.commitMs[group], o.commitMs)
}

// inherit takes over what a commit does not store from the offset that it replaces.
func (o *committedOffset) inherit(old *committedOffset) {
	if old.offset == o.offset && old.topicID == o.topicID {
		o.sameSeconds = uint16(min(max(int64(old.sameSeconds)+o.commitMs/1000-old.commitMs/1000, 0), math.MaxUint16))
	}
	if o.source == nil && !o.copied {
		o.source = old.source
	}
}

// countOffsets updates the offset count. A shard contributes to the gauge only between Loaded and Unloaded.
func (s *shard) countOffsets(by int64) {
	s.offsetCount += by
	if s.loaded {
		s.metrics.Offsets.Add(by)
	}
}

// removeOffset applies a tombstone, which also removes the partition's pending offsets.
func (s *shard) removeOffset(group, topic string, partition int32) {
	if t := s.offsets[group]; t.get(topic, partition) != nil {
		s.charge(-t.remove(topic, partition))
		s.countOffsets(-1)
		if len(t) == 0 {
			delete(s.offsets, group)
			delete(s.commitMs, group)
		}
	}
	s.charge(-s.pending.remove(group, topic, partition))
}

// readOffset decodes an offset commit record; the value is empty for a tombstone.
func readOffset(k, v []byte) (key kmsg.OffsetCommitKey, value kmsg.OffsetCommitValue, err error) {
	if err := key.ReadFrom(k); err != nil {
		return key, value, fmt.Errorf("offset commit key: %w", err)
	}
	if v == nil {
		return key, value, nil
	}
	if err := offsetCommitSchema.Check(v); err != nil {
		return key, value, fmt.Errorf("offset of %s-%d: %w", key.Topic, key.Partition, err)
	}
	err = value.ReadFrom(v)
	return key, value, err
}

// replayOffset applies an offset commit record. A transactional offset stays pending until its
// transaction ends. An unknown group is created as a simple group.
func (s *shard) replayOffset(r coordinator.ReplayedRecord) error {
	key, value, err := readOffset(r.Key, r.Value)
	if err != nil {
		return err
	}
	if r.Value == nil {
		s.removeOffset(key.Group, key.Topic, key.Partition)
		return nil
	}
	if s.groups[key.Group] == nil {
		s.setGroup(key.Group, newClassicGroup(key.Group, s.cfg.Majority.Latest(s.cfg.Clock.Now()).UnixMilli()))
	}
	o := &committedOffset{
		offset:      value.Offset,
		leaderEpoch: -1,
		metadata:    value.Metadata,
		commitMs:    value.CommitTimestamp,
		expireMs:    noTimestamp,
		topicID:     value.TopicID,
		logOffset:   r.Offset,
		accounted:   accountedIn(&value),
		source:      sourceOffsetIn(&value),
	}
	if o.copied = value.LeaderEpoch == copiedEpoch; value.Version >= 3 && !o.copied {
		o.leaderEpoch = value.LeaderEpoch
	}
	if o.copied {
		o.absentMs = absenceIn(&value)
	}
	o.transactional = r.ProducerID != noProducer
	if value.Version == offsetValueExpiring {
		o.expireMs = value.ExpireTimestamp
	}
	if r.ProducerID == noProducer || planted.Is(planted.OffsetsAtOnce) {
		s.setOffset(key.Group, key.Topic, key.Partition, o)
		return nil
	}
	s.charge(s.pending.set(r.ProducerID, r.ProducerEpoch, key.Group, key.Topic, key.Partition, o))
	return nil
}

// ReplayEndTransaction implements coordinator.State. It commits or discards the producer's pending
// offsets. A pending offset does not overwrite a commit that is later in the log, so the result is
// the same after compaction.
func (s *shard) ReplayEndTransaction(producerID int64, _ int16, commit bool) error {
	s.invalidateVerifications(producerID)
	for group, topics := range s.pending.end(producerID) {
		for topic, partitions := range topics {
			for partition, o := range partitions {
				s.charge(-topics.remove(topic, partition))
				if old := s.offsets[group].get(topic, partition); commit && (old == nil || old.logOffset < o.logOffset) {
					s.setOffset(group, topic, partition, o)
				}
			}
		}
	}
	return nil
}

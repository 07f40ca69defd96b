package controller

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// ElectionType says which replicas may become leader (KIP-460), with Kafka's codes.
type ElectionType int8

// The kinds of elections.
const (
	// ElectPreferred makes the first replica the leader, if it is in sync.
	ElectPreferred ElectionType = 0
	// ElectUnclean makes any replica the leader of a partition without one; records
	// may be lost.
	ElectUnclean ElectionType = 1
)

// TopicPartitions names partitions of one topic.
type TopicPartitions struct {
	Topic      string
	Partitions []int32
}

// Outcomes is the answer to a whole request; with an Err nothing was done, as far as is known.
type Outcomes struct {
	Topics []PartitionsOutcome
	Err    *protocol.Error
}

// PartitionsOutcome is the answer for some partitions of one topic.
type PartitionsOutcome struct {
	Topic      string
	Partitions []PartitionOutcome
}

// PartitionOutcome is the answer for one partition; Err is nil for success.
type PartitionOutcome struct {
	Index int32
	Err   *protocol.Error
}

// ElectLeaders elects leaders of the partitions named, each independently of the
// others. done gets one outcome for each in the order given. With nil it does so
// for all there are, and leaves out those that need no election. The error is that
// of the whole request; after the timeout leaders may still be elected.
func (c *Controller) ElectLeaders(timeout time.Duration, kind ElectionType, topics []TopicPartitions, done func(Outcomes)) {
	var outcomes []PartitionsOutcome
	c.execute(timeout, func(image *metadata.MetadataImage) []metadata.Record {
		var records []metadata.Record
		outcomes, records = planElections(image, kind, topics)
		return records
	}, func(err error) {
		if err != nil {
			done(Outcomes{Err: asError(err)})
			return
		}
		done(Outcomes{Topics: outcomes})
	})
}

func planElections(image *metadata.MetadataImage, kind ElectionType, topics []TopicPartitions) (outcomes []PartitionsOutcome, records []metadata.Record) {
	all := topics == nil
	if all {
		topics = everyPartition(image)
	}
	for _, t := range topics {
		o := PartitionsOutcome{Topic: t.Topic}
		for _, index := range t.Partitions {
			change, err := planElection(image, kind, t.Topic, index)
			if err == nil && len(records) == metadata.MaxRecordsPerBatch {
				err = errTooLarge
			}
			if err == nil {
				records = append(records, change)
			}
			if all && err != nil && err.Code == protocol.ElectionNotNeeded {
				continue
			}
			o.Partitions = append(o.Partitions, PartitionOutcome{index, err})
		}
		outcomes = append(outcomes, o)
	}
	return outcomes, records
}

func everyPartition(image *metadata.MetadataImage) []TopicPartitions {
	var out []TopicPartitions
	for t := range image.Topics() {
		p := TopicPartitions{Topic: t.Name}
		for i := range t.Partitions {
			p.Partitions = append(p.Partitions, int32(i))
		}
		out = append(out, p)
	}
	return out
}

// planElection returns the record that gives one partition its new leader.
func planElection(image *metadata.MetadataImage, kind ElectionType, topic string, index int32) (metadata.Record, *protocol.Error) {
	t, ok := image.Topic(topic)
	if !ok {
		return nil, protocol.Errorf(protocol.UnknownTopicOrPartition, "No such topic as %.*s", protocol.MaxTopicNameLength, topic)
	}
	if index < 0 || int(index) >= len(t.Partitions) {
		return nil, protocol.Errorf(protocol.UnknownTopicOrPartition, "No such partition as %s-%d", topic, index)
	}
	p := t.Partitions[index]
	none := protocol.PreferredLeaderNotAvailable
	if kind == ElectUnclean {
		none = protocol.EligibleLeadersNotAvailable
	}
	if kind == ElectPreferred && p.Leader == p.Replicas[0] || kind == ElectUnclean && p.Leader != metadata.NoLeader {
		return nil, unknown(protocol.ElectionNotNeeded)
	}
	leader, inSync := chooseLeader(image, kind, p)
	if leader == metadata.NoLeader {
		return nil, unknown(none)
	}
	change := &metadata.PartitionChangeRecord{TopicID: t.ID, Index: index, Leader: &leader}
	if !inSync { // nothing any other replica has counts from now on
		change.ISR = []int32{leader}
		finishByElection(image, p, change)
	}
	return change, nil
}

// chooseLeader finds the broker to lead p: an active one in sync, the preferred
// replica first; else an eligible one; in an unclean election else any active
// replica. inSync is false when the leader is the only one in sync from now on.
func chooseLeader(image *metadata.MetadataImage, kind ElectionType, p *metadata.Partition) (leader int32, inSync bool) {
	for at, id := range p.Replicas {
		if eligible(image, p, at) && slices.Contains(p.ISR, id) && (id == p.Replicas[0] || p.Leader == metadata.NoLeader) {
			return id, true
		}
	}
	if p.Leader == metadata.NoLeader {
		if id := fromEligible(image, p); id != metadata.NoLeader {
			return id, false
		}
	}
	if kind == ElectUnclean {
		return uncleanLeader(image, p), false
	}
	return metadata.NoLeader, false
}

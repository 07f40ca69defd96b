package controller

import (
	"time"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// ElectionType selects which replicas may become leader (KIP-460). The values are Kafka's.
type ElectionType int8

// The kinds of elections.
const (
	// ElectPreferred makes the preferred replica the leader, if it is in sync.
	ElectPreferred ElectionType = 0
	// ElectUnclean lets any replica become the leader of a leaderless partition. Records may be lost.
	ElectUnclean ElectionType = 1
)

// TopicPartitions names partitions of one topic.
type TopicPartitions struct {
	Topic      string
	Partitions []int32
}

// Outcomes is the result of a whole request. If Err is set, no change is known to have been made.
type Outcomes struct {
	Topics []PartitionsOutcome
	Err    *protocol.Error
}

// PartitionsOutcome holds the results for partitions of one topic.
type PartitionsOutcome struct {
	Topic      string
	Partitions []PartitionOutcome
}

// PartitionOutcome is the result for one partition; Err is nil on success.
type PartitionOutcome struct {
	Index int32
	Err   *protocol.Error
}

// ElectLeaders elects a leader for each given partition independently. done gets one outcome per
// partition, in request order. If topics is nil, it covers all partitions and omits those that need no
// election. Outcomes.Err applies to the whole request; after a timeout leaders may still be elected.
func (c *Controller) ElectLeaders(timeout time.Duration, kind ElectionType, topics []TopicPartitions, done func(Outcomes)) {
	var outcomes []PartitionsOutcome
	plan := func(plan *elect.Plan) (records []metadata.Record) {
		outcomes, records = planElections(plan, kind, topics)
		return records
	}
	c.executeOperation(timeout, &operation{plan: plan, elects: true}, func(err error) {
		if err != nil {
			done(Outcomes{Err: asError(err)})
			return
		}
		done(Outcomes{Topics: outcomes})
	})
}

func planElections(plan *elect.Plan, kind ElectionType,
	topics []TopicPartitions) (outcomes []PartitionsOutcome, records []metadata.Record) {
	all := topics == nil
	if all {
		topics = everyPartition(plan.Image)
	}
	for _, t := range topics {
		o := PartitionsOutcome{Topic: t.Topic}
		for _, index := range t.Partitions {
			change, err := planElection(plan, kind, t.Topic, index)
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
func planElection(plan *elect.Plan, kind ElectionType, topic string,
	index int32) (metadata.Record, *protocol.Error) {
	t, ok := plan.Image.Topic(topic)
	if !ok {
		return nil, protocol.Errorf(protocol.UnknownTopicOrPartition, "No such topic as %.*s", protocol.MaxTopicNameLength, topic)
	}
	if index < 0 || int(index) >= len(t.Partitions) {
		return nil, protocol.Errorf(protocol.UnknownTopicOrPartition, "No such partition as %s-%d", topic, index)
	}
	if kind == ElectPreferred {
		return plan.Preferred(t, index)
	}
	return plan.Unclean(t, index)
}

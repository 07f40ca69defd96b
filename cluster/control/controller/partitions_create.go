package controller

import (
	"time"

	"kserver/cluster/control/balancer"
	"kserver/cluster/metadata"
	"kserver/cluster/policy"
	"kserver/protocol"
)

// NewPartitions is one topic of a CreatePartitions request.
type NewPartitions struct {
	Name string
	// Count is the total number of partitions after the change.
	Count int32
	// Assignments lists the replicas of each new partition, in order. If it is nil, the controller
	// places them. An empty, non-nil slice is an error.
	Assignments [][]int32
}

// PartitionsResult is the result for one topic.
type PartitionsResult struct {
	Name string
	Err  *protocol.Error
}

// CreatePartitions adds partitions to each topic independently. done gets the results in request
// order; a duplicate topic name gets a single result, an error. With validateOnly nothing is changed.
// After the timeout every result is REQUEST_TIMED_OUT, but the partitions may still be created.
func (c *Controller) CreatePartitions(timeout time.Duration, topics []NewPartitions, validateOnly bool, permit Permit, done func([]PartitionsResult)) {
	changeEach(c, timeout, validateOnly,
		func(image *metadata.MetadataImage) ([]PartitionsResult, []metadata.Record) {
			return c.planNewPartitions(image, topics, permit)
		},
		func(err error) []PartitionsResult { return failNewPartitions(topics, err) }, done)
}

// failNewPartitions returns the same error for every topic of a request.
func failNewPartitions(topics []NewPartitions, err error) []PartitionsResult {
	results := make([]PartitionsResult, len(topics))
	for i := range topics {
		results[i] = PartitionsResult{Name: topics[i].Name, Err: asError(err)}
	}
	return results
}

func (c *Controller) planNewPartitions(image *metadata.MetadataImage, topics []NewPartitions, permit Permit) ([]PartitionsResult, []metadata.Record) {
	times := make(map[string]int, len(topics))
	for i := range topics {
		times[topics[i].Name]++
	}
	results := make([]PartitionsResult, 0, len(topics))
	var records []metadata.Record
	pl, pinned, guard := c.newPlacer(image), balancer.NewPinning(image), policy.NewGuard(image)
	for i := range topics {
		t := &topics[i]
		switch n := times[t.Name]; {
		case n == 0: // duplicate, already has a result
			continue
		case n > 1:
			times[t.Name] = 0
			results = append(results, PartitionsResult{t.Name, protocol.Errorf(protocol.InvalidRequest, "Duplicate topic name.")})
			continue
		}
		added, err := planAddedPartitions(image, pl, t, metadata.MaxRecordsPerBatch-len(records))
		if err == errTooLarge {
			return failNewPartitions(topics, err), nil
		}
		if err == nil {
			err = guard.Admit(metadata.TopicResource(t.Name), added)
		}
		if err == nil {
			err = permit.check(len(added))
		}
		if err == nil {
			records = append(records, added...)
		}
		results = append(results, PartitionsResult{t.Name, err})
		if topic, _ := image.Topic(t.Name); err == nil && t.Assignments != nil {
			pinned.Add(topic, int32(len(topic.Partitions)), t.Count)
		}
	}
	return results, append(records, pinned.Records()...)
}

// planAddedPartitions validates one topic and returns the records of its new partitions. It returns errTooLarge
// if there would be more records than available.
func planAddedPartitions(image *metadata.MetadataImage, pl *placer, t *NewPartitions, available int) ([]metadata.Record, *protocol.Error) {
	topic, ok := image.Topic(t.Name)
	if !ok {
		return nil, &protocol.Error{Code: protocol.UnknownTopicOrPartition}
	}
	have := len(topic.Partitions)
	switch {
	case int(t.Count) == have:
		return nil, protocol.Errorf(protocol.InvalidPartitions, "Topic already has %d partition(s).", have)
	case holdsRegistry(image, topic):
		return nil, errSplitRegistry
	case image.Mirror(topic).ReadOnly():
		return nil, errGrowMirror
	case int(t.Count) < have:
		return nil, protocol.Errorf(protocol.InvalidPartitions,
			"The topic %s currently has %d partition(s); %d would not be an increase.", t.Name, have, t.Count)
	}
	more := int(t.Count) - have
	if t.Assignments != nil && len(t.Assignments) != more {
		return nil, protocol.Errorf(protocol.InvalidReplicaAssignment,
			"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.", more, len(t.Assignments))
	}
	if more > available {
		return nil, errTooLarge
	}
	added, err := placeAddedPartitions(image, pl, topic, t, more)
	if err != nil {
		return nil, err
	}
	records := make([]metadata.Record, len(added))
	for i, p := range added {
		// The bucket may have this partition from before a restore to a point that lacked it. With this epoch, it begins empty.
		p.LeaderEpoch = image.Rewind(metadata.PartitionID{TopicID: topic.ID, Index: int32(have + i)}).LeaderEpoch
		records[i] = &metadata.PartitionRecord{TopicID: topic.ID, Index: int32(have + i), Partition: *p}
	}
	return records, nil
}

// placeAddedPartitions places the new partitions of a topic: as the request says, or with
// as many replicas as the topic's first partition has.
func placeAddedPartitions(image *metadata.MetadataImage, pl *placer, topic *metadata.Topic, t *NewPartitions, more int) ([]*metadata.Partition, *protocol.Error) {
	have, factor := len(topic.Partitions), len(topic.Partitions[0].Target())
	if t.Assignments == nil {
		return pl.add(topic, more, factor)
	}
	added := make([]*metadata.Partition, 0, more)
	for i, brokers := range t.Assignments {
		p, err := assignNew(image, Assignment{Partition: int32(have + i), Brokers: brokers}, factor)
		if err != nil {
			return nil, err
		}
		added = append(added, p)
	}
	return added, nil
}

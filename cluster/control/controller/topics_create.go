package controller

import (
	"errors"
	"slices"
	"strings"
	"time"

	"kserver/cluster/control/balancer"
	"kserver/cluster/metadata"
	"kserver/cluster/policy"
	"kserver/protocol"
)

// maxPartitionsPerRequest bounds the partitions one request may create (Kafka's
// ReplicationControlManager.MAX_PARTITIONS_PER_BATCH).
const maxPartitionsPerRequest = 10_000

// CreatableTopic is one topic of a CreateTopics request.
type CreatableTopic struct {
	Name string
	// NumPartitions and ReplicationFactor are -1 for the broker's default. Both must be -1 if
	// Assignments is set.
	NumPartitions     int32
	ReplicationFactor int16
	Assignments       []Assignment
	Configs           []TopicSetting
}

// Assignment is the manual replica assignment of one partition.
type Assignment struct {
	Partition int32
	Brokers   []int32
}

// TopicSetting is one topic config. A nil Value is an error.
type TopicSetting struct {
	Name  string
	Value *string
}

// TopicResult is the result for one topic.
type TopicResult struct {
	Name string
	// Topic is the created topic or, with validateOnly, the topic that would have been created. It is
	// nil on error.
	Topic *metadata.Topic
	Err   *protocol.Error
}

// CreateTopics creates each topic independently. done gets the results in request order; a duplicate
// topic name gets a single result, an error. With validateOnly nothing is changed. After the timeout
// every result is REQUEST_TIMED_OUT, but the topics may still be created. As in all admin methods,
// done is called once and must not block.
func (c *Controller) CreateTopics(timeout time.Duration, topics []CreatableTopic, validateOnly bool, permit Permit, done func([]TopicResult)) {
	changeEach(c, timeout, validateOnly,
		func(image *metadata.MetadataImage) ([]TopicResult, []metadata.Record) {
			return c.planTopics(image, topics, permit)
		},
		func(err error) []TopicResult { return failTopics(topics, err) }, done)
}

// failTopics returns the same error for every topic of a request.
func failTopics(topics []CreatableTopic, err error) []TopicResult {
	results := make([]TopicResult, len(topics))
	for i := range topics {
		results[i] = TopicResult{Name: topics[i].Name, Err: asError(err)}
	}
	return results
}

// asError converts err to a protocol error for a client.
func asError(err error) *protocol.Error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*protocol.Error](err); ok {
		return e
	}
	return &protocol.Error{Code: protocol.CodeOf(err)}
}

// planTopics validates a request and returns its results and the records that create the valid topics,
// in Kafka's order: topic, configs, partitions.
func (c *Controller) planTopics(image *metadata.MetadataImage, topics []CreatableTopic, permit Permit) ([]TopicResult, []metadata.Record) {
	if c.countPartitions(topics) > maxPartitionsPerRequest {
		return failTopics(topics, protocol.Errorf(protocol.PolicyViolation, "Excessively large number of partitions per request.")), nil
	}
	times := make(map[string]int, len(topics))
	for i := range topics {
		times[topics[i].Name]++
	}
	results := make([]TopicResult, 0, len(topics))
	var records, notes []metadata.Record
	var all []*metadata.Topic
	pl, pinned, guard := c.newPlacer(image), balancer.NewPinning(image), policy.NewGuard(image)
	reserved := c.cfg.Reservations(image)
	for i := range topics {
		t := &topics[i]
		switch n := times[t.Name]; {
		case n == 0: // duplicate, already has a result
			continue
		case n > 1:
			times[t.Name] = 0
			results = append(results, TopicResult{Name: t.Name, Err: protocol.Errorf(protocol.InvalidRequest, "Duplicate topic name.")})
			continue
		}
		created, err := c.planTopic(image, pl, t)
		if err == nil {
			err = reserved(t.Name)
		}
		var planned []metadata.Record
		if err == nil {
			planned = appendTopic(nil, created)
			err = guard.Admit(metadata.TopicResource(t.Name), planned)
		}
		if err == nil {
			err = permit.check(len(created.Partitions))
		}
		if err != nil {
			results = append(results, TopicResult{Name: t.Name, Err: err})
			continue
		}
		results, all = append(results, TopicResult{Name: t.Name, Topic: created}), append(all, created)
		records, notes = append(records, planned...), append(notes, c.noteGrowing(image, t, created)...)
		if len(t.Assignments) > 0 {
			pinned.Add(created, 0, int32(len(created.Partitions)))
		}
	}
	return results, withDefaultBackup(image, slices.Concat(records, pinned.Records(), notes), all...)
}

// countPartitions returns the maximum number of partitions that a request can create.
func (c *Controller) countPartitions(topics []CreatableTopic) int64 {
	var n int64
	for i := range topics {
		switch t := &topics[i]; {
		case len(t.Assignments) > 0:
			n += int64(len(t.Assignments))
		case t.NumPartitions == -1:
			n += int64(c.cfg.NumPartitions)
		case t.NumPartitions > 0:
			n += int64(t.NumPartitions)
		}
	}
	return n
}

// appendTopic appends the records that create t.
func appendTopic(records []metadata.Record, t *metadata.Topic) []metadata.Record {
	records = append(records, &metadata.TopicRecord{Name: t.Name, ID: t.ID})
	resource := metadata.TopicResource(t.Name)
	for _, name := range sortedKeys(t.Configs) {
		value := t.Configs[name]
		records = append(records, &metadata.ConfigRecord{Resource: resource, Name: name, Value: &value})
	}
	for i, p := range t.Partitions {
		records = append(records, &metadata.PartitionRecord{TopicID: t.ID, Index: int32(i), Partition: *p})
	}
	return records
}

// planTopic validates one topic and returns the topic to create.
func (c *Controller) planTopic(image *metadata.MetadataImage, pl *placer, t *CreatableTopic) (*metadata.Topic, *protocol.Error) {
	if err := checkNewName(image, t.Name); err != nil {
		return nil, err
	}
	configs, err := c.topicConfigs(t.Configs)
	if err != nil {
		return nil, err
	}
	if err := CheckOwnSettings(image, nil, configs); err != nil {
		return nil, err
	}
	if err := CheckTiering(image, t.Name, configs); err != nil {
		return nil, err
	}
	if err := CheckSchemaSettings(image, t.Name, configs); err != nil {
		return nil, err
	}
	partitions, err := c.planPartitions(image, pl, t, configs)
	if err != nil {
		return nil, err
	}
	id, randomErr := metadata.NewUUID(c.cfg.Random)
	if randomErr != nil {
		c.log.Error("cannot create a topic: failed to generate a random id", "topic", t.Name, "err", randomErr)
		return nil, &protocol.Error{Code: protocol.UnknownServerError}
	}
	for _, p := range partitions {
		p.LeaderEpoch = c.cfg.FirstLeaderEpoch
	}
	return &metadata.Topic{Name: t.Name, ID: id, Internal: protocol.IsInternalTopic(t.Name), Partitions: partitions, Configs: configs}, nil
}

// checkNewName checks the name of a new topic.
func checkNewName(image *metadata.MetadataImage, name string) *protocol.Error {
	if name == protocol.ClusterMetadataTopic {
		return protocol.Errorf(protocol.InvalidRequest, "Creation of internal topic %s is prohibited.", protocol.ClusterMetadataTopic)
	}
	if _, ok := image.Topic(name); ok {
		return protocol.Errorf(protocol.TopicAlreadyExists, "Topic '%s' already exists.", name)
	}
	if err := protocol.ValidateTopicName(name); err != nil {
		return asError(err)
	}
	if other, ok := image.Collision(name); ok {
		return protocol.Errorf(protocol.InvalidTopicException, "Topic '%s' collides with existing topic: %s", name, other.Name)
	}
	return nil
}

// topicConfigs checks the settings of a new topic.
func (c *Controller) topicConfigs(settings []TopicSetting) (map[string]string, *protocol.Error) {
	if len(settings) == 0 {
		return nil, nil
	}
	configs := make(map[string]string, len(settings))
	var null []string
	for _, s := range settings {
		if s.Value == nil {
			null = append(null, s.Name)
			continue
		}
		configs[s.Name] = *s.Value
	}
	if len(null) > 0 {
		return nil, protocol.Errorf(protocol.InvalidConfig, "Null value not supported for topic configs: %s", strings.Join(null, ","))
	}
	if err := c.cfg.ValidateTopic(configs); err != nil {
		return nil, asError(err)
	}
	return configs, nil
}

// planPartitions places the partitions of a new topic.
func (c *Controller) planPartitions(image *metadata.MetadataImage, pl *placer, t *CreatableTopic, configs map[string]string) (
	[]*metadata.Partition, *protocol.Error,
) {
	if len(t.Assignments) > 0 {
		return planAssignments(image, t)
	}
	if t.ReplicationFactor < -1 || t.ReplicationFactor == 0 {
		return nil, protocol.Errorf(protocol.InvalidReplicationFactor, "Replication factor must be larger than 0, or -1 to use the default value.")
	}
	if t.NumPartitions < -1 || t.NumPartitions == 0 {
		return nil, protocol.Errorf(protocol.InvalidPartitions, "Number of partitions was set to an invalid non-positive value.")
	}
	count, factor := t.NumPartitions, t.ReplicationFactor
	if count == -1 {
		count = c.cfg.NumPartitions
	}
	if factor == -1 {
		factor = c.cfg.ReplicationFactor
		if c.cfg.FitFactor {
			factor = int16(max(1, min(int(factor), pl.open())))
		}
	}
	placed, err := pl.add(&metadata.Topic{Configs: configs}, int(count), int(factor))
	if err == errTooLarge {
		return nil, err
	}
	if err != nil {
		return nil, protocol.Errorf(err.Code, "Unable to replicate the partition %d time(s): %s", factor, err.Message)
	}
	return placed, nil
}

// planAssignments validates the manual assignments of a new topic and returns its partitions.
func planAssignments(image *metadata.MetadataImage, t *CreatableTopic) ([]*metadata.Partition, *protocol.Error) {
	const manual = "A manual partition assignment was specified, but "
	if t.ReplicationFactor != -1 {
		return nil, protocol.Errorf(protocol.InvalidRequest, manual+"replication factor was not set to -1.")
	}
	if t.NumPartitions != -1 {
		return nil, protocol.Errorf(protocol.InvalidRequest, manual+"numPartitions was not set to -1.")
	}
	byIndex := make(map[int32]*metadata.Partition, len(t.Assignments))
	factor := 0
	for _, a := range t.Assignments {
		if byIndex[a.Partition] != nil {
			return nil, protocol.Errorf(protocol.InvalidReplicaAssignment, "Found multiple manual partition assignments for partition %d", a.Partition)
		}
		p, err := assignNew(image, a, factor)
		if err != nil {
			return nil, err
		}
		byIndex[a.Partition], factor = p, len(a.Brokers)
	}
	partitions := make([]*metadata.Partition, len(byIndex))
	for i := range partitions {
		if partitions[i] = byIndex[int32(i)]; partitions[i] == nil {
			return nil, protocol.Errorf(protocol.InvalidReplicaAssignment, "partitions should be a consecutive 0-based integer sequence")
		}
	}
	return partitions, nil
}

func sortedKeys(m map[string]string) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// assign validates one manual assignment and returns the partition. factor is the replication factor
// of the topic's other partitions, or 0 for the first partition.
func assign(image *metadata.MetadataImage, a Assignment, factor int) (*metadata.Partition, *protocol.Error) {
	const manual = "The manual partition assignment includes "
	refuse := func(format string, args ...any) (*metadata.Partition, *protocol.Error) {
		return nil, protocol.Errorf(protocol.InvalidReplicaAssignment, format, args...)
	}
	if len(a.Brokers) == 0 {
		return refuse(manual + "an empty replica list.")
	}
	sorted := slices.Sorted(slices.Values(a.Brokers))
	for i, id := range sorted {
		if _, ok := image.Broker(id); !ok {
			return refuse(manual+"broker %d, but no such broker is registered.", id)
		}
		if i > 0 && sorted[i-1] == id {
			return refuse(manual+"the broker %d more than once.", id)
		}
	}
	if factor > 0 && len(sorted) != factor {
		return refuse(manual+"a partition with %d replica(s), but this is not consistent with previous partitions, which have %d replica(s).", len(sorted), factor)
	}
	p := newPartition(image, slices.Clone(a.Brokers))
	if len(p.ISR) == 0 {
		return refuse("All brokers specified in the manual partition assignment for partition %d are fenced or in controlled shutdown.", a.Partition)
	}
	return p, nil
}

// assignNew is assign for a partition that does not exist yet.
func assignNew(image *metadata.MetadataImage, a Assignment, factor int) (*metadata.Partition, *protocol.Error) {
	if err := checkNewReplicas(image, nil, a.Brokers); err != nil {
		return nil, err
	}
	return assign(image, a, factor)
}

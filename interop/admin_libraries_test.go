package interop

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	segmentio "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
)

// The admin clients of four Go libraries, for administerBy.

type franzAdmin struct {
	*kadm.Client
	ctx context.Context
}

func newFranzAdmin(t *testing.T) admin { return franzAdmin{newAdmin(t), testContext(t)} }

func (a franzAdmin) brokers() (int, error) {
	brokers, err := a.ListBrokers(a.ctx)
	return len(brokers), err
}

func (a franzAdmin) allTopics() (map[string]int, error) {
	topics, err := a.ListTopics(a.ctx)
	counts := make(map[string]int)
	for name, topic := range topics {
		counts[name] = len(topic.Partitions)
	}
	return counts, err
}

func (a franzAdmin) partitions(topic string) (int, error) {
	topics, err := a.ListTopics(a.ctx, topic)
	return len(topics[topic].Partitions), err
}

func (a franzAdmin) createTopic(topic, config, value string) error {
	_, err := a.CreateTopic(a.ctx, 1, 1, map[string]*string{config: &value}, topic)
	return err
}

func (a franzAdmin) createPartitions(topic string, count int) error {
	made, err := a.UpdatePartitions(a.ctx, count, topic)
	return errors.Join(err, made.Error())
}

func (a franzAdmin) deleteTopic(topic string) error {
	_, err := a.DeleteTopic(a.ctx, topic)
	return err
}

func (a franzAdmin) config(topic, name string) (string, error) {
	configs, err := a.DescribeTopicConfigs(a.ctx, topic)
	return configValue(configs, name), err
}

func (a franzAdmin) setConfig(topic, name, value string) error {
	altered, err := a.AlterTopicConfigs(a.ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
	for _, r := range altered {
		err = errors.Join(err, r.Err)
	}
	return err
}

func (a franzAdmin) offsets(topic string) (out [2]int64, err error) {
	first, err1 := a.ListStartOffsets(a.ctx, topic)
	end, err2 := a.ListEndOffsets(a.ctx, topic)
	return [2]int64{first[topic][0].Offset, end[topic][0].Offset}, errors.Join(err1, err2, first.Error(), end.Error())
}

func (a franzAdmin) deleteRecords(topic string, before int64) error {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, At: before})
	deleted, err := a.DeleteRecords(a.ctx, offsets)
	return errors.Join(err, deleted.Error())
}

func (a franzAdmin) groups() ([]string, error) {
	groups, err := a.ListGroups(a.ctx)
	return groups.Groups(), err
}

func (a franzAdmin) groupState(group string) (string, error) {
	groups, err := a.DescribeGroups(a.ctx, group)
	return groups[group].State, errors.Join(err, groups.Error())
}

func (a franzAdmin) committed(group, topic string) (int64, error) {
	offsets, err := a.FetchOffsets(a.ctx, group)
	return offsets[topic][0].At, errors.Join(err, offsets.Error())
}

func (a franzAdmin) commit(group, topic string, offset int64) error {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, At: offset, LeaderEpoch: -1})
	return a.CommitAllOffsets(a.ctx, group, offsets)
}

func (a franzAdmin) deleteGroup(group string) error {
	_, err := a.DeleteGroup(a.ctx, group)
	return err
}

type rdAdmin struct {
	*kafka.AdminClient
	ctx context.Context
}

func newRdAdmin(t *testing.T) admin {
	client, err := kafka.NewAdminClient(rdConfig(""))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return rdAdmin{client, testContext(t)}
}

// rdError returns err, or else the error of the only result.
func rdError[T any](results []T, err error, of func(T) kafka.Error) error {
	if err != nil {
		return err
	}
	if len(results) != 1 {
		return fmt.Errorf("%d results", len(results))
	}
	if e := of(results[0]); e.Code() != kafka.ErrNoError {
		return e
	}
	return nil
}

func rdTopicError(results []kafka.TopicResult, err error) error {
	return rdError(results, err, func(r kafka.TopicResult) kafka.Error { return r.Error })
}

func (a rdAdmin) brokers() (int, error) {
	cluster, err := a.DescribeCluster(a.ctx)
	return len(cluster.Nodes), err
}

// allTopics sends a request with three trailing bytes, as all librdkafka clients do.
func (a rdAdmin) allTopics() (map[string]int, error) {
	counts := make(map[string]int)
	metadata, err := a.GetMetadata(nil, true, int(testTimeout.Milliseconds()))
	if err != nil {
		return nil, err
	}
	for name, topic := range metadata.Topics {
		counts[name] = len(topic.Partitions)
	}
	return counts, nil
}

func (a rdAdmin) partitions(topic string) (int, error) {
	described, err := a.DescribeTopics(a.ctx, kafka.NewTopicCollectionOfTopicNames([]string{topic}))
	if err = rdError(described.TopicDescriptions, err, func(d kafka.TopicDescription) kafka.Error { return d.Error }); err != nil {
		return 0, err
	}
	return len(described.TopicDescriptions[0].Partitions), nil
}

func (a rdAdmin) createTopic(topic, config, value string) error {
	return rdTopicError(a.CreateTopics(a.ctx, []kafka.TopicSpecification{
		{Topic: topic, NumPartitions: 1, ReplicationFactor: 1, Config: map[string]string{config: value}}}))
}

func (a rdAdmin) createPartitions(topic string, count int) error {
	return rdTopicError(a.CreatePartitions(a.ctx, []kafka.PartitionsSpecification{{Topic: topic, IncreaseTo: count}}))
}

func (a rdAdmin) deleteTopic(topic string) error {
	return rdTopicError(a.DeleteTopics(a.ctx, []string{topic}))
}

func rdResourceError(results []kafka.ConfigResourceResult, err error) error {
	return rdError(results, err, func(r kafka.ConfigResourceResult) kafka.Error { return r.Error })
}

func (a rdAdmin) config(topic, name string) (string, error) {
	described, err := a.DescribeConfigs(a.ctx, []kafka.ConfigResource{{Type: kafka.ResourceTopic, Name: topic}})
	if err = rdResourceError(described, err); err != nil {
		return "", err
	}
	return described[0].Config[name].Value, nil
}

func (a rdAdmin) setConfig(topic, name, value string) error {
	entry := kafka.ConfigEntry{Name: name, Value: value, IncrementalOperation: kafka.AlterConfigOpTypeSet}
	return rdResourceError(a.IncrementalAlterConfigs(a.ctx, []kafka.ConfigResource{
		{Type: kafka.ResourceTopic, Name: topic, Config: []kafka.ConfigEntry{entry}}}))
}

func (a rdAdmin) offsets(topic string) (out [2]int64, err error) {
	for i, spec := range []kafka.OffsetSpec{kafka.EarliestOffsetSpec, kafka.LatestOffsetSpec} {
		listed, err := a.ListOffsets(a.ctx, map[kafka.TopicPartition]kafka.OffsetSpec{{Topic: &topic}: spec})
		if err != nil {
			return out, err
		}
		for _, r := range listed.ResultInfos {
			out[i] = int64(r.Offset)
		}
	}
	return out, nil
}

func (a rdAdmin) deleteRecords(topic string, before int64) error {
	deleted, err := a.DeleteRecords(a.ctx, []kafka.TopicPartition{{Topic: &topic, Offset: kafka.Offset(before)}})
	if err != nil {
		return err
	}
	return deleted.DeleteRecordsResults[0].TopicPartition.Error
}

func (a rdAdmin) groups() (names []string, err error) {
	listed, err := a.ListConsumerGroups(a.ctx)
	for _, g := range listed.Valid {
		names = append(names, g.GroupID)
	}
	return names, errors.Join(append(listed.Errors, err)...)
}

func (a rdAdmin) groupState(group string) (string, error) {
	described, err := a.DescribeConsumerGroups(a.ctx, []string{group})
	err = rdError(described.ConsumerGroupDescriptions, err, func(d kafka.ConsumerGroupDescription) kafka.Error { return d.Error })
	if err != nil {
		return "", err
	}
	return described.ConsumerGroupDescriptions[0].State.String(), nil
}

func (a rdAdmin) committed(group, topic string) (int64, error) {
	listed, err := a.ListConsumerGroupOffsets(a.ctx, []kafka.ConsumerGroupTopicPartitions{{Group: group}})
	if err != nil {
		return 0, err
	}
	p := listed.ConsumerGroupsTopicPartitions[0].Partitions[0]
	return int64(p.Offset), p.Error
}

func (a rdAdmin) commit(group, topic string, offset int64) error {
	altered, err := a.AlterConsumerGroupOffsets(a.ctx, []kafka.ConsumerGroupTopicPartitions{
		{Group: group, Partitions: []kafka.TopicPartition{{Topic: &topic, Offset: kafka.Offset(offset)}}}})
	if err != nil {
		return err
	}
	return altered.ConsumerGroupsTopicPartitions[0].Partitions[0].Error
}

func (a rdAdmin) deleteGroup(group string) error {
	deleted, err := a.DeleteConsumerGroups(a.ctx, []string{group})
	return rdError(deleted.ConsumerGroupResults, err, func(r kafka.ConsumerGroupResult) kafka.Error { return r.Error })
}

type saramaAdmin struct{ sarama.ClusterAdmin }

// newSaramaAdmin configures sarama for a Kafka version, which determines the request versions.
func newSaramaAdmin(version sarama.KafkaVersion) func(t *testing.T) admin {
	return func(t *testing.T) admin {
		config := sarama.NewConfig()
		config.Version = version
		client, err := sarama.NewClusterAdmin(seeds(), config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		return saramaAdmin{client}
	}
}

func (a saramaAdmin) brokers() (int, error) {
	brokers, _, err := a.DescribeCluster()
	return len(brokers), err
}

func (a saramaAdmin) allTopics() (map[string]int, error) {
	topics, err := a.ListTopics() // with their configs
	counts := make(map[string]int)
	for name, topic := range topics {
		counts[name] = int(topic.NumPartitions)
	}
	return counts, err
}

func (a saramaAdmin) partitions(topic string) (int, error) {
	topics, err := a.DescribeTopics([]string{topic})
	if err != nil {
		return 0, err
	}
	return len(topics[0].Partitions), nil
}

func (a saramaAdmin) createTopic(topic, config, value string) error {
	return a.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1, ConfigEntries: map[string]*string{config: &value}}, false)
}

func (a saramaAdmin) createPartitions(topic string, count int) error {
	return a.CreatePartitions(topic, int32(count), nil, false)
}

func (a saramaAdmin) deleteTopic(topic string) error { return a.DeleteTopic(topic) }

func (a saramaAdmin) config(topic, name string) (string, error) {
	entries, err := a.DescribeConfig(sarama.ConfigResource{Type: sarama.TopicResource, Name: topic, ConfigNames: []string{name}})
	if err != nil || len(entries) != 1 {
		return "", errors.Join(fmt.Errorf("%d entries", len(entries)), err)
	}
	return entries[0].Value, nil
}

func (a saramaAdmin) setConfig(topic, name, value string) error {
	return a.AlterConfig(sarama.TopicResource, topic, map[string]*string{name: &value}, false)
}

func (a saramaAdmin) offsets(topic string) (out [2]int64, err error) {
	for i, at := range []int64{sarama.OffsetOldest, sarama.OffsetNewest} {
		listed, err := a.ListOffsets(map[string]map[int32]int64{topic: {0: at}}, nil)
		if err != nil {
			return out, err
		}
		out[i] = listed[topic][0].Offset
	}
	return out, nil
}

func (a saramaAdmin) deleteRecords(topic string, before int64) error {
	return a.DeleteRecords(topic, map[int32]int64{0: before})
}

func (a saramaAdmin) groups() (names []string, err error) {
	groups, err := a.ListConsumerGroups()
	for name := range groups {
		names = append(names, name)
	}
	return names, err
}

func (a saramaAdmin) groupState(group string) (string, error) {
	groups, err := a.DescribeConsumerGroups([]string{group})
	if err != nil {
		return "", err
	}
	return groups[0].State, nil
}

func (a saramaAdmin) committed(group, topic string) (int64, error) {
	offsets, err := a.ListConsumerGroupOffsets(group, map[string][]int32{topic: {0}})
	if err != nil {
		return 0, err
	}
	return offsets.GetBlock(topic, 0).Offset, nil
}

func (a saramaAdmin) commit(group, topic string, offset int64) error {
	_, err := a.AlterConsumerGroupOffsets(group, map[string]map[int32]sarama.OffsetAndMetadata{topic: {0: {Offset: offset, LeaderEpoch: -1}}}, nil)
	return err
}

func (a saramaAdmin) deleteGroup(group string) error { return a.DeleteConsumerGroup(group) }

type kafkaGoAdmin struct {
	*segmentio.Client
	ctx context.Context
}

func newKafkaGoAdmin(t *testing.T) admin {
	transport := kafkaGoTransport(t)
	transport.MetadataTTL = 2 * time.Second // kafka-go waits until its cached metadata shows a change
	return kafkaGoAdmin{&segmentio.Client{Addr: segmentio.TCP(seeds()...), Timeout: testTimeout, Transport: transport}, testContext(t)}
}

func (a kafkaGoAdmin) brokers() (int, error) {
	metadata, err := a.Metadata(a.ctx, &segmentio.MetadataRequest{})
	if err != nil {
		return 0, err
	}
	return len(metadata.Brokers), nil
}

func (a kafkaGoAdmin) allTopics() (map[string]int, error) { return a.counts() }

func (a kafkaGoAdmin) partitions(topic string) (int, error) {
	counts, err := a.counts(topic)
	return counts[topic], err
}

func (a kafkaGoAdmin) counts(topics ...string) (map[string]int, error) {
	metadata, err := a.Metadata(a.ctx, &segmentio.MetadataRequest{Topics: topics})
	if err != nil {
		return nil, err
	}
	counts := make(map[string]int)
	for _, topic := range metadata.Topics {
		counts[topic.Name] = len(topic.Partitions)
	}
	return counts, nil
}

func (a kafkaGoAdmin) createTopic(topic, config, value string) error {
	resp, err := a.CreateTopics(a.ctx, &segmentio.CreateTopicsRequest{Topics: []segmentio.TopicConfig{
		{Topic: topic, NumPartitions: 1, ReplicationFactor: 1, ConfigEntries: []segmentio.ConfigEntry{{ConfigName: config, ConfigValue: value}}}}})
	if err != nil {
		return err
	}
	return resp.Errors[topic]
}

func (a kafkaGoAdmin) createPartitions(topic string, count int) error {
	resp, err := a.CreatePartitions(a.ctx, &segmentio.CreatePartitionsRequest{
		Topics: []segmentio.TopicPartitionsConfig{{Name: topic, Count: int32(count)}}})
	if err != nil {
		return err
	}
	return resp.Errors[topic]
}

func (a kafkaGoAdmin) deleteTopic(topic string) error {
	resp, err := a.DeleteTopics(a.ctx, &segmentio.DeleteTopicsRequest{Topics: []string{topic}})
	if err != nil {
		return err
	}
	return resp.Errors[topic]
}

func (a kafkaGoAdmin) config(topic, name string) (string, error) {
	resp, err := a.DescribeConfigs(a.ctx, &segmentio.DescribeConfigsRequest{Resources: []segmentio.DescribeConfigRequestResource{
		{ResourceType: segmentio.ResourceTypeTopic, ResourceName: topic, ConfigNames: []string{name}}}})
	if err != nil {
		return "", err
	}
	if r := resp.Resources[0]; r.Error != nil || len(r.ConfigEntries) != 1 {
		return "", fmt.Errorf("%d entries: %w", len(r.ConfigEntries), r.Error)
	}
	return resp.Resources[0].ConfigEntries[0].ConfigValue, nil
}

func (a kafkaGoAdmin) setConfig(topic, name, value string) error {
	resp, err := a.IncrementalAlterConfigs(a.ctx, &segmentio.IncrementalAlterConfigsRequest{
		Resources: []segmentio.IncrementalAlterConfigsRequestResource{{ResourceType: segmentio.ResourceTypeTopic, ResourceName: topic,
			Configs: []segmentio.IncrementalAlterConfigsRequestConfig{{Name: name, Value: value, ConfigOperation: segmentio.ConfigOperationSet}}}}})
	if err != nil {
		return err
	}
	return resp.Resources[0].Error
}

func (a kafkaGoAdmin) offsets(topic string) (out [2]int64, err error) {
	resp, err := a.ListOffsets(a.ctx, &segmentio.ListOffsetsRequest{
		Topics: map[string][]segmentio.OffsetRequest{topic: {segmentio.FirstOffsetOf(0), segmentio.LastOffsetOf(0)}}})
	if err != nil {
		return out, err
	}
	p := resp.Topics[topic][0]
	return [2]int64{p.FirstOffset, p.LastOffset}, p.Error
}

func (kafkaGoAdmin) deleteRecords(string, int64) error { return errors.ErrUnsupported }

func (a kafkaGoAdmin) groups() (names []string, err error) {
	resp, err := a.ListGroups(a.ctx, &segmentio.ListGroupsRequest{})
	if err != nil {
		return nil, err
	}
	for _, g := range resp.Groups {
		names = append(names, g.GroupID)
	}
	return names, resp.Error
}

func (a kafkaGoAdmin) groupState(group string) (string, error) {
	resp, err := a.DescribeGroups(a.ctx, &segmentio.DescribeGroupsRequest{GroupIDs: []string{group}})
	if err != nil {
		return "", err
	}
	return resp.Groups[0].GroupState, resp.Groups[0].Error
}

func (a kafkaGoAdmin) committed(group, topic string) (int64, error) {
	resp, err := a.OffsetFetch(a.ctx, &segmentio.OffsetFetchRequest{GroupID: group, Topics: map[string][]int{topic: {0}}})
	if err != nil {
		return 0, err
	}
	return resp.Topics[topic][0].CommittedOffset, resp.Error
}

func (a kafkaGoAdmin) commit(group, topic string, offset int64) error {
	resp, err := a.OffsetCommit(a.ctx, &segmentio.OffsetCommitRequest{GroupID: group, GenerationID: -1,
		Topics: map[string][]segmentio.OffsetCommit{topic: {{Offset: offset}}}})
	if err != nil {
		return err
	}
	return resp.Topics[topic][0].Error
}

func (a kafkaGoAdmin) deleteGroup(group string) error {
	resp, err := a.DeleteGroups(a.ctx, &segmentio.DeleteGroupsRequest{GroupIDs: []string{group}})
	if err != nil {
		return err
	}
	return resp.Errors[group]
}

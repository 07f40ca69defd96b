package interop

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/Shopify/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/interop/broker"
)

// Sarama 1.38.1 chooses request versions by its setting Version, whatever the broker advertises. Kafka 4 has removed some of them:
// OffsetCommit 1, which it sends with any Version, and DescribeConfigs 0, which it sends with the default, 1.0.0.

// oldSaramaConfig skips the test on a broker that lacks those versions, unless it is kserver.
func oldSaramaConfig(t *testing.T, version sarama.KafkaVersion) *sarama.Config {
	t.Helper()
	if suite.spec.Kind != broker.Kserver && servedRange(t, kmsg.OffsetCommit.Int16()).MinVersion > 1 {
		t.Skip("Kafka 4 has removed request versions that Sarama 1.38 sends")
	}
	config := sarama.NewConfig()
	config.Version = version
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Group.Session.Timeout = 30 * time.Second
	return config
}

// TestOldSarama produces, and consumes in a group. Each new member must resume where the previous one has committed.
func TestOldSarama(t *testing.T) {
	t.Parallel()
	for _, version := range []sarama.KafkaVersion{sarama.DefaultVersion, sarama.V2_8_0_0} {
		t.Run(version.String(), func(t *testing.T) {
			t.Parallel()
			config := oldSaramaConfig(t, version)
			topic, group := newTopic(t, 1), uniqueName(t)
			const each = 20
			for first := 0; first < 2*each; first += each {
				written := oldSaramaProduce(t, config, topic, first, each)
				wantRecords(t, oldSaramaConsume(t, config, topic, group, each), written)
				wantCommitted(t, group, topic, first+each)
			}
		})
	}
}

// oldSaramaProduce writes count records, which must get the offsets from first on.
func oldSaramaProduce(t *testing.T, config *sarama.Config, topic string, first, count int) (written []record) {
	t.Helper()
	producer, err := sarama.NewSyncProducer(seeds(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	for i := first; i < first+count; i++ {
		r := record{Offset: int64(i), Timestamp: time.Now().UnixMilli(), Key: fmt.Append(nil, i), Value: fmt.Append(nil, "value ", i)}
		_, offset, err := producer.SendMessage(&sarama.ProducerMessage{
			Topic: topic, Key: sarama.ByteEncoder(r.Key), Value: sarama.ByteEncoder(r.Value), Timestamp: time.UnixMilli(r.Timestamp),
		})
		if err != nil || offset != r.Offset {
			t.Fatalf("offset %d, want %d: %v", offset, r.Offset, err)
		}
		written = append(written, r)
	}
	return written
}

// oldSaramaConsume runs the only member of a group until it has count records. Sarama commits when the session ends, and reports no
// failure of that commit.
func oldSaramaConsume(t *testing.T, config *sarama.Config, topic, group string, count int) []record {
	t.Helper()
	consumer, err := sarama.NewConsumerGroup(seeds(), group, config)
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	reader := &oldSaramaReader{want: count, stop: cancel}
	for ctx.Err() == nil {
		if err := consumer.Consume(ctx, []string{topic}, reader); err != nil {
			t.Fatal(err)
		}
	}
	return reader.got
}

// oldSaramaReader collects and marks the wanted number of records from one partition.
type oldSaramaReader struct {
	want int
	got  []record
	stop context.CancelFunc
}

func (*oldSaramaReader) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*oldSaramaReader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (r *oldSaramaReader) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		r.got = append(r.got, record{Offset: m.Offset, Timestamp: m.Timestamp.UnixMilli(), Key: m.Key, Value: m.Value})
		session.MarkMessage(m, "")
		if len(r.got) == r.want {
			r.stop()
			break
		}
	}
	return nil
}

// oldSaramaAdmin is for administerBy. This release lists and commits offsets only through its client.
type oldSaramaAdmin struct {
	sarama.ClusterAdmin
	client sarama.Client
}

func newOldSaramaAdmin(version sarama.KafkaVersion) func(t *testing.T) admin {
	return func(t *testing.T) admin {
		client, err := sarama.NewClient(seeds(), oldSaramaConfig(t, version))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		clusterAdmin, err := sarama.NewClusterAdminFromClient(client)
		if err != nil {
			t.Fatal(err)
		}
		return oldSaramaAdmin{clusterAdmin, client}
	}
}

func (a oldSaramaAdmin) brokers() (int, error) {
	brokers, _, err := a.DescribeCluster()
	return len(brokers), err
}

func (a oldSaramaAdmin) allTopics() (map[string]int, error) {
	topics, err := a.ListTopics() // with their configs
	counts := make(map[string]int)
	for name, topic := range topics {
		counts[name] = int(topic.NumPartitions)
	}
	return counts, err
}

func (a oldSaramaAdmin) partitions(topic string) (int, error) {
	topics, err := a.DescribeTopics([]string{topic})
	if err != nil {
		return 0, err
	}
	return len(topics[0].Partitions), nil
}

func (a oldSaramaAdmin) createTopic(topic, config, value string) error {
	detail := sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1, ConfigEntries: map[string]*string{config: &value}}
	return a.CreateTopic(topic, &detail, false)
}

func (a oldSaramaAdmin) createPartitions(topic string, count int) error {
	return a.CreatePartitions(topic, int32(count), nil, false)
}

func (a oldSaramaAdmin) deleteTopic(topic string) error { return a.DeleteTopic(topic) }

func (a oldSaramaAdmin) config(topic, name string) (string, error) {
	entries, err := a.DescribeConfig(sarama.ConfigResource{Type: sarama.TopicResource, Name: topic, ConfigNames: []string{name}})
	if err != nil || len(entries) != 1 {
		return "", errors.Join(fmt.Errorf("%d entries", len(entries)), err)
	}
	return entries[0].Value, nil
}

func (a oldSaramaAdmin) setConfig(topic, name, value string) error {
	return a.AlterConfig(sarama.TopicResource, topic, map[string]*string{name: &value}, false)
}

func (a oldSaramaAdmin) deleteRecords(topic string, before int64) error {
	return a.DeleteRecords(topic, map[int32]int64{0: before})
}

func (a oldSaramaAdmin) groups() (names []string, err error) {
	groups, err := a.ListConsumerGroups()
	for name := range groups {
		names = append(names, name)
	}
	return names, err
}

func (a oldSaramaAdmin) groupState(group string) (string, error) {
	groups, err := a.DescribeConsumerGroups([]string{group})
	if err != nil {
		return "", err
	}
	return groups[0].State, nil
}

func (a oldSaramaAdmin) committed(group, topic string) (int64, error) {
	offsets, err := a.ListConsumerGroupOffsets(group, map[string][]int32{topic: {0}})
	if err != nil {
		return 0, err
	}
	return offsets.GetBlock(topic, 0).Offset, nil
}

func (a oldSaramaAdmin) offsets(topic string) ([2]int64, error) {
	start, startErr := a.client.GetOffset(topic, 0, sarama.OffsetOldest)
	end, endErr := a.client.GetOffset(topic, 0, sarama.OffsetNewest)
	return [2]int64{start, end}, errors.Join(startErr, endErr)
}

// commit can only raise an offset. The offset manager commits when it is closed.
func (a oldSaramaAdmin) commit(group, topic string, offset int64) error {
	manager, err := sarama.NewOffsetManagerFromClient(group, a.client)
	if err != nil {
		return err
	}
	partition, err := manager.ManagePartition(topic, 0)
	if err == nil {
		partition.MarkOffset(offset, "")
	}
	return errors.Join(err, manager.Close())
}

func (a oldSaramaAdmin) deleteGroup(group string) error {
	if !a.client.Config().Version.IsAtLeast(sarama.V1_1_0_0) {
		return errors.ErrUnsupported // Sarama does not send the request
	}
	return a.DeleteConsumerGroup(group)
}

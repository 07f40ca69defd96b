package interop

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/IBM/sarama"
	oldsarama "github.com/Shopify/sarama"
)

// adminClients are the clients that have an admin API. Each gets a topic with two partitions, 30 records
// in the first partition, and a group that has committed offset 12 there. The client reads this state
// with every call it has, moves the offset, deletes records and the group, and creates, alters and
// deletes another topic. JavaClient.java does the same for the Java client.
var adminClients = []struct {
	name       string
	administer func(t *testing.T, topic, group string)
}{
	{"franz-go", administerBy(newFranzAdmin)},
	{"librdkafka", administerBy(newRdAdmin)},
	{"sarama 2.0", administerBy(newSaramaAdmin(sarama.V2_0_0_0))},
	{"sarama 2.8", administerBy(newSaramaAdmin(sarama.DefaultVersion))},
	{"sarama 4.3", administerBy(newSaramaAdmin(sarama.MaxVersion))},
	{"sarama 1.38.1 as 1.0", administerBy(newOldSaramaAdmin(oldsarama.DefaultVersion))},
	{"sarama 1.38.1 as 2.8", administerBy(newOldSaramaAdmin(oldsarama.V2_8_0_0))},
	{"kafka-go", administerBy(newKafkaGoAdmin)},
	{"confluent_kafka", administerByProgram(pythonProgram("confluent_kafka_client.py"))},
	{"kafka_python", administerByProgram(pythonProgram("kafka_python_client.py"))},
	{"aiokafka", administerByProgram(pythonProgram("aiokafka_client.py"))},
	{"kafkajs", administerByProgram(nodeProgram("kafkajs_client.js"))},
	{"platformatic", administerByProgram(nodeProgram("platformatic_client.js"))},
}

func TestAdminClients(t *testing.T) {
	t.Parallel()
	for _, c := range adminClients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			topic, group := newTopic(t, 2), uniqueName(t)
			franzProduce(t, topic, produceOptions{}, plainRecords(0, 30, "v"))
			commitAt(t, suite.endpoint, group, topic, 12)
			c.administer(t, topic, group)
		})
	}
}

// administerByProgram runs the admin verb of a client program.
func administerByProgram(l launcher) func(t *testing.T, topic, group string) {
	return func(t *testing.T, topic, group string) {
		l.run(t, nil, "admin", suite.endpoint, topic, group)
	}
}

// admin is the admin client of a Go library. Unsupported operations return errors.ErrUnsupported.
type admin interface {
	brokers() (int, error)
	// allTopics returns the partition count of every topic. partitions returns the count of one topic, or 0
	// if the topic does not exist.
	allTopics() (map[string]int, error)
	partitions(topic string) (int, error)
	createTopic(topic, config, value string) error
	createPartitions(topic string, count int) error
	deleteTopic(topic string) error
	config(topic, name string) (string, error)
	setConfig(topic, name, value string) error
	// offsets returns the log start offset and the end offset of partition 0.
	offsets(topic string) ([2]int64, error)
	deleteRecords(topic string, before int64) error
	groups() ([]string, error)
	groupState(group string) (string, error)
	committed(group, topic string) (int64, error)
	commit(group, topic string, offset int64) error
	deleteGroup(group string) error
}

// administerBy runs the steps described at adminClients with a library's admin client.
func administerBy(connect func(t *testing.T) admin) func(t *testing.T, topic, group string) {
	return func(t *testing.T, topic, group string) {
		a := connect(t)
		answer(a.brokers()).is(t, "brokers", 1)
		administerTopics(t, a, topic)
		administerGroup(t, a, topic, group)
		first := int64(5)
		if err := a.deleteRecords(topic, first); errors.Is(err, errors.ErrUnsupported) {
			first = 0
		} else if err != nil {
			t.Errorf("delete records: %v", err)
		}
		answer(a.offsets(topic)).is(t, "first offset and end", [2]int64{first, 30})
	}
}

func administerTopics(t *testing.T, a admin, topic string) {
	t.Helper()
	all, err := a.allTopics()
	answer(all[topic], err).is(t, "partitions in the list of all topics", 2)
	answer(a.partitions(topic)).is(t, "partitions of one topic", 2)

	own := topic + "-own"
	if err := a.createTopic(own, "retention.ms", "7654321"); err != nil {
		t.Fatalf("create a topic: %v", err)
	}
	if err := a.createTopic(own, "retention.ms", "7654321"); err == nil {
		t.Error("the topic was created twice")
	}
	// Apache Kafka responds before the change is visible to all later requests.
	eventually(t, "the new topic", func() error { return answer(a.partitions(own)).differs(1) })
	answer(a.config(own, "retention.ms")).is(t, "config", "7654321")
	if err := a.setConfig(own, "retention.ms", "1234567"); err != nil {
		t.Errorf("set a config: %v", err)
	}
	eventually(t, "the changed config", func() error { return answer(a.config(own, "retention.ms")).differs("1234567") })
	if err := a.createPartitions(own, 3); err != nil {
		t.Errorf("create partitions: %v", err)
	}
	eventually(t, "the new partitions", func() error { return answer(a.partitions(own)).differs(3) })
	if err := a.deleteTopic(own); err != nil {
		t.Errorf("delete the topic: %v", err)
	}
	eventually(t, "the end of the topic", func() error {
		all, err := a.allTopics()
		return answer(all[own], err).differs(0)
	})
}

func administerGroup(t *testing.T, a admin, topic, group string) {
	t.Helper()
	groups, err := a.groups()
	answer(slices.Contains(groups, group), err).is(t, "the group is listed", true)
	answer(a.groupState(group)).is(t, "state of the group", "Empty")
	answer(a.committed(group, topic)).is(t, "committed offset", 12)
	if err := a.commit(group, topic, 20); err != nil {
		t.Errorf("commit: %v", err)
	}
	answer(a.committed(group, topic)).is(t, "committed offset after the change", 20)
	if err := a.deleteGroup(group); errors.Is(err, errors.ErrUnsupported) {
		return
	} else if err != nil {
		t.Errorf("delete the group: %v", err)
	}
	groups, err = a.groups()
	answer(slices.Contains(groups, group), err).is(t, "the deleted group is listed", false)
}

// answered holds the value and the error that a call returned.
type answered[T comparable] struct {
	got T
	err error
}

func answer[T comparable](got T, err error) answered[T] { return answered[T]{got, err} }

// differs returns an error unless the call returned want.
func (a answered[T]) differs(want T) error {
	if a.err == nil && a.got != want {
		return fmt.Errorf("%v, want %v", a.got, want)
	}
	return a.err
}

func (a answered[T]) is(t *testing.T, what string, want T) {
	t.Helper()
	if err := a.differs(want); err != nil {
		t.Errorf("%s: %v", what, err)
	}
}

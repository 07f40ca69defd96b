package interop

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/IBM/sarama"
	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The clients of the applications in link_rolling_test.go. Those that are called default have only the settings without which they
// could not choose a partition or report a result, and any error that reaches them fails the test.

func franzInstance(t *testing.T, in *instance) (sender, func()) {
	client, member := in.at.producer(kgo.RecordPartitioner(kgo.ManualPartitioner())), franzJoin(t, in.memberOptions)
	return franzSender(t, in, client), func() { client.Close(); member.close() }
}

func franzSender(t *testing.T, in *instance, client *kgo.Client) sender {
	return func(partition int32, value string) error {
		next := &kgo.Record{Topic: in.topic, Partition: partition, Value: []byte(value)}
		client.Produce(t.Context(), next, func(r *kgo.Record, err error) { in.ack(r.Partition, r.Offset, r.Value, err) })
		return nil
	}
}

func librdkafkaInstance(t *testing.T, in *instance) (sender, func()) {
	send, closeProducer := librdkafkaSender(t, in, rdConfig(in.addr, "enable.idempotence", true, "message.timeout.ms", 0))
	member := librdkafkaJoin(t, in.memberOptions)
	return send, func() { closeProducer(); member.close() }
}

func librdkafkaSender(t *testing.T, in *instance, config *kafka.ConfigMap) (send sender, stop func()) {
	producer, err := kafka.NewProducer(config)
	in.at.must(err)
	t.Cleanup(producer.Close)
	go func() {
		for event := range producer.Events() {
			if m, ok := event.(*kafka.Message); ok {
				in.ack(m.TopicPartition.Partition, int64(m.TopicPartition.Offset), m.Value, m.TopicPartition.Error)
			}
		}
	}()
	return func(partition int32, value string) error {
		to := kafka.TopicPartition{Topic: &in.topic, Partition: partition}
		return producer.Produce(&kafka.Message{TopicPartition: to, Value: []byte(value)}, nil)
	}, producer.Close
}

// javaInstance runs JavaInstance.java. Its strategy is a group.protocol.
func javaInstance(t *testing.T, in *instance) (sender, func()) {
	return programInstance(t, in, javaTools(t).Start(t.Context(), "JavaInstance", in.addr, in.topic, in.group, in.strategy))
}

// scriptInstance runs a program of python/ or node/, with the brokers, the topic and the group as its arguments.
func scriptInstance(l launcher) instanceStarter {
	return func(t *testing.T, in *instance) (sender, func()) {
		argv, err := l()
		available(t, err)
		return programInstance(t, in, exec.CommandContext(t.Context(), argv[0], append(argv[1:], in.addr, in.topic, in.group)...))
	}
}

// programInstance starts a program that produces each line of its input, "PARTITION VALUE", and exits at the end of the input.
// It prints events as the verifiable clients do.
func programInstance(t *testing.T, in *instance, cmd *exec.Cmd) (sender, func()) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdin, err := cmd.StdinPipe()
	in.at.must(err)
	stdout, err := cmd.StdoutPipe()
	in.at.must(err, cmd.Start())
	var running sync.WaitGroup
	t.Cleanup(running.Wait) // it is killed with the test's context
	running.Go(func() {
		parseEvents(t, stdout, func(e event) {
			switch e.Name {
			case "acked":
				in.ack(e.Partition, e.Offset, []byte(e.Value), nil)
			case "assigned":
				in.ledger.assigned(in.name, -1, []int32{e.Partition})
			case "revoked":
				in.ledger.revoked(in.name, []int32{e.Partition})
			case "delivered":
				in.ledger.delivered(in.name, e.Partition, e.Offset)
			}
		})
		if err := cmd.Wait(); err != nil {
			in.fail(fmt.Errorf("%w\n%s", err, &stderr))
		}
	})
	return func(partition int32, value string) error {
		_, err := fmt.Fprintln(stdin, partition, value)
		return err
	}, func() { in.at.must(stdin.Close()); running.Wait() }
}

func defaultFranzInstance(t *testing.T, in *instance) (sender, func()) {
	revoked := func(ctx context.Context, c *kgo.Client, p map[string][]int32) {
		_ = c.CommitUncommittedOffsets(ctx) // as the callback does that this one replaces
		in.ledger.revoked(in.name, p[in.topic])
	}
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(in.addr, ",")...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumerGroup(in.group), kgo.ConsumeTopics(in.topic), kgo.OnPartitionsRevoked(revoked),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, p map[string][]int32) {
			in.ledger.assigned(in.name, -1, p[in.topic])
		}),
	)
	in.at.must(err)
	stop := pollUntilStopped(t, client.Close, func(ctx context.Context) {
		fetches := client.PollFetches(ctx)
		fetches.EachRecord(func(r *kgo.Record) { in.ledger.delivered(in.name, r.Partition, r.Offset) })
		if err := fetches.Err(); err != nil && ctx.Err() == nil {
			in.fail(err)
		}
	})
	return franzSender(t, in, client), stop
}

// defaultLibrdkafkaInstance takes a group.protocol as its strategy.
func defaultLibrdkafkaInstance(t *testing.T, in *instance) (sender, func()) {
	send, closeProducer := librdkafkaSender(t, in, &kafka.ConfigMap{"bootstrap.servers": in.addr})
	consumer, err := kafka.NewConsumer(&kafka.ConfigMap{"bootstrap.servers": in.addr, "group.id": in.group, "group.protocol": in.strategy})
	in.at.must(err)
	in.at.must(consumer.Subscribe(in.topic, func(_ *kafka.Consumer, event kafka.Event) error {
		switch event := event.(type) {
		case kafka.AssignedPartitions:
			in.ledger.assigned(in.name, -1, rdPartitions(event.Partitions))
		case kafka.RevokedPartitions:
			in.ledger.revoked(in.name, rdPartitions(event.Partitions))
		}
		return nil
	}))
	poll := func(context.Context) {
		switch event := consumer.Poll(100).(type) {
		case *kafka.Message:
			in.ledger.delivered(in.name, event.TopicPartition.Partition, int64(event.TopicPartition.Offset))
		case kafka.Error:
			in.fail(event)
		}
	}
	closeClients := func() {
		closeProducer()
		// The Go binding's Close polls, and drops the records that it gets, whose offsets are then committed.
		in.at.must(consumer.Unsubscribe())
		for owned, _ := consumer.Assignment(); len(owned) > 0 && t.Context().Err() == nil; owned, _ = consumer.Assignment() {
			poll(t.Context())
		}
		consumer.Close()
	}
	return send, pollUntilStopped(t, closeClients, poll)
}

func defaultSaramaInstance(t *testing.T, in *instance) (sender, func()) {
	config, brokers := sarama.NewConfig(), strings.Split(in.addr, ",")
	config.Producer.Return.Successes, config.Producer.Partitioner = true, sarama.NewManualPartitioner
	producer, err := sarama.NewAsyncProducer(brokers, config)
	in.at.must(err)
	go func() {
		for m := range producer.Successes() {
			in.ack(m.Partition, m.Offset, m.Value.(sarama.ByteEncoder), nil)
		}
	}()
	go func() {
		for err := range producer.Errors() {
			in.fail(err)
		}
	}()
	group, err := sarama.NewConsumerGroup(brokers, in.group, config)
	in.at.must(err)
	stop := pollUntilStopped(t, func() { producer.AsyncClose(); group.Close() }, func(ctx context.Context) {
		if err := group.Consume(ctx, []string{in.topic}, saramaMember{in}); err != nil && ctx.Err() == nil {
			in.fail(err)
		}
	})
	return func(partition int32, value string) error {
		producer.Input() <- &sarama.ProducerMessage{Topic: in.topic, Partition: partition, Value: sarama.ByteEncoder(value)}
		return nil
	}, stop
}

// saramaMember enters the sessions of a Sarama group in an instance's ledger.
type saramaMember struct{ *instance }

func (m saramaMember) Setup(s sarama.ConsumerGroupSession) error {
	m.ledger.assigned(m.name, s.GenerationID(), s.Claims()[m.topic])
	return nil
}

func (m saramaMember) Cleanup(s sarama.ConsumerGroupSession) error {
	m.ledger.revoked(m.name, s.Claims()[m.topic])
	return nil
}

func (m saramaMember) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		m.ledger.delivered(m.name, message.Partition, message.Offset)
		s.MarkMessage(message, "")
	}
	return nil
}

// pollUntilStopped repeats poll on another goroutine, and then closes the clients. The end of the test stops it too.
func pollUntilStopped(t *testing.T, closeClients func(), poll func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			poll(ctx)
		}
	})
	stop = sync.OnceFunc(func() { cancel(); running.Wait(); closeClients() })
	t.Cleanup(stop)
	return stop
}

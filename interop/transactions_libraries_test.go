package interop

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/twmb/franz-go/pkg/kgo"
)

// transactionSize is the maximum number of records that the Go clients copy in one transaction.
const transactionSize = 20

func franzCopy(t *testing.T, o copyOptions) {
	ctx := testContext(t)
	opts := append(franzConnection(suite.endpoint),
		kgo.TransactionalID(o.group), kgo.DefaultProduceTopic(o.to),
		kgo.ConsumerGroup(o.group), kgo.ConsumeTopics(o.from), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(250*time.Millisecond), kgo.RequireStableFetchOffsets(),
	)
	if served(t, 68) {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	session, err := kgo.NewGroupTransactSession(opts...)
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	for copied := 0; copied < o.count; {
		fetches := session.PollRecords(ctx, transactionSize)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for _, commit := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
			if err := session.Begin(); err != nil {
				t.Fatal(err)
			}
			for _, r := range fetches.Records() {
				if err := session.ProduceSync(ctx, &kgo.Record{Key: r.Key, Value: r.Value}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			committed, err := session.End(ctx, commit)
			if err != nil || committed != bool(commit) {
				t.Fatalf("committed is %t, want %t: %v", committed, commit, err)
			}
		}
		copied += fetches.NumRecords()
	}
}

func librdkafkaCopy(t *testing.T, o copyOptions) {
	ctx := testContext(t)
	consumer := newRdConsumer(t, "", "group.id", o.group, "isolation.level", "read_committed")
	defer consumer.Close()
	if err := consumer.Subscribe(o.from, nil); err != nil {
		t.Fatal(err)
	}
	producer, err := kafka.NewProducer(rdConfig("", "transactional.id", o.group, "go.delivery.reports", false))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if err := producer.InitTransactions(ctx); err != nil {
		t.Fatal(err)
	}
	for copied := 0; copied < o.count; copied += transactionSize {
		messages := rdMessages(t, consumer, min(transactionSize, o.count-copied))
		starts, ends := make(map[int32]kafka.TopicPartition), make(map[int32]kafka.TopicPartition)
		for _, m := range messages {
			at := m.TopicPartition
			if _, seen := starts[at.Partition]; !seen {
				starts[at.Partition] = at
			}
			at.Offset++
			ends[at.Partition] = at
		}
		for _, commit := range []bool{true, false} {
			offsets, end := ends, producer.CommitTransaction
			if !commit {
				offsets, end = starts, producer.AbortTransaction
			}
			if err := producer.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			for _, m := range messages {
				if err := producer.Produce(&kafka.Message{TopicPartition: kafka.TopicPartition{Topic: &o.to, Partition: kafka.PartitionAny}, Value: m.Value}, nil); err != nil {
					t.Fatal(err)
				}
			}
			if left := producer.Flush(int(testTimeout.Milliseconds())); left > 0 {
				t.Fatalf("%d records are not delivered", left)
			}
			member, err := consumer.GetConsumerGroupMetadata()
			if err == nil {
				err = producer.SendOffsetsToTransaction(ctx, slices.Collect(maps.Values(offsets)), member)
			}
			if err = errors.Join(err, end(ctx)); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// saramaCopier copies the records that are currently available in each partition.
type saramaCopier struct {
	o        copyOptions
	mu       sync.Mutex // held during a transaction: both partitions share the producer
	producer sarama.SyncProducer
	copied   int
	err      error
	stop     context.CancelFunc
}

func saramaCopy(t *testing.T, o copyOptions) {
	config := saramaConfig()
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.AutoCommit.Enable = false
	group, err := sarama.NewConsumerGroup(seeds(), o.group, config)
	if err != nil {
		t.Fatal(err)
	}
	defer group.Close()
	config = saramaConfig()
	config.Producer.Transaction.ID = o.group
	producer, err := sarama.NewSyncProducer(seeds(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	c := &saramaCopier{o: o, producer: producer, stop: cancel}
	if err := errors.Join(group.Consume(ctx, []string{o.from}, c), c.err); err != nil || c.copied != o.count {
		t.Errorf("%d records were copied, want %d: %v", c.copied, o.count, err)
	}
}

func (*saramaCopier) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*saramaCopier) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c *saramaCopier) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		messages := []*sarama.ConsumerMessage{m}
		for more := true; more && len(messages) < transactionSize; {
			select {
			case m, more = <-claim.Messages():
				if more {
					messages = append(messages, m)
				}
			default:
				more = false
			}
		}
		c.mu.Lock()
		err := errors.Join(c.transact(messages, messages[len(messages)-1].Offset+1, c.producer.CommitTxn), c.transact(messages, messages[0].Offset, c.producer.AbortTxn))
		c.copied += len(messages)
		if c.err = errors.Join(c.err, err); c.err != nil || c.copied >= c.o.count {
			c.stop()
		}
		c.mu.Unlock()
	}
	return nil
}

func (c *saramaCopier) transact(messages []*sarama.ConsumerMessage, next int64, end func() error) error {
	if err := c.producer.BeginTxn(); err != nil {
		return err
	}
	var copies []*sarama.ProducerMessage
	for _, m := range messages {
		copies = append(copies, &sarama.ProducerMessage{Topic: c.o.to, Value: sarama.ByteEncoder(m.Value)})
	}
	err := c.producer.SendMessages(copies)
	offsets := map[string][]*sarama.PartitionOffsetMetadata{c.o.from: {{Partition: messages[0].Partition, Offset: next}}}
	return errors.Join(err, c.producer.AddOffsetsToTxn(offsets, c.o.group), end())
}

package interop

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/compress"

	"kserver/interop/broker"
)

// saramaConfig is sarama's configuration for Kafka 2.8, its default, which uses mostly old versions.
func saramaConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Version = sarama.V2_8_0_0
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Idempotent = true
	config.Net.MaxOpenRequests = 1
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Group.Session.Timeout = 30 * time.Second
	if suite.account != nil {
		saramaSecurity(config, suite.account, wayScram)
	}
	return config
}

// saramaReader collects what a sarama consumer group delivers and marks it.
type saramaReader struct {
	want int
	got  []record
	stop context.CancelFunc
}

func (*saramaReader) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*saramaReader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (r *saramaReader) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		r.got = append(r.got, record{Partition: m.Partition, Offset: m.Offset, Timestamp: m.Timestamp.UnixMilli(), Key: m.Key, Value: m.Value})
		session.MarkMessage(m, "")
		if len(r.got) == r.want {
			session.Commit()
			r.stop()
		}
	}
	return nil
}

// TestSarama produces with every codec and reads back as a group.
func TestSarama(t *testing.T) {
	t.Parallel()
	topic, group := newTopic(t, 1), uniqueName(t)
	var written []record
	for code := range codecs {
		config := saramaConfig()
		config.Producer.Compression = sarama.CompressionCodec(code)
		producer, err := sarama.NewSyncProducer(seeds(), config)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 20 {
			r := record{Offset: int64(len(written)), Timestamp: time.Now().UnixMilli(), Key: fmt.Append(nil, i), Value: fmt.Appendf(nil, "%s %0500d", codecs[code], i)}
			m := &sarama.ProducerMessage{Topic: topic, Key: sarama.ByteEncoder(r.Key), Value: sarama.ByteEncoder(r.Value), Timestamp: time.UnixMilli(r.Timestamp)}
			if _, offset, err := producer.SendMessage(m); err != nil || offset != r.Offset {
				t.Fatalf("offset %d, want %d: %v", offset, r.Offset, err)
			}
			written = append(written, r)
		}
		if err := producer.Close(); err != nil {
			t.Error(err)
		}
	}
	consumer, err := sarama.NewConsumerGroup(seeds(), group, saramaConfig())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	reader := &saramaReader{want: len(written), stop: cancel}
	for ctx.Err() == nil {
		if err := consumer.Consume(ctx, []string{topic}, reader); err != nil && !errors.Is(err, sarama.ErrClosedConsumerGroup) {
			t.Fatal(err)
		}
	}
	if err := consumer.Close(); err != nil {
		t.Error(err)
	}
	wantRecords(t, reader.got, written)
	wantCommitted(t, group, topic, len(written))
	wantRecords(t, franzConsume(t, consumeOptions{topic: topic, from: startOffset, count: len(written)}), written)
}

// kafkaGoTransport returns a new transport, so that kafka-go fetches fresh metadata. The shared
// transport caches metadata for six seconds, and so does this one: a shorter MetadataTTL would also
// shorten the request timeout.
func kafkaGoTransport(t *testing.T) *kafka.Transport {
	transport := new(kafka.Transport)
	if a := suite.account; a != nil {
		transport.TLS, transport.SASL = a.tls(), kafkaGoMechanism(t, a, wayScram)
	}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// TestKafkaGo produces and consumes with segmentio's kafka-go, which has its own protocol encoder.
func TestKafkaGo(t *testing.T) {
	t.Parallel()
	topic, group := newTopic(t, 1), uniqueName(t)
	ctx := testContext(t)
	total, transport := 0, kafkaGoTransport(t)
	for code := range codecs {
		w := &kafka.Writer{Addr: kafka.TCP(seeds()...), Topic: topic, RequiredAcks: kafka.RequireAll, BatchTimeout: time.Millisecond,
			Compression: kafka.Compression(compress.Compression(code)), Transport: transport}
		var messages []kafka.Message
		for range 20 {
			messages = append(messages, kafka.Message{Key: fmt.Append(nil, total), Value: fmt.Appendf(nil, "%s %0500d", codecs[code], total),
				Headers: []kafka.Header{{Key: "h", Value: []byte("v")}}})
			total++
		}
		if err := w.WriteMessages(ctx, messages...); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Error(err)
		}
	}
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: seeds(), GroupID: group, Topic: topic,
		MaxWait: 250 * time.Millisecond, StartOffset: kafka.FirstOffset,
		Dialer: &kafka.Dialer{Timeout: testTimeout, TLS: transport.TLS, SASLMechanism: transport.SASL}})
	for i := range total {
		m, err := reader.ReadMessage(ctx) // commits, too
		if err != nil {
			t.Fatal(err)
		}
		if m.Offset != int64(i) || string(m.Key) != fmt.Sprint(i) || len(m.Headers) != 1 {
			t.Fatalf("message %d: offset %d, key %q, %d headers", i, m.Offset, m.Key, len(m.Headers))
		}
	}
	if err := reader.Close(); err != nil {
		t.Error(err)
	}
	wantCommitted(t, group, topic, total)
}

// TestKafkaGoBeforeItsTopic starts a group member on a topic that its first request auto-creates. The
// member requests the partitions twice: to assign them, and to watch for new ones. It never reads a
// topic that appears only in the second response.
func TestKafkaGoBeforeItsTopic(t *testing.T) {
	if suite.spec.Kind != broker.Kserver {
		t.Skip("with Apache Kafka it depends on which request the new topic meets")
	}
	t.Parallel()
	topic, ctx := uniqueName(t), testContext(t)
	t.Cleanup(func() { deleteTopics(suite.endpoint, topic) })
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: seeds(), GroupID: uniqueName(t), GroupTopics: []string{topic},
		WatchPartitionChanges: true, PartitionWatchInterval: 100 * time.Millisecond, MaxWait: 250 * time.Millisecond,
		StartOffset: kafka.FirstOffset})
	defer reader.Close()
	read := make(chan error, 1)
	go func() {
		_, err := reader.ReadMessage(ctx)
		read <- err
	}()
	eventually(t, "the topic", func() error {
		offsets, err := newAdmin(t).ListEndOffsets(ctx, topic)
		return errors.Join(err, offsets.Error())
	})
	franzProduce(t, topic, produceOptions{}, plainRecords(0, 1, "v"))
	if err := <-read; err != nil {
		t.Error(err)
	}
}

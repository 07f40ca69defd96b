//go:build e2e

package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"kserver/schema"
	"kserver/schema/catalog"
	"kserver/schema/store"
)

var validatesValues = map[string]*string{configs.ValueSchemaValidation: new("true")}

func withSchema(id int32, payload string) []byte {
	return append(schema.ID{Number: id}.Append(nil), payload...)
}

func batchOfRecords(t *testing.T, codec recordbatch.Codec, records ...*kgo.Record) recordbatch.Batch {
	t.Helper()
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{Codec: codec})
	for _, r := range records {
		b.Append(time.Now().UnixMilli(), r.Key, r.Value)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

// registerRecord registers an Avro record with the given name, and returns its id and GUID.
func registerRecord(t *testing.T, b *Broker, subject, name string) (v catalog.Version) {
	t.Helper()
	err := b.Schemas().Change(testContext(t), func(c *catalog.Catalog) (records []catalog.Record, err error) {
		v, records, err = c.Register(catalog.Request{Subject: subject, Text: fmt.Sprintf(`{"type":"record","name":%q,"fields":[]}`, name)})
		return records, err
	})
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// Every leader accepts a schema at once, wherever it was registered.
func TestSchemaValidation(t *testing.T) {
	t.Parallel()
	const strategies = "io.confluent.kafka.serializers.subject."
	nodes := startNodes(t, 3, "transaction.state.log.num.partitions", "1")
	ctx, cl := testContext(t), client(t, nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	createOnNodes(t, nodes, cl, "t", 3, 1, map[string]*string{
		configs.ValueSchemaValidation: new("true"), configs.BatchValidation: new("header"),
	})
	createOnNodes(t, nodes, cl, "named", 1, 1, map[string]*string{
		"confluent.key.schema.validation": new("true"), "confluent.key.subject.name.strategy": new(strategies + "RecordNameStrategy"),
		"confluent.value.schema.validation":     new("true"),
		"confluent.value.subject.name.strategy": new(strategies + "TopicRecordNameStrategy"),
	})
	produce := func(cl *kgo.Client, r *kgo.Record, want error) {
		t.Helper()
		if err := cl.ProduceSync(ctx, r).FirstErr(); !errors.Is(err, want) {
			t.Fatalf("%s-%d, key %.8q, value %.8q: %v, want %v", r.Topic, r.Partition, r.Key, r.Value, err, want)
		}
	}
	large := strings.Repeat("x", 900_000) // compresses too well for an event loop
	for partition := range int32(3) {
		produce(cl, &kgo.Record{Topic: "t", Partition: partition, Value: withSchema(1, "")}, kerr.InvalidRecord)
	}
	id := registerRecord(t, nodes[1], "t-value", "Order").ID
	other := registerRecord(t, nodes[2], "shop.Key", "shop.Key").ID
	for partition := range int32(3) {
		for _, payload := range []string{"", large} {
			produce(cl, &kgo.Record{Topic: "t", Partition: partition, Value: withSchema(id, payload)}, nil)
			produce(cl, &kgo.Record{Topic: "t", Partition: partition, Value: withSchema(other, payload)}, kerr.InvalidRecord)
		}
		produce(cl, &kgo.Record{Topic: "t", Partition: partition, Key: []byte("tombstone")}, nil)
	}

	named := registerRecord(t, nodes[0], "named-shop.Value", "shop.Value").ID
	produce(cl, &kgo.Record{Topic: "named", Key: withSchema(other, ""), Value: withSchema(named, "")}, nil)
	produce(cl, &kgo.Record{Topic: "named", Key: withSchema(named, "")}, kerr.InvalidRecord)
	produce(cl, &kgo.Record{Topic: "named", Value: withSchema(other, "")}, kerr.InvalidRecord)

	txn := client(t, nodes[0], kgo.TransactionalID("x"))
	if err := txn.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	produce(txn, &kgo.Record{Topic: "named", Value: withSchema(registerRecord(t, nodes[1], "named-New", "New").ID, "")}, nil)
	produce(txn, &kgo.Record{Topic: "named", Value: []byte("text")}, kerr.InvalidRecord)
}

// slowSchemas knows no id, and answers each lookup with the next verdict. Unknown stands for a failure.
type slowSchemas chan store.Verdict

// start starts a broker that looks schemas up in s.
func (s slowSchemas) start(t *testing.T, settings ...string) *Broker {
	t.Helper()
	b, err := newBroker(configure(t, Config{}, append([]string{"io.backend", "epoll", "num.network.threads", "2"}, settings...)...))
	if err == nil {
		b.validator.Schemas = s
		err = b.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (slowSchemas) Check(schema.ID, store.Subject) store.Verdict { return store.Unknown }

func (s slowSchemas) Resolve(context.Context, schema.ID, store.Subject) (store.Verdict, error) {
	if verdict := <-s; verdict != store.Unknown {
		return verdict, nil
	}
	return store.Unknown, store.ErrNoLeader
}

// A lookup holds up its own connection, in order, and no other.
func TestSchemaLookupKeepsOrder(t *testing.T) {
	t.Parallel()
	verdicts := make(slowSchemas)
	b := verdicts.start(t, "num.network.threads", "1", "num.io.threads", "1")
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "t", 1, validatesValues)
	conn := dialRaw(t, b)
	var requests []*kmsg.ProduceRequest
	for i, values := range [][][]byte{{withSchema(1, "")}, {nil}, {withSchema(2, "")}, {nil, withSchema(3, "")}} {
		var records []*kgo.Record
		for _, v := range values {
			records = append(records, &kgo.Record{Value: v})
		}
		req := produceRequest(t, "t", -1, 20*time.Second, "")
		req.Topics[0].Partitions[0].Records = batchOfRecords(t, 0, records...)
		conn.send(int32(i), req)
		requests = append(requests, req)
	}
	if code := produceBatch(t, b, "t", batchOfRecords(t, recordbatch.CodecZstd, &kgo.Record{})); code != 0 {
		t.Fatalf("another connection: %v", code)
	}
	for _, verdict := range []store.Verdict{store.Valid, store.Unknown, store.Invalid} {
		verdicts <- verdict
	}
	var got []string
	for i, req := range requests {
		p := conn.produced(int32(i), req)
		got = append(got, fmt.Sprint(p.BaseOffset, " ", p.ErrorCode))
		for _, r := range p.ErrorRecords {
			got = append(got, fmt.Sprint(r.RelativeOffset, " ", *r.ErrorMessage))
		}
	}
	want := fmt.Sprintf("1 0, 2 0, -1 %d, -1 %d, 1 The value's schema 3 is not registered under the subject t-value.",
		protocol.NotEnoughReplicas, protocol.InvalidRecord)
	if strings.Join(got, ", ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// startValidating starts a broker whose topic t validates values. produce sends a batch of one idempotent producer, and
// returns its offset.
func startValidating(t *testing.T) (verdicts slowSchemas, produce func(sequence int32, value []byte, want protocol.ErrorCode) int64) {
	verdicts = make(slowSchemas, 1)
	b := verdicts.start(t)
	t.Cleanup(func() { stopBroker(t, b) })
	createTopic(t, client(t, b), "t", 1, validatesValues)
	conn := dialRaw(t, b)
	return verdicts, func(sequence int32, value []byte, want protocol.ErrorCode) int64 {
		t.Helper()
		builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: 7, BaseSequence: sequence}})
		builder.Append(time.Now().UnixMilli(), nil, value)
		batch, err := builder.Build()
		if err != nil {
			t.Fatal(err)
		}
		req := produceRequest(t, "t", -1, 20*time.Second, "")
		req.Topics[0].Partitions[0].Records = batch
		conn.send(1, req)
		got := conn.produced(1, req)
		if code := protocol.ErrorCode(got.ErrorCode); code != want {
			t.Fatalf("sequence %d: %v, want %v", sequence, code, want)
		}
		return got.BaseOffset
	}
}

// The log does not know a new producer, and so would accept its second batch before the first.
func TestDeferredBatchIsNotOvertaken(t *testing.T) {
	t.Parallel()
	verdicts, produce := startValidating(t)
	verdicts <- store.Unknown
	produce(0, withSchema(1, ""), protocol.NotEnoughReplicas)
	produce(1, nil, protocol.NotEnoughReplicas)
	verdicts <- store.Valid
	produce(0, withSchema(1, ""), protocol.None)
	produce(1, nil, protocol.None)
}

// The response to a batch is lost, and its schema is deleted before the retry.
func TestRetryOfAWrittenBatchIsNotRejected(t *testing.T) {
	t.Parallel()
	verdicts, produce := startValidating(t)
	produce(0, nil, protocol.None)
	verdicts <- store.Valid
	written := produce(1, withSchema(1, ""), protocol.None)
	verdicts <- store.Invalid
	if retried := produce(1, withSchema(1, ""), protocol.None); retried != written {
		t.Errorf("the retry is at offset %d, and the batch at %d", retried, written)
	}
	verdicts <- store.Invalid
	produce(2, withSchema(1, ""), protocol.InvalidRecord)
	if next := produce(2, nil, protocol.None); next != written+1 {
		t.Errorf("the next batch is at offset %d, want %d", next, written+1)
	}
}

// A topic of Confluent's brokers may have the setting before the migration.
func TestSchemaValidationWaitsForKafkaToLeave(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir())
	createTopic(t, client(t, b), "t", 1, validatesValues)
	b = restartBesideKafka(t, b)
	defer stopBroker(t, b)
	text := func() recordbatch.Batch { return batchOfRecords(t, 0, kgo.StringRecord("text")) }
	if code := produceBatch(t, b, "t", text()); code != 0 {
		t.Fatal(code)
	}
	removeKafka(t, b)
	if code := produceBatch(t, b, "t", text()); code != protocol.InvalidRecord {
		t.Fatal(code)
	}
	if b.Schemas().Stats().Started {
		t.Error("records without ids have started the store")
	}
}

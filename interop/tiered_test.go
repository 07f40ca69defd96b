package interop

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
)

const (
	tieredPartitions = 2
	// tieredLocalBytes is local.retention.bytes and segment.bytes. Each partition gets more than ten times as much.
	tieredLocalBytes = 1 << 20
	tieredValueBytes = 8 << 10
	// tieredTxnRecords is the number of records that a transaction writes to each partition.
	tieredTxnRecords = 12
)

// digest identifies a record of a tiered topic.
type digest struct {
	partition int32
	offset    int64
	crc       uint32
}

func digestOf(partition int32, offset int64, value []byte) digest {
	return digest{partition, offset, crc32.ChecksumIEEE(value)}
}

// TestTieredStorage runs transactions on three nodes with MinIO, and kills a leader in each step of an
// upload; its last write reaches the store after the election. Once most records are only in the store,
// three clients read all of them from offset 0, at both isolation levels.
func TestTieredStorage(t *testing.T) {
	if suite.spec.Kind != broker.Kserver {
		t.Skip("Apache Kafka has no plug-in for S3")
	}
	store := startStoreProxy(t, startMinIO(t))
	nodes := startCluster(t, 3, map[string]string{
		"remote.log.storage.url":           s3URL(store.URL),
		"remote.log.storage.access.key.id": s3AccessKey, "remote.log.storage.secret.access.key": s3SecretKey,
		"remote.log.manager.task.interval.ms": "100", "log.retention.check.interval.ms": "100", "log.initial.task.delay.ms": "100",
		"transaction.state.log.num.partitions": "4",
		// Only the test moves leaders, so it knows which node is uploading.
		"balancer.enable": "false", "auto.leader.rebalance.enable": "false",
	})
	retryEOF(nodes...)
	addr, topic := addresses(nodes), uniqueName(t)
	admin := kadm.NewClient(newKgoAt(t, addr))
	newTopicAt(t, addr, topic, tieredPartitions,
		"remote.storage.enable=true", fmt.Sprint("local.retention.bytes=", tieredLocalBytes), fmt.Sprint("segment.bytes=", tieredLocalBytes))

	w := startTieredWriter(t, addr, topic)
	for _, suffix := range []string{".log", ".index", "/manifest"} {
		var victim *broker.Broker
		store.hold(t, suffix, func(key string) { victim = killLeader(t, admin, nodes, topic, key) })
		if err := victim.Run(testContext(t)); err != nil {
			t.Fatal(err)
		}
		eventually(t, "all replicas in sync", func() error { return inSync(admin, t, topic, len(nodes)) })
	}
	w.finish(t)
	eventually(t, "the deletion of local segments", func() error { return mostlyRemote(t, admin, topic) })

	readers := map[string]func(t *testing.T, addr, topic, isolation string, count int) []digest{
		"franz-go": franzDigests, "librdkafka": librdkafkaDigests, "java": javaDigests,
	}
	for name, read := range readers {
		for isolation, want := range map[string][]digest{"read_committed": w.committed, "read_uncommitted": w.all} {
			t.Run(name+"/"+isolation, func(t *testing.T) { wantDigests(t, read(t, addr, topic, isolation, len(want)), want) })
		}
	}
}

// killLeader kills the leader of the partition that an object belongs to, and waits for its successor.
func killLeader(t *testing.T, admin *kadm.Client, nodes []*broker.Broker, topic, key string) (victim *broker.Broker) {
	index, err := strconv.Atoi(path.Base(path.Dir(key)))
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "a new leader", func() error {
		m, err := admin.Metadata(testContext(t), topic)
		if err != nil {
			return err
		}
		leader := m.Topics[topic].Partitions[int32(index)].Leader
		if leader > 0 && victim == nil {
			victim = nodes[leader-1]
			t.Logf("node %d is killed while it writes %s", leader, key)
			if err := victim.Kill(); err != nil {
				t.Fatal(err)
			}
		}
		if leader <= 0 || leader == victim.ID() {
			return fmt.Errorf("the leader is %d", leader)
		}
		return nil
	})
	return victim
}

// mostlyRemote returns an error unless three quarters of each partition have left its leader's disk.
func mostlyRemote(t *testing.T, admin *kadm.Client, topic string) error {
	const earliestLocal = -4
	starts, startErr := admin.ListOffsetsAfterMilli(testContext(t), earliestLocal, topic)
	ends, endErr := admin.ListEndOffsets(testContext(t), topic)
	if err := errors.Join(startErr, endErr, starts.Error(), ends.Error()); err != nil {
		return err
	}
	for p := range int32(tieredPartitions) {
		if start, end := starts[topic][p].Offset, ends[topic][p].Offset; start < end*3/4 || start >= end {
			return fmt.Errorf("partition %d has the offsets from %d to %d locally", p, start, end)
		}
	}
	return nil
}

// tieredWriter runs transactions, and aborts every third.
type tieredWriter struct {
	all, committed []digest // valid after finish
	stopping       atomic.Bool
	done           chan error
}

func startTieredWriter(t *testing.T, addr, topic string) *tieredWriter {
	w, ctx := &tieredWriter{done: make(chan error, 1)}, testContext(t)
	client := newKgoAt(t, addr, kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(4*tieredValueBytes))
	go func() {
		var err error
		enough := func() bool { return len(w.all)*tieredValueBytes > 11*tieredPartitions*tieredLocalBytes }
		for n := 0; err == nil && (n%3 != 0 || !w.stopping.Load() || !enough()); n++ {
			if err = w.transact(ctx, client, n%3 != 1); !w.stopping.Load() {
				time.Sleep(50 * time.Millisecond) // keeps the topic small while nodes restart
			}
		}
		if err != nil {
			err = fmt.Errorf("after %d records: %w", len(w.all), err)
			fmt.Println("the writer of", topic, "fails", err) // the test may be waiting for an upload
		}
		w.done <- err
	}()
	return w
}

func (w *tieredWriter) transact(ctx context.Context, client *kgo.Client, commit bool) error {
	records := make([]*kgo.Record, tieredPartitions*tieredTxnRecords)
	for i := range records {
		records[i] = &kgo.Record{Partition: int32(i % tieredPartitions), Value: make([]byte, tieredValueBytes)}
		rand.Read(records[i].Value)
	}
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	for _, r := range records {
		d := digestOf(r.Partition, r.Offset, r.Value)
		if w.all = append(w.all, d); commit {
			w.committed = append(w.committed, d)
		}
	}
	return client.EndTransaction(ctx, kgo.TransactionEndTry(commit))
}

// finish waits until the writer has written enough and has stopped.
func (w *tieredWriter) finish(t *testing.T) {
	w.stopping.Store(true)
	if err := <-w.done; err != nil {
		t.Fatal(err)
	}
	t.Logf("%d records of %d bytes, of which %d are committed", len(w.all), tieredValueBytes, len(w.committed))
}

// wantDigests compares records, in the order of each partition.
func wantDigests(t *testing.T, got, want []digest) {
	byPartition := func(a, b digest) int { return cmp.Compare(a.partition, b.partition) }
	slices.SortStableFunc(got, byPartition)
	slices.SortStableFunc(want, byPartition)
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Fatalf("record %d is %+v, want %+v", i, got[i], want[i])
		}
	}
	if len(got) != len(want) {
		t.Fatalf("%d records, want %d", len(got), len(want))
	}
}

func franzDigests(t *testing.T, addr, topic, isolation string, count int) (got []digest) {
	level := kgo.ReadUncommitted()
	if isolation == "read_committed" {
		level = kgo.ReadCommitted()
	}
	client := newKgoAt(t, addr, kgo.ConsumeTopics(topic), kgo.ConsumeStartOffset(kgo.NewOffset().At(0)), kgo.FetchIsolationLevel(level))
	for ctx := testContext(t); len(got) < count; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%v after %d records", err, len(got))
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, digestOf(r.Partition, r.Offset, r.Value)) })
	}
	return got
}

func librdkafkaDigests(t *testing.T, addr, topic, isolation string, count int) (got []digest) {
	consumer := newRdConsumer(t, addr, "isolation.level", isolation, "check.crcs", true)
	defer consumer.Close()
	var fromZero []kafka.TopicPartition
	for p := range int32(tieredPartitions) {
		fromZero = append(fromZero, kafka.TopicPartition{Topic: &topic, Partition: p})
	}
	if err := consumer.Assign(fromZero); err != nil {
		t.Fatal(err)
	}
	for _, r := range rdPoll(t, consumer, count) {
		got = append(got, digestOf(r.Partition, r.Offset, r.Value))
	}
	return got
}

func javaDigests(t *testing.T, addr, topic, isolation string, _ int) (got []digest) {
	out, err := javaTools(t).Run(testContext(t), "", "TopicDump", addr, isolation, topic)
	if err != nil {
		t.Fatalf("%.200v [...] %s", err, err.Error()[max(0, len(err.Error())-2000):]) // the middle has all records
	}
	for line := range strings.Lines(out) {
		fields := strings.Fields(strings.TrimPrefix(line, topic+"-"))
		if len(fields) != 8 || fields[2] != "epoch" {
			continue
		}
		partition, partitionErr := strconv.ParseInt(fields[0], 10, 32)
		offset, offsetErr := strconv.ParseInt(fields[1], 10, 64)
		value, valueErr := hex.DecodeString(strings.Trim(fields[7], "'"))
		if err := errors.Join(partitionErr, offsetErr, valueErr); err != nil {
			t.Fatal(err)
		}
		got = append(got, digestOf(int32(partition), offset, value))
	}
	return got
}

package interop

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/interop/broker"
	"kserver/interop/wire"
)

// TestRestart stops a broker with SIGTERM and restarts it. Topics with their ids and configs, records,
// committed offsets and producer state must be unchanged.
func TestRestart(t *testing.T) {
	t.Parallel()
	b := restartable(t)
	ctx := testContext(t)
	topic, group := uniqueName(t), uniqueName(t)
	newTopicAt(t, b.Addr(), topic, 2, "retention.ms=98765432")
	conn := newConnAt(t, b.Addr())
	id := topicID(t, conn, topic)
	written := franzProduce(t, topic, produceOptions{addr: b.Addr(), codec: "zstd", idempotent: true}, oddRecords(0, 100))
	producer, epoch := newProducerID(t, conn)
	first := wire.NewBatch(written[0].Timestamp, []byte("a"), []byte("b")).WithProducer(producer, epoch, 0)
	at := mustProduce(t, conn, topic, 1, first)
	commitAt(t, b.Addr(), group, topic, 42)

	for round := range 2 {
		if err := b.Terminate(); err != nil {
			t.Fatalf("SIGTERM: %v", err)
		}
		if round == 0 {
			if _, err := os.Stat(filepath.Join(b.DataDir(), ".kafka_cleanshutdown")); err != nil {
				t.Errorf("after a clean stop: %v", err)
			}
		}
		if err := b.Run(ctx); err != nil {
			t.Fatal(err)
		}
		conn = newConnAt(t, b.Addr())
		awaitTopic(t, b.Addr(), topic, 2)
		if again := topicID(t, conn, topic); again != id {
			t.Errorf("topic id %x, was %x", again, id)
		}
		for _, l := range libraries {
			wantRecords(t, l.consume(t, consumeOptions{addr: b.Addr(), topic: topic, from: startOffset, count: len(written)}), written)
		}
		configs, err := kadm.NewClient(newKgoAt(t, b.Addr())).DescribeTopicConfigs(ctx, topic)
		if err != nil || configValue(configs, "retention.ms") != "98765432" {
			t.Errorf("retention.ms after the restart: %v, %v", configValue(configs, "retention.ms"), err)
		}
		coordinator := coordinatorConn(t, b.Addr(), group)
		if got := fetchOffset(t, coordinator, group, topic, id, 7); got != 42 {
			t.Errorf("committed offset %d, want 42", got)
		}
		// A retry of the producer's last batch is deduplicated, and its next batch is accepted.
		if again := mustProduce(t, conn, topic, 1, first); again != at {
			t.Errorf("repeated batch got offset %d, want %d", again, at)
		}
		next := wire.NewBatch(written[0].Timestamp, []byte("c"), []byte("d")).WithProducer(producer, epoch, int32(2*(round+1)))
		at, first = mustProduce(t, conn, topic, 1, next), next
		if another, _ := newProducerID(t, conn); another <= producer {
			t.Errorf("producer id %d handed out after %d", another, producer)
		}
	}
}

// awaitTopic waits until a broker leads all partitions of a topic. (Apache Kafka accepts
// connections before it does.)
func awaitTopic(t *testing.T, addr, topic string, partitions int) {
	t.Helper()
	admin := kadm.NewClient(newKgoAt(t, addr))
	eventually(t, "topic "+topic, func() error {
		ends, err := admin.ListEndOffsets(testContext(t), topic)
		if err == nil {
			err = ends.Error()
		}
		if err == nil && len(ends[topic]) != partitions {
			err = fmt.Errorf("%d partitions", len(ends[topic]))
		}
		return err
	})
}

func configValue(configs kadm.ResourceConfigs, name string) string {
	for _, r := range configs {
		for _, c := range r.Configs {
			if c.Key == name {
				return c.MaybeValue()
			}
		}
	}
	return ""
}

// commitAt commits an offset of partition 0 without membership.
func commitAt(t *testing.T, addr, group, topic string, offset int64) {
	t.Helper()
	conn := coordinatorConn(t, addr, group)
	req := at(kmsg.NewPtrOffsetCommitRequest(), 7)
	req.Group, req.Generation = group, -1
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Offset = offset
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
	eventually(t, "commit", func() error {
		if codes := errorCodes(ask[*kmsg.OffsetCommitResponse](t, conn, req)); len(codes) > 0 {
			return fmt.Errorf("codes %v", codes)
		}
		return nil
	})
}

// TestImmediateRestart restarts a broker as soon as its process has exited, after SIGTERM and after
// SIGKILL, with clients connected. The port must be free even if the kernel is still cleaning up the old
// process.
func TestImmediateRestart(t *testing.T) {
	t.Parallel()
	b := restartable(t)
	rounds := 10
	if suite.spec.Kind == broker.Apache {
		rounds = 1 // each round takes seconds
	}
	for range rounds {
		for _, end := range []func() error{b.Terminate, b.Kill} {
			for range 4 {
				ask[*kmsg.MetadataResponse](t, newConnAt(t, b.Addr()), at(kmsg.NewPtrMetadataRequest(), 9))
			}
			if err := end(); err != nil {
				t.Fatal(err)
			}
			if err := b.Run(testContext(t)); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// startWithoutEOF starts a stopped broker. Until it responds, it may refuse connections or let them wait, but not close them, which
// retryEOF would hide. The listening socket of the previous process may still reset them.
func startWithoutEOF(t *testing.T, b *broker.Broker) {
	t.Helper()
	if err := b.Launch(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the first response", func() error {
		if !b.Running() {
			t.Fatalf("the broker exited during startup, see %s", b.LogFile())
		}
		conn, err := wire.Dial(t.Context(), b.Addr(), "interop-raw")
		if err != nil {
			return err
		}
		defer conn.Close()
		if _, err = conn.Do(kmsg.NewPtrApiVersionsRequest()); errors.Is(err, io.EOF) {
			t.Fatalf("a starting broker closed a connection: %v", err)
		}
		return err
	})
}

// TestRestartUnderLoad stops the broker, once with SIGTERM and twice with SIGKILL, while an idempotent
// producer writes and groups of both libraries and protocols read. Afterwards every acknowledged record
// must be in the log, once and in order, and the groups must consume to the end, with one owner for each partition.
func TestRestartUnderLoad(t *testing.T) {
	t.Parallel()
	b := restartable(t)
	ctx := testContext(t)
	topic := uniqueName(t)
	newTopicAt(t, b.Addr(), topic, groupPartitions)
	retryEOF(b)
	w := newWriter(t, ctx, b.Addr(), topic)
	books := readers(t, b.Addr(), topic)
	for _, end := range []func() error{b.Terminate, b.Kill, b.Kill} {
		before := w.acked()
		eventually(t, "records before the stop", func() error {
			if n := w.acked() - before; n < 300 {
				return fmt.Errorf("%d records", n)
			}
			return nil
		})
		if err := end(); err != nil {
			t.Fatal(err)
		}
		startWithoutEOF(t, b)
	}
	total := w.stop(t)
	for _, book := range books {
		book.awaitDelivered(t, total)
		book.checkOwners(t)
	}
	// Each acknowledged record is in the log exactly once, in the order it was produced to its partition.
	for p := range int32(groupPartitions) {
		want := w.ackedOf(p)
		got := franz.consume(t, consumeOptions{addr: b.Addr(), topic: topic, partition: p, from: startOffset, count: len(want)})
		for i, r := range got {
			if want[i] != string(r.Value) || r.Offset != int64(i) {
				t.Fatalf("partition %d: offset %d holds %q, want %q", p, r.Offset, r.Value, want[i])
			}
		}
	}
}

// readers starts a group of two members for each library and each protocol, and returns their ledgers once all members read.
func readers(t *testing.T, addr, topic string) (books []*ledger) {
	t.Helper()
	members := make(map[*ledger][]string)
	for _, l := range libraries {
		for _, strategy := range []string{"range", byBroker} {
			if strategy == byBroker && !served(t, 68) {
				continue
			}
			book, group := newLedger(), uniqueName(t)
			books = append(books, book)
			for n := range 2 {
				name := fmt.Sprintf("%s-%s-%d", l.name, strategy, n)
				members[book] = append(members[book], name)
				l.join(t, memberOptions{addr: addr, group: group, topic: topic, strategy: strategy, ledger: book, name: name})
			}
		}
	}
	for _, book := range books {
		book.awaitReading(t, groupPartitions, members[book]...)
	}
	return books
}

// writer produces idempotently to all partitions and remembers what was acknowledged; it retries
// through restarts.
type writer struct {
	client *kgo.Client
	quit   chan struct{}
	done   chan struct{}

	mu     sync.Mutex
	count  int
	values [groupPartitions][]string
	err    error
	// last is the time of each partition's latest acknowledgement. pause is the longest gap between two.
	last  [groupPartitions]time.Time
	pause time.Duration
}

func newWriter(t *testing.T, ctx context.Context, addr, topic string, opts ...kgo.Opt) *writer {
	t.Helper()
	opts = append(opts, kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(64))
	w := &writer{
		client: newKgoAt(t, addr, opts...),
		quit:   make(chan struct{}), done: make(chan struct{}),
	}
	go func() {
		defer close(w.done)
		for n := 0; ; n++ {
			select {
			case <-w.quit:
				if err := w.client.Flush(ctx); err != nil {
					w.fail(err)
				}
				return
			default:
			}
			r := &kgo.Record{Partition: int32(n % groupPartitions), Value: fmt.Appendf(nil, "%d", n)}
			w.client.Produce(ctx, r, func(r *kgo.Record, err error) { // blocks when 64 records are buffered
				if err != nil {
					w.fail(err)
					return
				}
				w.mu.Lock()
				defer w.mu.Unlock()
				w.count++
				w.values[r.Partition] = append(w.values[r.Partition], string(r.Value))
				now := time.Now()
				if last := w.last[r.Partition]; !last.IsZero() {
					w.pause = max(w.pause, now.Sub(last))
				}
				w.last[r.Partition] = now
			})
		}
	}()
	return w
}

func (w *writer) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
}

func (w *writer) acked() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.count
}

// longestPause returns the longest time that a partition accepted no records, and resets the measurement.
func (w *writer) longestPause() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	pause := w.pause
	w.pause = 0
	return pause
}

func (w *writer) ackedOf(partition int32) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.values[partition]
}

// stop flushes, waits and returns the number of acknowledged records.
func (w *writer) stop(t *testing.T) int {
	t.Helper()
	close(w.quit)
	<-w.done
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		t.Fatalf("producing: %v", w.err)
	}
	return w.count
}

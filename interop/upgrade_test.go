package interop

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
)

// TestUpgrade replaces the nodes of the last release one by one under the load of TestRollingRestart, after a
// controlled shutdown and after a crash. Meanwhile a producer commits and aborts transactions over all
// partitions of another topic.
func TestUpgrade(t *testing.T) {
	if suite.spec.Kind != broker.Kserver {
		t.Skip("the broker under test is not a kserver that was started here")
	}
	t.Parallel()
	old := buildLastRelease(t)
	t.Run("stop", func(t *testing.T) { upgrade(t, old, (*broker.Broker).Terminate) })
	t.Run("kill", func(t *testing.T) {
		upgrade(t, old, func(b *broker.Broker) error { fillJournal(t, b); return b.Kill() })
	})
}

func upgrade(t *testing.T, old string, stop func(*broker.Broker) error) {
	t.Parallel()
	nodes := startClusterWith(t, 3, func(spec *broker.Spec) { spec.Binary = old })
	retryEOF(nodes...)
	tx := startTransactor(t, addresses(nodes))
	restartUnderLoad(t, nodes, func(b *broker.Broker) error {
		if err := stop(b); err != nil {
			return err
		}
		tx.awaitCommit(t) // by the two other nodes, of either version
		b.SetBinary(suite.spec.Binary)
		return nil
	})
	tx.awaitCommit(t)
	tx.check(t)
}

// fillJournal waits until the load has made a node start its commit journal. It then leaves entries of a
// deleted topic there, with a gap between them: the large batch bypasses the journal.
func fillJournal(t *testing.T, b *broker.Broker) {
	t.Helper()
	exists := func(pattern string) func() error {
		return func() error {
			if found, err := filepath.Glob(filepath.Join(b.DataDir(), pattern)); len(found) == 0 {
				return errors.Join(err, fmt.Errorf("no file matches %s", pattern))
			}
			return nil
		}
	}
	eventually(t, "the commit journal", exists("commit-journal/*-1"))
	ctx, topic := testContext(t), uniqueName(t)
	client := newKgoAt(t, b.Addr(), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, 1, 3, nil, topic); err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{100, 1 << 19, 100} {
		if err := client.ProduceSync(ctx, kgo.SliceRecord(make([]byte, size))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := admin.DeleteTopic(ctx, topic); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the deletion on the node", exists(topic+"-0.*-delete"))
}

// transactor writes numbered transactions, each with one record in every partition, and aborts every third.
type transactor struct {
	addr, topic string
	stop        func() // stops the producer and waits for it
	commits     atomic.Int64
	failed      atomic.Bool
	committed   []string // read it after stop
}

func startTransactor(t *testing.T, addr string) *transactor {
	t.Helper()
	tx := &transactor{addr: addr, topic: uniqueName(t)}
	ctx := testContext(t)
	client := newKgoAt(t, addr, kgo.TransactionalID(tx.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0))
	if _, err := kadm.NewClient(client).CreateTopic(ctx, groupPartitions, 3, nil, tx.topic); err != nil {
		t.Fatal(err)
	}
	var stopped atomic.Bool
	var writing sync.WaitGroup
	writing.Go(func() {
		// The last transaction is committed, so a consumer that sees it has passed all aborted transactions.
		for n, commit := 0, false; !stopped.Load() || !commit; n++ {
			commit = n%3 != 0
			if err := tx.write(ctx, client, strconv.Itoa(n), commit); err != nil {
				t.Errorf("transaction %d: %v", n, err)
				tx.failed.Store(true)
				return
			}
		}
	})
	tx.stop = func() { stopped.Store(true); writing.Wait() }
	t.Cleanup(tx.stop)
	tx.awaitCommit(t)
	return tx
}

func (tx *transactor) write(ctx context.Context, client *kgo.Client, value string, commit bool) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	var records []*kgo.Record
	for p := range int32(groupPartitions) {
		records = append(records, &kgo.Record{Topic: tx.topic, Partition: p, Value: []byte(value)})
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	if err := client.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil || !commit {
		return err
	}
	tx.committed = append(tx.committed, value)
	tx.commits.Add(1)
	return nil
}

// awaitCommit waits until a transaction that began after the call is committed.
func (tx *transactor) awaitCommit(t *testing.T) {
	t.Helper()
	want := tx.commits.Load() + 2
	eventually(t, "a committed transaction", func() error {
		if tx.failed.Load() {
			t.FailNow()
		}
		if n := tx.commits.Load(); n < want {
			return fmt.Errorf("%d commits, want %d", n, want)
		}
		return nil
	})
}

// check stops the writing. Each partition must have the committed transactions, once and in order, and no others.
func (tx *transactor) check(t *testing.T) {
	t.Helper()
	tx.stop()
	client := newKgoAt(t, tx.addr, kgo.ConsumeTopics(tx.topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	last := tx.committed[len(tx.committed)-1]
	var got [groupPartitions][]string
	for ctx, complete := testContext(t), 0; complete < groupPartitions; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if got[r.Partition] = append(got[r.Partition], string(r.Value)); string(r.Value) == last {
				complete++
			}
		})
	}
	for p, values := range got {
		if !slices.Equal(values, tx.committed) {
			t.Errorf("partition %d has the transactions %v, want %v", p, values, tx.committed)
		}
	}
	t.Logf("%d transactions are committed", len(tx.committed))
}

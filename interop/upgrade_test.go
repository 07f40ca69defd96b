package interop

import (
	"context"
	"fmt"
	"os/exec"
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

// lastRelease is the commit from which a cluster must upgrade node by node.
const lastRelease = "41a1711"

// TestUpgrade replaces the nodes of the last release one by one under the load of TestRollingRestart.
// Meanwhile a producer commits and aborts transactions over all partitions of another topic.
func TestUpgrade(t *testing.T) {
	if suite.spec.Kind != broker.Kserver {
		t.Skip("the broker under test is not a kserver that was started here")
	}
	t.Parallel()
	old := buildRelease(t, lastRelease)
	nodes := startClusterWith(t, 3, func(spec *broker.Spec) { spec.Binary = old })
	tx := startTransactor(t, addresses(nodes))
	restartUnderLoad(t, nodes, func(b *broker.Broker) {
		tx.awaitCommit(t) // by the two other nodes, of either version
		b.SetBinary(suite.spec.Binary)
	})
	tx.awaitCommit(t)
	tx.check(t)
}

// buildRelease builds the kserver of a commit in this repository's history.
func buildRelease(t *testing.T, commit string) string {
	t.Helper()
	dir := t.TempDir()
	archive := filepath.Join(dir, "source.tar")
	for _, argv := range [][]string{{"git", "-C", "..", "archive", "-o", archive, commit}, {"tar", "-C", dir, "-xf", archive}} {
		if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("the source of %s (a shallow clone does not have it): %v: %s", commit, err, out)
		}
	}
	binary, err := buildKserver(dir, dir)
	if err != nil {
		t.Fatal(err)
	}
	return binary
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
	client := newKgoAt(t, addr, kgo.TransactionalID(tx.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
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

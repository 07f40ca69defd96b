//go:build e2e

package cluster

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/metadata"
)

// dirAdmin works on the log directories of a single broker.
type dirAdmin struct {
	*testing.T
	*kadm.Client
}

func (a dirAdmin) set(key, value string) error {
	results, err := a.AlterBrokerConfigs(testContext(a.T), []kadm.AlterConfig{{Name: key, Value: &value}}, 1)
	if err != nil {
		a.Fatal(err)
	}
	return results[0].Err
}

func (a dirAdmin) describe() kadm.DescribedLogDirs {
	dirs, err := a.DescribeBrokerLogDirs(testContext(a.T), 1, nil)
	if err != nil {
		a.Fatal(err)
	}
	return dirs
}

func (a dirAdmin) move(dir string, partitions kadm.TopicsSet) error {
	results, err := a.AlterBrokerReplicaLogDirs(testContext(a.T), 1, kadm.AlterReplicaLogDirsReq{dir: partitions})
	for _, r := range results.Sorted() {
		err = errors.Join(err, r.Err)
	}
	return err
}

// empty moves all replicas from one directory to another, and waits for that.
func (a dirAdmin) empty(from, to string) {
	var all kadm.TopicsSet
	a.describe()[from].Topics.Each(func(p kadm.DescribedLogDirPartition) { all.Add(p.Topic, p.Partition) })
	if err := a.move(to, all); err != nil {
		a.Fatal(err)
	}
	waitFor(a.T, "the moves", func() bool { return len(a.describe()[from].Topics) == 0 })
}

// All replicas, those of the coordinators too, move to and fro under a transactional producer and a group.
// Neither retries, so any error fails the test. Then the emptied directory is removed.
func TestEmptyALogDirUnderLoad(t *testing.T) {
	t.Parallel()
	first, second := t.TempDir(), t.TempDir()
	settings := []string{"offsets.topic.num.partitions", "2", "transaction.state.log.num.partitions", "2"}
	// A move can delay a marker. After 100 ms by default, the next transaction would get CONCURRENT_TRANSACTIONS, as from Kafka.
	settings = append(settings, "add.partitions.to.txn.retry.backoff.max.ms", "10000")
	b := startBroker(t, "epoll", first+","+second, settings...)
	admin := dirAdmin{t, kadm.NewClient(client(t, b))}
	createTopic(t, client(t, b), "t", 4, nil)

	ctx := testContext(t)
	producer := client(t, b, kgo.TransactionalID("p"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.RecordRetries(0))
	reader := client(t, b, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.DisableAutoCommit(), kgo.KeepRetryableFetchErrors())
	committed := 0
	round := func(n int) error {
		commit := n%3 != 2
		var records []*kgo.Record
		for i := range 8 {
			records = append(records, &kgo.Record{Topic: "t", Key: fmt.Append(nil, committed+i, commit), Value: make([]byte, 1000)})
		}
		err := producer.BeginTransaction()
		err = errors.Join(err, producer.ProduceSync(ctx, records...).FirstErr(), producer.EndTransaction(ctx, kgo.TransactionEndTry(commit)))
		if err != nil || !commit {
			return err
		}
		due := map[string]bool{}
		for _, r := range records {
			due[string(r.Key)] = true
		}
		for committed += len(records); len(due) > 0; {
			fetches := reader.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return err
			}
			for r := range fetches.RecordsAll() {
				if !due[string(r.Key)] {
					return fmt.Errorf("read %s, which was aborted or read before", r.Key)
				}
				delete(due, string(r.Key))
			}
		}
		return reader.CommitUncommittedOffsets(ctx)
	}
	if err := round(0); err != nil {
		t.Fatal(err)
	}
	stop, stopped := make(chan struct{}), make(chan error, 1)
	go func() {
		for n := 1; ; n++ {
			err := round(n)
			select {
			case <-stop:
			default:
				if err == nil {
					continue
				}
			}
			stopped <- err
			return
		}
	}()
	admin.empty(second, first)
	admin.empty(first, second)
	if err := admin.set("cordoned.log.dirs", second); err != nil {
		t.Fatal(err)
	}
	admin.empty(second, first)
	close(stop)
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	if s := b.logs.MoveStats(); s.Failed > 0 || s.Completed < 16 {
		t.Errorf("%+v", s)
	}
	waitFor(t, "the controller to learn the directories", func() bool {
		for topic := range b.image().Topics() {
			for _, p := range topic.Partitions {
				if p.Directories[0] != b.logs.Dirs()[0].ID {
					return false
				}
			}
		}
		return true
	})
	producer.Close()
	reader.Close()
	stopBroker(t, b)

	if err := os.RemoveAll(second); err != nil {
		t.Fatal(err)
	}
	b = startBroker(t, "epoll", first, settings...)
	defer stopBroker(t, b)
	offsets, err := kadm.NewClient(client(t, b)).FetchOffsets(ctx, "g")
	if err != nil || len(offsets["t"]) != 4 {
		t.Errorf("committed offsets: %v, %v", offsets, err)
	}
	reader = client(t, b, kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for seen := map[string]bool{}; len(seen) < committed; {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d of %d records: %v", len(seen), committed, err)
		}
		for r := range fetches.RecordsAll() {
			if key := string(r.Key); seen[key] || key[len(key)-4:] != "true" {
				t.Fatalf("read %s, which was aborted or read before", key)
			}
			seen[string(r.Key)] = true
		}
	}
}

func TestThrottledMoveIsDescribedAndCancelled(t *testing.T) {
	t.Parallel()
	first, second := t.TempDir(), t.TempDir()
	b := startBroker(t, "epoll", first+","+second)
	defer stopBroker(t, b)
	cl := client(t, b)
	admin, replica := dirAdmin{t, kadm.NewClient(cl)}, kadm.TopicsSet{"t": {0: {}}}
	// The first directory has the metadata log, so a new replica would go to the second.
	if err := admin.move(first, replica); !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Fatal(err)
	}
	createTopic(t, cl, "t", 1, nil)
	for i := range 100 {
		if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "t", Value: []byte(strconv.Itoa(i))}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(admin.set("replica.alter.log.dirs.io.max.bytes.per.second", "1"), admin.move(second, replica)); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the first batch", func() bool { return admin.describe()[second].Size() > 0 })
	dirs := admin.describe()
	current, future := dirs[first].Topics["t"][0], dirs[second].Topics["t"][0]
	if current.IsFuture || !future.IsFuture || future.Size >= current.Size || future.OffsetLag < 1 || future.OffsetLag > 99 {
		t.Errorf("current %+v, future %+v", current, future)
	}
	if err := errors.Join(admin.set("cordoned.log.dirs", first), admin.move(first, replica)); err != nil {
		t.Fatal(err)
	}
	if dirs = admin.describe(); len(dirs[second].Topics) > 0 || len(dirs[first].Topics) != 1 {
		t.Errorf("after the move was cancelled: %+v", dirs)
	}
}

func TestCordonedDirGetsNoReplicas(t *testing.T) {
	t.Parallel()
	first, second := t.TempDir(), t.TempDir()
	b := startBroker(t, "epoll", first+","+second, "cordoned.log.dirs", second)
	defer stopBroker(t, b)
	cl := client(t, b)
	admin := dirAdmin{t, kadm.NewClient(cl)}
	createTopic(t, cl, "t", 4, nil)
	if dirs := admin.describe(); len(dirs[first].Topics["t"]) != 4 || dirs[first].IsCordoned || !dirs[second].IsCordoned {
		t.Errorf("%+v", dirs)
	}
	if err := admin.move(second, kadm.TopicsSet{"t": {0: {}}}); !errors.Is(err, kerr.InvalidReplicaAssignment) {
		t.Errorf("move to a cordoned directory: %v", err)
	}
	for _, invalid := range []string{"/nowhere", "*," + first} {
		if err := admin.set("cordoned.log.dirs", invalid); !errors.Is(err, kerr.InvalidRequest) {
			t.Errorf("%s: %v", invalid, err)
		}
	}
	if err := admin.set("cordoned.log.dirs", "*"); err != nil {
		t.Fatal(err)
	}
	var self *metadata.Broker
	waitFor(t, "the controller", func() bool { self, _ = b.image().Broker(1); return len(self.CordonedLogDirs) == 2 })
	if _, err := admin.CreateTopic(testContext(t), 1, 1, nil, "u"); !errors.Is(err, kerr.InvalidReplicationFactor) {
		t.Errorf("a topic while all directories are cordoned: %v", err)
	}
}

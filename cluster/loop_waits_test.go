//go:build e2e

package cluster

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine/vfs"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
	"kserver/pagecache"
)

// No event loop waits for the disk, neither in a call of its own nor for a lock. sendfile is off so that the
// disk sees the reads; the same checks come before both ways to send.
func TestLoopsNeverWaitForTheDisk(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	onBothBackends(t, func(t *testing.T, backend string) {
		if backend == "io_uring" {
			stopBroker(t, startBroker(t, backend, t.TempDir())) // or skips
		}
		disks := []*slowDisk{{FS: vfs.OS, t: t}, {FS: vfs.OS, t: t}}
		nodes := startNodesOn(t, []vfs.FS{disks[0], disks[1]}, "io.backend", backend, "sendfile.enable", "false",
			"log.max.open.files", "16", "log.retention.check.interval.ms", "100", "log.segment.delete.delay.ms", "0",
			"log.dir.stall.timeout.ms", "60000", "group.initial.rebalance.delay.ms", "0",
			"transaction.state.log.num.partitions", "1", "offsets.topic.num.partitions", "1", "offsets.topic.segment.bytes", "1048576")
		for i, d := range disks {
			d.watch(dialRaw(t, nodes[i]))
			defer d.watch(nil)
		}
		w := &loopWorkload{t: t, nodes: nodes, disks: disks, cl: client(t, nodes[0], plainProducer()...)}
		w.admin = kadm.NewClient(w.cl)
		for _, step := range []func(){w.quietPartitions, w.groups, w.rollsAndRetention, w.truncation, w.deletion} {
			if !t.Failed() {
				step()
			}
		}
	})
}

type loopWorkload struct {
	t     *testing.T
	nodes []*Broker
	disks []*slowDisk
	cl    *kgo.Client
	admin *kadm.Client
}

func plainProducer(more ...kgo.Opt) []kgo.Opt {
	return append(more, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0), kgo.MetadataMinAge(10*time.Millisecond))
}

// produce sends one batch of size bytes to each of a topic's first n partitions.
func (w *loopWorkload) produce(cl *kgo.Client, topic string, n int32, size int) error {
	var records []*kgo.Record
	for i := range n {
		records = append(records, &kgo.Record{Topic: topic, Partition: i, Value: make([]byte, size)})
	}
	return cl.ProduceSync(testContext(w.t), records...).FirstErr()
}

func (w *loopWorkload) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// evict drops a topic's files from the page cache, once nothing of them counts as just written.
func (w *loopWorkload) evict(topic string) {
	time.Sleep(1100 * time.Millisecond) // the engine takes the last second's appends for cached
	for _, b := range w.nodes {
		paths, err := filepath.Glob(filepath.Join(metadataDir(w.t, b), topic+"-*", "*"))
		w.must(err)
		if len(paths) == 0 {
			w.t.Fatalf("no files of %s", topic)
		}
		for _, path := range paths {
			if f, err := os.Open(path); !errors.Is(err, fs.ErrNotExist) {
				w.must(err)
				w.must(errors.Join(f.Sync(), pagecache.Drop(int(f.Fd()), 0, 0), f.Close()))
			}
		}
	}
}

// traffic produces to a partition and consumes it until stop is called. Errors are those of the faults.
func (w *loopWorkload) traffic(topic string, size int) (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	producer := client(w.t, w.nodes[0], plainProducer(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(),
		kgo.MaxProduceRequestsInflightPerBroker(5), kgo.MaxBufferedRecords(5), kgo.ProducerBatchMaxBytes(int32(size)+1000))...)
	consumer := client(w.t, w.nodes[0], kgo.ConsumeTopics(topic), kgo.MetadataMinAge(10*time.Millisecond))
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			producer.Produce(ctx, &kgo.Record{Topic: topic, Value: make([]byte, size)}, nil)
		}
	})
	running.Go(func() {
		for ctx.Err() == nil {
			consumer.PollFetches(ctx)
		}
	})
	return func() {
		cancel()
		running.Wait()
		producer.Close()
		consumer.Close()
	}
}

func (w *loopWorkload) calls(call string) int64 {
	return w.disks[0].count(call).Load() + w.disks[1].count(call).Load()
}

// quietPartitions reads and appends at tails that have left the page cache, of open and of closed files.
func (w *loopWorkload) quietPartitions() {
	const n = 20
	createOnNodes(w.t, w.nodes, w.cl, "quiet", n, 2, map[string]*string{"message.timestamp.type": kadm.StringPtr("LogAppendTime")})
	w.must(w.produce(w.cl, "quiet", n, 5000))
	for range 2 { // the second reader finds the files tracked as cached
		w.evict("quiet")
		consume(w.t, w.nodes[0], "quiet", n)
	}
	w.evict("quiet")
	txn := client(w.t, w.nodes[0], plainProducer(kgo.TransactionalID("x"))...)
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		w.must(txn.BeginTransaction())
		w.must(w.produce(txn, "quiet", n, 5000))
		w.must(txn.EndTransaction(testContext(w.t), commit))
	}
	w.must(w.produce(w.cl, "quiet", n, 5000))
	consume(w.t, w.nodes[0], "quiet", 4*n)
	w.evict("quiet")
	listed, err := w.admin.ListOffsetsAfterMilli(testContext(w.t), 1, "quiet")
	w.must(errors.Join(err, listed.Error()))
	committed := client(w.t, w.nodes[0], kgo.ConsumeTopics("quiet"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for got := 0; got < 3*n; {
		f := committed.PollFetches(testContext(w.t))
		w.must(f.Err0())
		got += f.NumRecords()
	}
	committed.Close()
}

// groups lets a coordinator write to a log that has left the page cache, and roll it.
func (w *loopWorkload) groups() {
	member := client(w.t, w.nodes[0], kgo.ConsumerGroup("g"), kgo.ConsumeTopics("quiet"))
	w.must(member.PollFetches(testContext(w.t)).Err0())
	defer member.Close()
	w.evict("__consumer_offsets")
	for round := range int64(30) {
		var offsets kadm.Offsets
		for i := range int32(20) {
			offsets.Add(kadm.Offset{Topic: "quiet", Partition: i, At: round, Metadata: strings.Repeat("m", 4000)})
		}
		w.must(w.admin.CommitAllOffsets(testContext(w.t), "other", offsets))
	}
}

// rollsAndRetention fills segments and indexes, reads them cold, and lets retention delete them.
func (w *loopWorkload) rollsAndRetention() {
	createOnNodes(w.t, w.nodes, w.cl, "busy", 1, 2, map[string]*string{"segment.bytes": kadm.StringPtr("1048576")})
	const batches = 300
	for range batches {
		w.must(w.produce(w.cl, "busy", 1, 10_000))
	}
	w.evict("busy")
	consume(w.t, w.nodes[0], "busy", batches)
	defer w.traffic("busy", 100_000)()
	before := w.calls("rename .log")
	_, err := w.admin.AlterTopicConfigs(testContext(w.t), []kadm.AlterConfig{{Name: "retention.bytes", Value: kadm.StringPtr("1")}}, "busy")
	w.must(err)
	waitFor(w.t, "retention", func() bool { return w.calls("rename .log") > before+20 })
}

// truncation moves the leadership under acks=1, until a former leader had records of its own.
func (w *loopWorkload) truncation() {
	createOnNodes(w.t, w.nodes, w.cl, "cut", 1, 2, nil)
	defer w.traffic("cut", 1000)()
	for leader := int32(0); w.calls("unshare .log") == 0 && !w.t.Failed(); leader++ {
		if leader == 100 {
			w.t.Fatal("no truncation")
		}
		p, err := w.nodes[leader%2].replicas.Partition("cut", 0)
		if err != nil {
			w.t.Fatal(err)
		}
		moveLeader(w.t, w.admin, w.nodes[0], "cut", 0, 1+leader%2)
		end := p.Log().LogEndOffset()
		waitFor(w.t, "records on the new leader", func() bool { return p.Log().LogEndOffset() > end+10 })
	}
}

// deletion deletes records and a topic in use, while a consumer that does not read holds one of its segments.
func (w *loopWorkload) deletion() {
	createOnNodes(w.t, w.nodes, w.cl, "gone", 1, 2, nil)
	for range 30 {
		w.must(w.produce(w.cl, "gone", 1, 900_000))
	}
	leader := w.nodes[w.nodes[0].topic(w.t, "gone").Partitions[0].Leader-1]
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.ReplicaID = 4, -1
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "gone", Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 30}}}}
	slow := dialRaw(w.t, leader)
	slow.send(1, fetch)
	_, err := slow.Read(make([]byte, 1))
	w.must(err)

	stop := w.traffic("gone", 1000)
	var below kadm.Offsets
	below.AddOffset("gone", 0, 10, -1)
	deleted, err := w.admin.DeleteRecords(testContext(w.t), below)
	w.must(errors.Join(err, deleted.Error()))
	_, err = w.admin.DeleteTopic(testContext(w.t), "gone")
	w.must(err)
	waitFor(w.t, "the removal of the files", func() bool {
		left, _ := filepath.Glob(filepath.Join(metadataDir(w.t, leader), "gone-*"))
		return len(left) == 0
	})
	stop()
	w.must(slow.Close())
	waitFor(w.t, "the last close", func() bool { return !isOpen(filepath.Join(metadataDir(w.t, leader), "gone-*", "*")) })
}

// isOpen reports whether this process has a file open whose path matches a pattern.
func isOpen(pattern string) bool {
	fds, _ := filepath.Glob("/proc/self/fd/*")
	for _, fd := range fds {
		path, _ := os.Readlink(fd)
		if ok, _ := filepath.Match(pattern, path); ok {
			return true
		}
	}
	return false
}

// Controllers serve the metadata log to brokers on the loops that also serve clients.
func TestMetadataFetchesDoNotWaitOnLoops(t *testing.T) {
	t.Parallel()
	layout := newLayout(t, testkit.Combined, testkit.Broker)
	b := start(t, Config{FS: &slowDisk{FS: vfs.OS, t: t}}, layout.Settings(1, "io.backend", "epoll", "num.network.threads", "2")...)
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "t", 50, nil)
	(&loopWorkload{t: t, nodes: []*Broker{b}}).evict("__cluster_metadata")
	_, stop := startNode(t, 2, layout.Settings(2)...)
	stop()
}

//go:build e2e

package cluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/lag"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"kserver/security/certificates/certificatestest"
)

// remoteSettings returns the settings of a broker that uploads to a directory without delay.
func remoteSettings(bucket string, more ...string) []string {
	return append([]string{
		"remote.log.storage.url", "file://" + bucket, "remote.log.manager.task.interval.ms", "20", "log.retention.check.interval.ms", "20",
		"offsets.topic.num.partitions", "1", "transaction.state.log.num.partitions", "1", "share.coordinator.state.topic.num.partitions", "1",
	}, more...)
}

// remoteTopic returns the settings of a topic whose records leave the local disk at once.
func remoteTopic() map[string]*string {
	return map[string]*string{"remote.storage.enable": new("true"), "local.retention.ms": new("1"), "retention.ms": new("-1")}
}

// awaitRemote waits until a broker has no local records of a partition.
func awaitRemote(t *testing.T, b *Broker, topic string, partition int32) {
	t.Helper()
	p, err := b.replicas.Partition(topic, partition)
	if err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the deletion of the local records", func() bool {
		return p.Log().LogEndOffset() > 0 && p.Log().LocalLogStartOffset() == p.Log().LogEndOffset()
	})
}

// longAgo is the timestamp of offset 0 in produceNumbered. Each later record is a second newer.
var longAgo = time.Now().Add(-time.Hour).Truncate(time.Second)

// produceNumbered writes n records, whose values are their offsets. cl must have a manual partitioner.
func produceNumbered(t *testing.T, cl *kgo.Client, topic string, partition int32, n int) {
	t.Helper()
	var records []*kgo.Record
	for i := range n {
		records = append(records, &kgo.Record{
			Topic: topic, Partition: partition, Value: fmt.Append(nil, i), Timestamp: longAgo.Add(time.Duration(i) * time.Second),
		})
	}
	if err := cl.ProduceSync(testContext(t), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func pollValues(t *testing.T, cl *kgo.Client, n int) map[int32][]string {
	t.Helper()
	got := map[int32][]string{}
	for ctx := testContext(t); n > 0; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			t.Fatalf("%d records are missing: %v", n, err)
		}
		for _, r := range fetches.Records() {
			got[r.Partition] = append(got[r.Partition], string(bytes.TrimRight(r.Value, "\x00")))
			n--
		}
	}
	return got
}

// fetchFromStart fetches partition 0 of the topics from offset 0.
func (c *rawConn) fetchFromStart(wait time.Duration, topics ...string) (parts []kmsg.FetchResponseTopicPartition) {
	c.t.Helper()
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxWaitMillis, req.MinBytes, req.SessionEpoch = 11, int32(wait.Milliseconds()), 1, -1
	for _, topic := range topics {
		p := kmsg.NewFetchRequestTopicPartition()
		p.PartitionMaxBytes = 1 << 20
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}})
	}
	c.send(1, req)
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	c.receive(1, resp)
	for _, t := range resp.Topics {
		parts = append(parts, t.Partitions...)
	}
	return parts
}

// listOffset asks for a timestamp in partition 0.
func (c *rawConn) listOffset(topic string, timestamp int64, timeout time.Duration) (int64, protocol.ErrorCode) {
	c.t.Helper()
	req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	req.Version, req.TimeoutMillis, p.Timestamp = 11, int32(timeout.Milliseconds()), timestamp
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	c.send(1, req)
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	c.receive(1, resp)
	return resp.Topics[0].Partitions[0].Offset, protocol.ErrorCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// A consumer with a session reads several remote partitions through a cache that is smaller than they
// are. Its fetches would wait for a minute, so only the ends of downloads can wake them.
func TestRemoteFetch(t *testing.T) {
	t.Parallel()
	onBothBackends(t, func(t *testing.T, backend string) {
		t.Parallel()
		b := startBroker(t, backend, t.TempDir(), remoteSettings(t.TempDir(),
			"remote.log.cache.max.bytes", "4194304", "remote.log.reader.threads", "2", "remote.log.reader.max.pending.tasks", "1",
			"remote.log.index.file.cache.total.size.bytes", "1")...)
		defer stopBroker(t, b)
		cl := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("x"), kgo.ProducerBatchMaxBytes(20_000),
			kgo.ProducerBatchCompression(kgo.NoCompression()))
		createTopic(t, cl, "t", 4, remoteTopic())
		var all, committed []string
		for txn := range 5 {
			var records []*kgo.Record
			for i := range 30 {
				value := fmt.Sprint(txn, "-", i)
				if all = append(all, value); txn%2 == 0 {
					committed = append(committed, value)
				}
				for p := range int32(4) {
					records = append(records, &kgo.Record{Topic: "t", Partition: p, Value: append([]byte(value), make([]byte, 12_000)...)})
				}
			}
			if err := cl.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			if err := cl.ProduceSync(testContext(t), records...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if err := cl.EndTransaction(testContext(t), txn%2 == 0); err != nil {
				t.Fatal(err)
			}
		}
		for p := range int32(4) {
			awaitRemote(t, b, "t", p)
		}
		for isolation, want := range map[kgo.IsolationLevel][]string{kgo.ReadUncommitted(): all, kgo.ReadCommitted(): committed} {
			consumer := client(t, b, kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(isolation), kgo.FetchMaxWait(time.Minute),
				kgo.FetchMaxPartitionBytes(50_000))
			for p, got := range pollValues(t, consumer, 4*len(want)) {
				if !slices.Equal(got, want) {
					t.Errorf("partition %d with isolation %v: %v", p, isolation, got)
				}
			}
			consumer.Close()
		}
		if m := &b.reader.Cache.Metrics; m.Evictions.Load() == 0 || m.DiskErrors.Load()+m.Damaged.Load()+m.StoreErrors.Load() > 0 {
			t.Errorf("%d evictions, and errors: %d, %d, %d", m.Evictions.Load(), m.DiskErrors.Load(), m.Damaged.Load(), m.StoreErrors.Load())
		}
	})
}

// A consumer reads remote records from the follower in its rack, over TLS.
func TestRemoteFetchFromFollower(t *testing.T) {
	t.Parallel()
	authority := certificatestest.New(t, "Ours")
	nodes := startNodes(t, 2, remoteSettings(t.TempDir(), append(withTLS(t, authority, 2),
		"broker.rack", "r%d", "replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector")...)...)
	secure := certified(t, authority, authority.Issue(t, "client", nil))
	cl := client(t, nodes[0], secure, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	createOnNodes(t, nodes, cl, "t", 1, 2, remoteTopic())
	produceNumbered(t, cl, "t", 0, 100)
	for _, b := range nodes {
		awaitRemote(t, b, "t", 0)
	}
	id := 3 - nodes[0].topic(t, "t").Partitions[0].Leader
	got := pollValues(t, client(t, nodes[0], secure, kgo.ConsumeTopics("t"), kgo.Rack(fmt.Sprint("r", id))), 100)[0]
	if hits := nodes[id-1].reader.Cache.Metrics.Hits.Load(); got[0] != "0" || got[99] != "99" || hits == 0 {
		t.Errorf("%d reads on the follower gave %v", hits, got)
	}
}

// While an object is damaged, its readers get a retriable error, and other partitions are served.
func TestDamagedRemoteObjects(t *testing.T) {
	t.Parallel()
	bucket := t.TempDir()
	b := startBroker(t, "epoll", t.TempDir(), remoteSettings(bucket, "remote.fetch.max.wait.ms", "50")...)
	t.Cleanup(func() { stopBroker(t, b) })
	cl := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	createTopic(t, cl, "local", 1, nil)
	produceNumbered(t, cl, "local", 0, 1)
	for name, damage := range map[string]func(path string, data []byte) error{
		"altered.log":   func(path string, data []byte) error { data[len(data)-2]++; return os.WriteFile(path, data, 0o600) },
		"truncated.log": func(path string, data []byte) error { return os.Truncate(path, int64(len(data)-1)) },
		"deleted.log":   func(path string, _ []byte) error { return os.Remove(path) },
		"deleted.index": func(path string, _ []byte) error { return os.Remove(path) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			createTopic(t, cl, name, 1, remoteTopic())
			produceNumbered(t, cl, name, 0, 10)
			awaitRemote(t, b, name, 0)
			paths, _ := filepath.Glob(filepath.Join(bucket, "topics", b.topic(t, name).ID.String(), "0", "*"+filepath.Ext(name)))
			intact, err := os.ReadFile(paths[0])
			if err != nil || damage(paths[0], bytes.Clone(intact)) != nil {
				t.Fatal(paths, err)
			}
			c := dialRaw(t, b)
			if _, code := c.listOffset(name, 0, time.Minute); code != protocol.KafkaStorageError {
				t.Errorf("ListOffsets: %v", code)
			}
			began := time.Now()
			p := c.fetchFromStart(0, name)[0]
			if protocol.ErrorCode(p.ErrorCode) != protocol.KafkaStorageError || len(p.RecordBatches) > 0 || time.Since(began) < 40*time.Millisecond {
				t.Errorf("Fetch: %v with %d bytes after %v", protocol.ErrorCode(p.ErrorCode), len(p.RecordBatches), time.Since(began))
			}
			if parts := c.fetchFromStart(time.Hour, name, "local"); len(parts[1].RecordBatches) == 0 {
				t.Errorf("the local partition of the same fetch: %+v", parts[1])
			}
			if err := os.WriteFile(paths[0], intact, 0o600); err != nil {
				t.Fatal(err)
			}
			if p := c.fetchFromStart(time.Hour, name)[0]; p.ErrorCode != 0 || recordbatch.Batch(p.RecordBatches).CheckCRC() != nil {
				t.Errorf("after the repair: %+v", p)
			}
		})
	}
}

func TestRemoteListOffsets(t *testing.T) {
	t.Parallel()
	cache := t.TempDir()
	b := startBroker(t, "epoll", t.TempDir(), remoteSettings(t.TempDir(), "remote.log.manager.fetch.max.bytes.per.second", "1",
		"remote.list.offsets.request.timeout.ms", "50", "remote.log.cache.dir", cache, "num.io.threads", "1")...)
	defer stopBroker(t, b)
	cl, c := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner())), dialRaw(t, b)
	for _, topic := range []string{"t", "late"} {
		createTopic(t, cl, topic, 1, remoteTopic())
		produceNumbered(t, cl, topic, 0, 10)
		awaitRemote(t, b, topic, 0)
	}
	expect := func(topic string, want map[int64]int64) {
		t.Helper()
		for timestamp, want := range want {
			if got, code := c.listOffset(topic, timestamp, time.Minute); got != want || code != protocol.None {
				t.Errorf("timestamp %d: offset %d, %v; want %d", timestamp, got, code, want)
			}
		}
	}
	at := func(seconds int64) int64 { return longAgo.UnixMilli() + 1000*seconds }
	expect("t", map[int64]int64{0: 0}) // uses up the quota
	if files, _ := filepath.Glob(cache + "/*.chunk"); len(files) != 1 {
		t.Errorf("the cache has the files %v", files)
	}

	waiting := dialRaw(t, b) // does not occupy the only I/O thread
	fetch := waiting.waitingFetch("late")
	for _, timeout := range []time.Duration{0, 10 * time.Millisecond} {
		if _, code := c.listOffset("late", 0, timeout); code != protocol.RequestTimedOut {
			t.Errorf("a lookup that waits for the quota: %v", code)
		}
	}
	alterSettings(t, cl, kmsg.ConfigResourceTypeBroker, "", "remote.log.manager.fetch.max.bytes.per.second", "1000000000")
	resp := fetch.ResponseKind().(*kmsg.FetchResponse)
	if waiting.receive(1, resp); len(resp.Topics[0].Partitions[0].RecordBatches) == 0 {
		t.Errorf("with a higher quota: %+v", resp)
	}

	expect("t", map[int64]int64{
		at(4) - 1: 4, at(9): 9, at(9) + 1: -1, protocol.EarliestTimestamp: 0, protocol.MaxTimestamp: 9, protocol.EarliestLocalTimestamp: 10,
		protocol.LatestTieredTimestamp: 9, protocol.EarliestPendingUploadTimestamp: -1,
	})
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 3, -1)
	if _, err := kadm.NewClient(cl).DeleteRecords(testContext(t), offsets); err != nil {
		t.Fatal(err)
	}
	expect("t", map[int64]int64{0: 3, protocol.EarliestTimestamp: 3, protocol.MaxTimestamp: 9})
	if p := c.fetchFromStart(0, "t")[0]; protocol.ErrorCode(p.ErrorCode) != protocol.OffsetOutOfRange {
		t.Errorf("a fetch of deleted records: %v", protocol.ErrorCode(p.ErrorCode))
	}
}

// A share group starts at a time in the remote part, and its dead letters copy remote records.
func TestRemoteShareGroup(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), remoteSettings(t.TempDir(),
		"group.share.min.heartbeat.interval.ms", "100", "group.share.heartbeat.interval.ms", "100")...)
	defer stopBroker(t, b)
	cl := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	createTopic(t, cl, "t", 1, remoteTopic())
	createTopic(t, cl, "dlq.g", 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")})
	for _, r := range []*kgo.Record{
		{Value: []byte("old"), Timestamp: longAgo.Add(-2 * time.Hour)}, {Value: []byte("new"), Timestamp: longAgo},
	} {
		if r.Topic = "t"; cl.ProduceSync(testContext(t), r).FirstErr() != nil {
			t.Fatal("cannot produce")
		}
		awaitRemote(t, b, "t", 0)
	}
	alterSettings(t, cl, kmsg.ConfigResourceTypeGroupConfig, "g", "share.auto.offset.reset", "by_duration:PT2H",
		"errors.deadletterqueue.topic.name", "dlq.g", "errors.deadletterqueue.copy.record.enable", "true")
	member := client(t, b, kgo.ShareGroup("g"), kgo.ConsumeTopics("t"), kgo.FetchMaxWait(100*time.Millisecond))
	records := member.PollFetches(testContext(t)).Records()
	if len(records) != 1 || string(records[0].Value) != "new" {
		t.Fatalf("acquired %v", records)
	}
	member.MarkAcks(kgo.AckReject, records[0])
	member.Close()
	if got := describeLetter(consume(t, b, "dlq.g", 1)[0]); !strings.HasPrefix(got, "=new topic:t partition:0 offset:1") {
		t.Errorf("the dead letter: %s", got)
	}
}

// TestShareMemberContinuesAfterError: franz-go follows the leader hint of any error, so it must not name broker 0.
func TestShareMemberContinuesAfterError(t *testing.T) {
	t.Parallel()
	bucket := t.TempDir()
	b := startBroker(t, "epoll", t.TempDir(), remoteSettings(bucket, "remote.fetch.max.wait.ms", "50",
		"group.share.min.heartbeat.interval.ms", "100", "group.share.heartbeat.interval.ms", "100")...)
	defer stopBroker(t, b)
	cl := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	createTopic(t, cl, "t", 1, remoteTopic())
	produceNumbered(t, cl, "t", 0, 1)
	awaitRemote(t, b, "t", 0)
	paths, _ := filepath.Glob(filepath.Join(bucket, "topics", b.topic(t, "t").ID.String(), "0", "*.log"))
	if len(paths) != 1 || os.Rename(paths[0], filepath.Join(bucket, "away")) != nil {
		t.Fatal(paths)
	}
	alterSettings(t, cl, kmsg.ConfigResourceTypeGroupConfig, "g", "share.auto.offset.reset", "earliest")
	member := client(t, b, kgo.ShareGroup("g"), kgo.ConsumeTopics("t"), kgo.FetchMaxWait(100*time.Millisecond))
	defer member.Close()
	waitFor(t, "a failed ShareFetch", func() bool {
		for e := range b.Requests().Metrics.Errors() {
			if e.Code == protocol.KafkaStorageError {
				return true
			}
		}
		return false
	})
	if err := os.Rename(filepath.Join(bucket, "away"), paths[0]); err != nil {
		t.Fatal(err)
	}
	pollValues(t, member, 1)
}

func TestRemoteGroupLag(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 2, remoteSettings(t.TempDir())...)
	cl := client(t, nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	createOnNodes(t, nodes, cl, "t", 2, 1, remoteTopic())
	var offsets kadm.Offsets
	for i, p := range nodes[0].topic(t, "t").Partitions {
		produceNumbered(t, cl, "t", int32(i), 10)
		awaitRemote(t, nodes[p.Leader-1], "t", int32(i))
		offsets.AddOffset("t", int32(i), 5, -1)
	}
	if err := kadm.NewClient(cl).CommitAllOffsets(testContext(t), "g", offsets); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the age of the records, on the coordinator's partition and on the other", func() bool {
		return slices.ContainsFunc(nodes, func(b *Broker) bool {
			var lags []lag.Lag
			_ = b.GroupLag(testContext(t), func(g *lag.GroupLag) { lags = append(lags, g.Lags...) }) // fails until the download
			return len(lags) == 2 && !slices.ContainsFunc(lags, func(l lag.Lag) bool { return l.Behind < 59*time.Minute })
		})
	})
}

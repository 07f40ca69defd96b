//go:build e2e

package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/adopt/mixedtest"
	"kserver/cluster/configs"
	"kserver/cluster/coordinator/share/state"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"kserver/protocol/recordbatch/recordbatchtest"
)

// produceBatch sends a batch to partition 0 with acks=all.
func produceBatch(t *testing.T, b *Broker, topic string, batch recordbatch.Batch) protocol.ErrorCode {
	t.Helper()
	req := produceRequest(t, topic, -1, 20*time.Second, "")
	req.Topics[0].Partitions[0].Records = batch
	c := dialRaw(t, b)
	c.send(1, req)
	return protocol.ErrorCode(c.produced(1, req).ErrorCode)
}

// restartBesideKafka restarts a single node in a cluster that has a Kafka broker, and lacks kserver's own features.
func restartBesideKafka(t *testing.T, b *Broker, settings ...string) *Broker {
	t.Helper()
	stopBroker(t, b)
	dir := b.cfg.Broker.Storage.Dirs[0]
	if err := mixedtest.AddKafka(dir); err != nil {
		t.Fatal(err)
	}
	return startBroker(t, "epoll", dir, settings...)
}

// removeKafka unregisters the broker of restartBesideKafka, and waits for the features.
func removeKafka(t *testing.T, b *Broker) {
	t.Helper()
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = mixedtest.KafkaID
	if resp, err := req.RequestWith(testContext(t), client(t, b)); err != nil || resp.ErrorCode != 0 {
		t.Fatal(err, resp)
	}
	waitFor(t, "kserver's own features", func() bool { return b.image().HasOwnFeatures() })
}

// Header-only validation follows the topic's setting, then the broker's, and waits until no node runs Kafka.
func TestHeaderOnlySetting(t *testing.T) {
	t.Parallel()
	const topic, key = kmsg.ConfigResourceTypeTopic, configs.BatchValidation
	b := startBroker(t, "epoll", t.TempDir(), configs.DefaultBatchValidation, "header")
	defer func() { stopBroker(t, b) }()
	cl := client(t, b)
	bad := recordbatchtest.Malformed(time.Now().UnixMilli())[0].Batch
	takes := func(name string, want protocol.ErrorCode) {
		t.Helper()
		waitFor(t, name+" to answer "+want.String(), func() bool { return produceBatch(t, b, name, bad) == want })
	}
	createTopic(t, cl, "default", 1, nil)
	createTopic(t, cl, "full", 1, map[string]*string{key: str("full")})
	takes("default", 0)
	takes("full", protocol.InvalidRecord)
	if got := described(t, cl, topic, "default", key); got != "header/4" {
		t.Errorf("described as %s", got)
	}

	id, _ := b.image().Topic("default")
	beginShareGroup(t, b, id.ID)
	if p, err := b.replicas.Partition(state.TopicName, 0); err != nil || p.Log().Config().HeaderOnly {
		t.Errorf("an internal topic is not validated in full: %v", err)
	}

	b = restartBesideKafka(t, b, configs.DefaultBatchValidation, "header")
	cl = client(t, b)
	takes("default", protocol.InvalidRecord)
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "new", NumPartitions: 1, ReplicationFactor: 1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: key, Value: str("header")}},
	}}
	created, err := create.RequestWith(testContext(t), cl)
	if err != nil || created.Topics[0].ErrorMessage == nil {
		t.Fatalf("%+v, %v", created, err)
	}
	for _, got := range []string{
		*created.Topics[0].ErrorMessage,
		alter(t, cl, topic, "full", key, str("header")),
		alter(t, cl, kmsg.ConfigResourceTypeBroker, "", configs.DefaultBatchValidation, str("header")),
	} {
		if !strings.Contains(got, "runs Apache Kafka") {
			t.Errorf("at level 0: %q", got)
		}
	}
	removeKafka(t, b)
	takes("default", 0)
}

// Malformed batches are replicated and delivered to share groups like any others, and no replica
// counts as damaged.
func TestMalformedBatchesInACluster(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 2, "default.replication.factor", "2", "min.insync.replicas", "2")
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: configs.BatchValidation, Value: str("header")}},
	}}
	create.TimeoutMillis = 20_000
	leader := nodes[0]
	if resp, err := create.RequestWith(testContext(t), client(t, leader)); err != nil || resp.Topics[0].ErrorCode != 0 {
		t.Fatalf("%+v, %v", resp, err)
	}
	awaitMetadata(t, nodes)
	now := time.Now().UnixMilli()
	var end int64
	for _, bad := range recordbatchtest.Malformed(now) {
		if code := produceBatch(t, leader, "t", bad.Batch); code != 0 {
			t.Fatalf("%s: %v", bad.Name, code)
		}
		end += int64(bad.Batch.Count())
	}
	if code := produceBatch(t, leader, "t", recordbatchtest.WithTimestamp(now, now, nil)); code != 0 {
		t.Fatal(code)
	}
	for _, b := range nodes {
		b.logs.RunScrub()
		if p, err := b.replicas.Partition("t", 0); err != nil || p.Log().LogEndOffset() != end+1 || len(b.logs.Damaged()) > 0 {
			t.Fatalf("%v, damaged %v", err, b.logs.Damaged())
		}
	}

	topic, _ := leader.image().Topic("t")
	beginShareGroup(t, leader, topic.ID)
	req := kmsg.NewPtrShareFetchRequest()
	req.GroupID, req.MemberID = str("g"), str("a")
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = 20_000, 1, 1<<20, 500, 500
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: topic.ID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}}
	member := &shareMember{t: t, cl: client(t, leader)}
	got := member.request(req).(*kmsg.ShareFetchResponse).Topics[0].Partitions[0]
	if n := len(got.AcquiredRecords); n == 0 || got.AcquiredRecords[n-1].LastOffset != end {
		t.Fatalf("error %d, acquired %+v, want the offsets up to %d", got.ErrorCode, got.AcquiredRecords, end)
	}
}

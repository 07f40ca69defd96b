//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/coordinator/group/assign"
	"kserver/engine"
	"kserver/internal/testkit"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func logOf(t *testing.T, b *Broker, topic string) *engine.Log {
	t.Helper()
	var log *engine.Log
	waitFor(t, "the log", func() bool {
		log, _ = b.logs.Log(engine.TopicPartition{Topic: topic})
		return log != nil
	})
	return log
}

func TestGroupReadsANewPartitionFromItsBeginning(t *testing.T) {
	t.Parallel()
	ctx, nodes := testContext(t), startNodes(t, 3, "group.initial.rebalance.delay.ms", "0", "offsets.topic.num.partitions", "1")
	cl := client(t, nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin := kadm.NewClient(cl)
	createOnNodes(t, nodes, cl, "t", 1, 3, nil)
	must(t, admin.CommitAllOffsets(ctx, "g", kadm.OffsetsList{{Topic: "t", LeaderEpoch: -1}}.Offsets()))
	_, err := admin.CreatePartitions(ctx, 1, "t")
	must(t, err)
	awaitMetadata(t, nodes)
	producer := client(t, nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produceNumbered(t, producer, "t", 0, 10)
	produceNumbered(t, producer, "t", 1, 10)
	if lags, err := admin.Lag(ctx, "g"); err != nil || lags["g"].Lag["t"][1].Commit.At != 0 {
		t.Errorf("the group has no offset in the new partition: %v, %v", lags, err)
	}
	latest := kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd())
	if got := pollValues(t, client(t, nodes[0], kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), latest), 20); len(got[1]) != 10 {
		t.Errorf("consumed %v", got)
	}
}

// One node's file sets the usual retentions. It keeps what the other two keep, until all have the setting.
func TestUnsetRetentionsKeepMore(t *testing.T) {
	t.Parallel()
	ctx, c := testContext(t), newRestartable(t, "PLAINTEXT", testkit.AllCombined(3))
	c.set(3, "log.retention.hours", "168", "offsets.retention.minutes", "10080")
	c.start(1, 2, 3)
	cl := client(t, c.nodes[0])
	waitFor(t, "all brokers", func() bool { return len(c.nodes[0].image().Brokers()) == 3 })
	createOnNodes(t, c.nodes, cl, "t", 1, 3, nil)
	must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Timestamp: time.Now().AddDate(0, 0, -30)}).FirstErr())
	for _, b := range c.nodes {
		log := logOf(t, b, "t")
		waitFor(t, "the high watermark", func() bool { return log.HighWatermark() == 1 })
		if must(t, b.logs.RunRetention()); log.LogStartOffset() != 0 {
			t.Errorf("broker %d has deleted the record", b.cfg.Broker.NodeID)
		}
		if !b.minimum.Load().KeepsUsableOffsets(b.cfg.Broker.Offsets.KeepsUsable) {
			t.Errorf("broker %d lets offsets expire", b.cfg.Broker.NodeID)
		}
	}
	_, err := kadm.NewClient(cl).AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "log.retention.ms", Value: new("604800000")}})
	must(t, err)
	awaitMetadata(t, c.nodes)
	for _, b := range c.nodes {
		if must(t, b.logs.RunRetention()); logOf(t, b, "t").LogStartOffset() != 1 {
			t.Errorf("broker %d does not obey the setting", b.cfg.Broker.NodeID)
		}
	}
	topic, found := c.nodes[0].topic(t, "t").ID, make(chan map[assign.Partition]int64, 1)
	for _, b := range c.nodes { // each coordinator learns that an offset below 1 is of no use
		b.leaders().LogStarts(assign.Partitions{{Topic: topic}}, func(starts map[assign.Partition]int64) { found <- starts })
		if starts := <-found; starts[assign.Partition{Topic: topic}] != 1 {
			t.Errorf("broker %d finds the log starts %v", b.cfg.Broker.NodeID, starts)
		}
	}
}

func TestMovedReplicaKeepsRecordsNoLonger(t *testing.T) {
	t.Parallel()
	ctx, c := testContext(t), newRestartable(t, "PLAINTEXT", testkit.AllCombined(3))
	c.start(1, 2, 3)
	cl := client(t, c.nodes[0])
	createOnNodes(t, c.nodes, cl, "t", 1, 1, nil)
	must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Timestamp: time.Now().AddDate(0, 0, -30)}).FirstErr())
	from := int(c.nodes[0].topic(t, "t").Partitions[0].Leader)
	to, appended := from%3+1, time.Now().AddDate(0, 0, -5).Truncate(time.Second)
	segment := func(id int) string {
		return filepath.Join(c.config(id).Broker.Storage.Dirs[0], "t-0", fmt.Sprintf("%020d.log", 0))
	}
	c.stop(from)
	must(t, os.Chtimes(segment(from), appended, appended))
	c.start(from)
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign("t", 0, []int32{int32(to)})
	_, err := kadm.NewClient(client(t, c.nodes[to-1])).AlterPartitionAssignments(ctx, move)
	must(t, err)
	waitFor(t, "the move", func() bool {
		return slices.Equal(c.nodes[to-1].topic(t, "t").Partitions[0].Replicas, []int32{int32(to)})
	})
	if info, err := os.Stat(segment(to)); err != nil || !info.ModTime().Equal(appended) {
		t.Errorf("the new replica counts from %v, not from %v: %v", info, appended, err)
	}
}

func TestMissingSegmentOfACompactedReplicaIsRepaired(t *testing.T) {
	t.Parallel()
	const keys = 50
	ctx, c := testContext(t), newRestartable(t, "PLAINTEXT", testkit.AllCombined(3), "log.scrub.interval.ms", "-1")
	c.start(1, 2, 3)
	cl := client(t, c.nodes[0])
	waitFor(t, "all brokers", func() bool { return len(c.nodes[0].image().Brokers()) == 3 })
	createOnNodes(t, c.nodes, cl, "t", 1, 3, map[string]*string{"cleanup.policy": new("compact")})
	for i := range int64(keys) {
		must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Key: fmt.Append(nil, i), Value: []byte("value")}).FirstErr())
		if log := logOf(t, c.nodes[1], "t"); i%10 == 9 {
			waitFor(t, "the follower", func() bool { return log.LogEndOffset() == i+1 })
			must(t, log.Seal())
		}
	}
	c.stop(2)
	must(t, os.Remove(filepath.Join(c.config(2).Broker.Storage.Dirs[0], "t-0", fmt.Sprintf("%020d.log", 20))))
	c.start(2)
	awaitRepairs(t, c.nodes, 0, 1, 0)
	moveLeader(t, kadm.NewClient(cl), c.nodes[0], "t", 0, 2)
	consume(t, c.nodes[0], "t", keys)
}

// The bucket is a directory, and its store is down while a file has taken that place.
func TestEmptyPartitionsServeWhileTheStoreIsDown(t *testing.T) {
	t.Parallel()
	for _, ids := range [][]int{{1}, {1, 2, 3}} {
		t.Run(fmt.Sprint(len(ids), " nodes"), func(t *testing.T) {
			t.Parallel()
			const partitions = 6
			ctx, bucket := testContext(t), filepath.Join(t.TempDir(), "bucket")
			must(t, os.Mkdir(bucket, 0o755))
			c := newRestartable(t, "PLAINTEXT", testkit.AllCombined(len(ids)), remoteSettings(bucket)...)
			c.start(ids...)
			cl := client(t, c.nodes[0])
			waitFor(t, "all brokers", func() bool { return len(c.nodes[0].image().Brokers()) == len(ids) })
			createOnNodes(t, c.nodes, cl, "t", partitions, -1, nil)
			_, err := kadm.NewClient(cl).FetchOffsets(ctx, "g")
			must(t, err)
			awaitMetadata(t, c.nodes)
			c.stop(ids...)
			must(t, os.Rename(bucket, bucket+".away"))
			must(t, os.WriteFile(bucket, nil, 0o644))
			c.start(ids...)
			cl = client(t, c.nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
			for p := range int32(partitions) {
				produceNumbered(t, cl, "t", p, 1)
			}
			must(t, kadm.NewClient(cl).CommitAllOffsets(ctx, "g", kadm.OffsetsList{{Topic: "t", At: 1, LeaderEpoch: -1}}.Offsets()))
			if !c.nodes[0].image().HasDefaultBackup(c.nodes[0].topic(t, "t")) {
				t.Error("the topic has no backup")
			}
		})
	}
}

func TestFirstRetentionOfAProtectedTopicDeletesNothing(t *testing.T) {
	t.Parallel()
	ctx, nodes := testContext(t), startNodes(t, 1)
	cl := client(t, nodes[0])
	admin, week := kadm.NewClient(cl), new("604800000")
	_, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "topic.policy.protected", Value: new("protected*")}})
	must(t, err)
	starts := map[string]int64{"protected-own": 0, "protected-inherits": 0, "other": 1}
	for topic := range starts {
		createOnNodes(t, nodes, cl, topic, 1, 1, nil)
		must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Timestamp: time.Now().AddDate(0, 0, -30)}).FirstErr())
	}
	own, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: week}}, "protected-own")
	must(t, err)
	must(t, own[0].Err)
	all, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "log.retention.ms", Value: week}})
	must(t, err)
	must(t, all[0].Err)
	awaitMetadata(t, nodes)
	must(t, nodes[0].logs.RunRetention())
	for topic, want := range starts {
		if got := logOf(t, nodes[0], topic).LogStartOffset(); got != want {
			t.Errorf("%s starts at %d", topic, got)
		}
	}
}

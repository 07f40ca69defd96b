//go:build e2e

package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/coordinator/backend"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// startWithFreezable starts three nodes. Node 1 has the disk that it returns.
func startWithFreezable(t *testing.T) (*freezable, []*Broker, *kgo.Client) {
	t.Helper()
	disk := &freezable{FS: vfs.NewMem()}
	nodes := startNodesOn(t, []vfs.FS{disk, vfs.NewMem(), vfs.NewMem()}, slices.Concat(longSessions,
		[]string{"log.dirs", "/a,/b,/c", "log.dir.stall.timeout.ms", "5000"},
		[]string{"auto.leader.rebalance.enable", "false", "balancer.enable", "false"})...)
	return disk, nodes, client(t, nodes[1], plainProducer()...)
}

func (d *freezable) freeze() (thaw func()) {
	d.frozen.Lock()
	return sync.OnceFunc(d.frozen.Unlock)
}

// createIn creates a topic with one partition, whose replica on node 1 is meant for dir.
func createIn(t *testing.T, nodes []*Broker, cl *kgo.Client, dir, name string, replicas ...int32) {
	t.Helper()
	nodes[0].logs.PreferDir(engine.TopicPartition{Topic: name}, dir)
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}}
	if _, err := create.RequestWith(testContext(t), cl); err != nil {
		t.Fatal(err)
	}
	awaitMetadata(t, nodes)
}

// writeVia writes a record with a new client that knows only b, and returns its offset.
func writeVia(t *testing.T, b *Broker, topic string) int64 {
	t.Helper()
	r, err := client(t, b, plainProducer()...).ProduceSync(testContext(t), &kgo.Record{Topic: topic}).First()
	if err != nil {
		t.Fatalf("%s: %v", topic, err)
	}
	return r.Offset
}

// blockMetadata keeps b from applying metadata until resume is called.
func blockMetadata(t *testing.T, b *Broker) (resume func()) {
	t.Helper()
	var blocked atomic.Bool
	resumed := make(chan struct{})
	b.Node.env.Configure = func(*configs.Network) { blocked.Store(true); <-resumed }
	b.control.LatestImage() // its lock orders that assignment before the next change
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "log.retention.ms", Value: new("9999999999")}},
	}}
	cl := client(t, b)
	go func() { _, _ = req.RequestWith(t.Context(), cl) }() // the response may wait for b
	waitFor(t, "the blocked change", blocked.Load)
	return sync.OnceFunc(func() { close(resumed) })
}

func TestMetadataPassesAHungDisk(t *testing.T) {
	t.Parallel()
	disk, nodes, cl := startWithFreezable(t)
	admin := kadm.NewClient(cl)
	createIn(t, nodes, cl, "/a", "t", 1, 2, 3)
	createIn(t, nodes, cl, "/b", "deleted", 1)
	createIn(t, nodes, cl, "/b", "moved", 2, 1)
	createIn(t, nodes, cl, "/b", "grown", 1)
	for _, topic := range []string{"t", "deleted", "moved", "grown"} {
		writeVia(t, nodes[0], topic)
	}
	awaitDirectories(t, nodes[1])
	assign := func(topic string, replicas ...int32) {
		t.Helper()
		if _, err := admin.AlterPartitionAssignments(testContext(t), kadm.AlterPartitionAssignmentsReq{topic: {0: replicas}}); err != nil {
			t.Fatal(err)
		}
		waitFor(t, "the new replicas on node 1", func() bool { return len(nodes[0].topic(t, topic).Partitions[0].Replicas) == len(replicas) })
	}

	thaw := disk.freeze()
	defer thaw()
	hanging := make(chan error, 1)
	cl.Produce(t.Context(), &kgo.Record{Topic: "grown"}, func(_ *kgo.Record, err error) { hanging <- err })
	if _, err := admin.DeleteTopic(testContext(t), "deleted"); err != nil {
		t.Fatal(err)
	}
	createIn(t, nodes, cl, "/b", "deleted", 1)
	if offset := writeVia(t, nodes[0], "deleted"); offset != 0 {
		t.Errorf("the new topic begins at %d", offset)
	}
	assign("moved", 2)
	assign("moved", 2, 1)
	assign("grown", 1, 2)
	assign("grown", 1) // a new leader epoch during the write
	waitFor(t, "a stalled directory in DescribeLogDirs", func() bool {
		resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(testContext(t), cl.Broker(1))
		if err != nil {
			t.Fatal(err)
		}
		_, stalled := protocol.Tag(&resp.Dirs[1].UnknownTags, protocol.TagDirStalled)
		return stalled
	})
	writeVia(t, nodes[0], "t")
	if p := nodes[1].topic(t, "t").Partitions[0]; p.Leader != 1 || len(p.ISR) != 3 {
		t.Errorf("the partition on the healthy disk has changed to %+v", p)
	}

	thaw()
	waitFor(t, "the replica that has moved back", func() bool { return len(nodes[1].topic(t, "moved").Partitions[0].ISR) == 2 })
	if err := <-hanging; err != nil {
		t.Error(err)
	}
	for topic, want := range map[string]int64{"deleted": 1, "moved": 1, "grown": 2} {
		if offset := writeVia(t, nodes[0], topic); offset != want {
			t.Errorf("%s continues at %d, not %d", topic, offset, want)
		}
	}
}

func TestRepairWaitsForAHungDisk(t *testing.T) {
	t.Parallel()
	disk, nodes, cl := startWithFreezable(t)
	enableRepairs := func(value string) {
		t.Helper()
		change := []kadm.AlterConfig{{Name: "replica.repair.enable", Value: &value}}
		if _, err := kadm.NewClient(cl).AlterBrokerConfigs(testContext(t), change); err != nil {
			t.Fatal(err)
		}
	}
	enableRepairs("false")
	createIn(t, nodes, cl, "/b", "t", 2, 1, 3)
	if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "t", Value: []byte("a record")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	flipRecord(t, nodes[0], 0)
	waitFor(t, "the report", func() bool { nodes[0].logs.RunScrub(); return len(nodes[1].image().DamagedReplicas()) == 1 })
	thaw := disk.freeze()
	defer thaw()
	enableRepairs("true")
	waitFor(t, "the smaller ISR on node 1", func() bool { return len(nodes[0].topic(t, "t").Partitions[0].ISR) == 2 })
	thaw()
	awaitRepairs(t, nodes, 1, 0, 0)
}

// A broker with a partition of its own is deposed, but not fenced.
func TestStaleBrokerSendsClientsAway(t *testing.T) {
	t.Parallel()
	disk, nodes, cl := startWithFreezable(t)
	createIn(t, nodes, cl, "/a", "t", 1, 2, 3)
	createIn(t, nodes, cl, "/a", "single", 1)
	writeVia(t, nodes[0], "single")
	defer blockMetadata(t, nodes[0])()
	defer disk.freeze()()
	waitFor(t, "another leader", func() bool { return nodes[1].topic(t, "t").Partitions[0].Leader != 1 })
	acksOne := client(t, nodes[0], plainProducer(kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))...)
	if err := acksOne.ProduceSync(testContext(t), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if writeVia(t, nodes[1], "t") == 0 {
		t.Error("the new leader lacks a record with acks=1")
	}
	waitFor(t, "a broker that doubts its metadata", nodes[0].replicas.MayBeOutdated)
	p, _ := nodes[0].replicas.Partition("t", 0)
	if _, err := p.Append(nil, -1, false, engine.AppendOptions{}); !errors.Is(err, replica.ErrMayBeReplaced) {
		t.Errorf("an append to the old leader: %v", err)
	}
	writeVia(t, nodes[0], "single")
}

func TestShutdownAbandonsAHungDirectory(t *testing.T) {
	t.Parallel()
	disk, nodes, cl := startWithFreezable(t)
	createIn(t, nodes, cl, "/b", "led", 1)
	createIn(t, nodes, cl, "/b", "followed", 2, 1)
	writeVia(t, nodes[1], "followed")
	b := nodes[0]
	nodes[0] = nil // the test stops it
	defer disk.freeze()()
	cl.Produce(t.Context(), &kgo.Record{Topic: "led"}, nil)      // blocks a worker
	cl.Produce(t.Context(), &kgo.Record{Topic: "followed"}, nil) // blocks the reader of a connection
	waitFor(t, "the stall", func() bool { return b.logs.Dirs()[1].Stalled })
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	stopped := make(chan error, 1)
	go func() { stopped <- b.Stop(expired) }()
	waitFor(t, "the shutdown", func() bool { return len(stopped) > 0 })
	if err := <-stopped; err == nil || !strings.Contains(err.Error(), "/b: abandoned") {
		t.Errorf("the error does not name the directory: %v", err)
	}
	for dir, clean := range map[string]bool{"/a/": true, "/b/": false, "/c/": true} {
		if _, err := disk.Stat(dir + engine.CleanShutdownFile); (err == nil) != clean {
			t.Errorf("the marker in %s: %v", dir, err)
		}
	}
}

// A coordinator retries a load that is in progress. After a storage error, its groups would stay unavailable.
func TestCoordinatorLoadOutlastsAHungWrite(t *testing.T) {
	t.Parallel()
	disk, nodes, cl := startWithFreezable(t)
	createIn(t, nodes, cl, "/b", "t", 1)
	writeVia(t, nodes[0], "t")
	stopBroker(t, nodes[2]) // a replica that caught up would take over from the stalled one
	nodes[2] = nil
	thaw := disk.freeze()
	defer thaw()
	cl.Produce(t.Context(), &kgo.Record{Topic: "t"}, nil)
	waitFor(t, "the stall", func() bool { return nodes[0].logs.Dirs()[1].Stalled })
	for _, replicas := range [][]int32{{1, 3}, {1}} { // a new leader epoch during the write
		assignment := kadm.AlterPartitionAssignmentsReq{"t": {0: replicas}}
		if _, err := kadm.NewClient(cl).AlterPartitionAssignments(testContext(t), assignment); err != nil {
			t.Fatal(err)
		}
	}
	storage := &backend.Storage{Replicas: nodes[0].replicas, Topic: "t"}
	load := func() error { return storage.Replay(0, func(recordbatch.Batch) error { return nil }, func(error) {}) }
	waitFor(t, "the new epoch", func() bool { return nodes[0].topic(t, "t").Partitions[0].LeaderEpoch > 0 })
	if err := load(); protocol.CodeOf(err) != protocol.CoordinatorLoadInProgress {
		t.Errorf("a load during the write: %v", err)
	}
	thaw()
	waitFor(t, "the load", func() bool { return load() == nil })
}

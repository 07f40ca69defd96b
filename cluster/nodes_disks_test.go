//go:build e2e

package cluster

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine/vfs"
	"kserver/internal/testkit"
)

// TestNodeWithoutItsMetadataDisk: a node's metadata disk is replaced by an empty one. The node reports
// the partitions that were on it. Once the disk is declared lost, the node copies them and the
// metadata from the other nodes.
func TestNodeWithoutItsMetadataDisk(t *testing.T) {
	t.Parallel()
	disks := []vfs.FS{vfs.NewMem(), vfs.NewMem(), vfs.NewMem()}
	nodes := startNodesOn(t, disks, "log.dirs", "/one,/two")
	ctx := testContext(t)
	cl := client(t, nodes[0], kgo.SeedBrokers(nodes[0].address(), nodes[2].address()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	const partitions = 4
	createOnNodes(t, nodes, cl, "t", partitions, 3, minInSync(3))
	produce := func() {
		t.Helper()
		for i := range int32(partitions) {
			if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: i, Value: []byte("x")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	produce()
	stopBroker(t, nodes[1])
	cfg := nodes[1].cfg
	nodes[1] = nil
	if err := disks[1].RemoveAll("/one"); err != nil {
		t.Fatal(err)
	}
	_, err := newBroker(cfg)
	if err == nil || !strings.Contains(err.Error(), "/one is empty") || !strings.Contains(err.Error(), "are copied from other brokers") {
		t.Fatalf("start without the disk of the metadata: %v", err)
	}
	_, id, _ := strings.Cut(err.Error(), "--lost.log.dirs=")
	id, _, _ = strings.Cut(id, ":")
	again := *cfg.Broker
	again.Storage.LostDirs = []string{id}
	cfg.Broker = &again
	if nodes[1], err = serve(t, cfg); err != nil {
		t.Fatal(err)
	}
	produce() // all three must accept the records
}

// TestNodeOfAnotherCluster: a node whose directories belong to another cluster does not start, and reports why.
func TestNodeOfAnotherCluster(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	stopBroker(t, nodes[1])
	cfg := nodes[1].cfg
	nodes[1] = nil
	other := *cfg.Broker
	other.ClusterID, other.Storage.Dirs = "cV5ftsbGSEyJ7F5UgT3XRQ", []string{t.TempDir()}
	other.Session.RegistrationTimeout = 5 * time.Second
	cfg.Broker = &other
	if err := attemptStart(t, cfg).wait(); err == nil || !strings.Contains(err.Error(), "belong to cluster cV5ftsbGSEyJ7F5UgT3XRQ") {
		t.Errorf("a node of another cluster starts: %v", err)
	}
}

// TestDiskOfSoleControllerFails: the only controller is a broker too. Other brokers take over the partitions
// of its failed log directory.
func TestDiskOfSoleControllerFails(t *testing.T) {
	t.Parallel()
	layout, disk := newLayout(t, testkit.Combined, testkit.Broker), vfs.NewFault(vfs.NewMem())
	first := start(t, Config{FS: disk}, layout.Settings(1, onDisk("/one,/two")...)...)
	stopLater(t, first)
	brokerOn(t, layout, 2, vfs.NewMem())
	waitFor(t, "the second broker", func() bool { b, ok := first.image().Broker(2); return ok && b.Active() })
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: -1, ReplicationFactor: -1}}
	for i := range int32(4) {
		assigned := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: i, Replicas: []int32{1, 2}}
		create.Topics[0].ReplicaAssignment = append(create.Topics[0].ReplicaAssignment, assigned)
	}
	if _, err := create.RequestWith(testContext(t), client(t, first)); err != nil {
		t.Fatal(err)
	}
	_, inTwo := split(t, first)
	disk.AddRule(vfs.Rule{Glob: "/two/*/*", Err: syscall.EIO})
	produceCode(t, first, inTwo)
	waitFor(t, "another leader", func() bool { return first.topic(t, "t").Partitions[inTwo].Leader == 2 })
}

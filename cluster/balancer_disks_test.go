//go:build e2e

package cluster

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/engine/vfs"
)

// TestReplicasOfAFailedDiskAreRebuilt: every broker has a replica already, so the broker's other directory takes
// them. The disk may return later, with its old copies.
func TestReplicasOfAFailedDiskAreRebuilt(t *testing.T) {
	t.Parallel()
	for _, dirs := range [][]string{{"/one", "/two"}, {"/two", "/one"}} {
		mem := vfs.NewMem()
		fault := vfs.NewFault(mem)
		nodes := startNodesOn(t, []vfs.FS{vfs.NewMem(), vfs.NewMem(), fault},
			"log.dirs", strings.Join(dirs, ","), "metadata.log.dir", "/one", "balancer.heal.delay.ms", "1000")
		cl := client(t, nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic("t"))
		createOnNodes(t, nodes, cl, "t", 4, 3, nil)
		produce := func() {
			for i := range int32(4) {
				if err := cl.ProduceSync(testContext(t), &kgo.Record{Partition: i, Value: []byte("x")}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
		}
		rebuilt := func(records int64) {
			t.Helper()
			for i := range int32(4) {
				waitFor(t, "a complete replica in the other directory", func() bool {
					p, err := nodes[2].replicas.Partition("t", i)
					return err == nil && p.Log().Dir() == "/one" && p.Log().LogEndOffset() == records
				})
			}
			awaitMetadata(t, nodes)
			inSync(t, nodes[0], "t")
		}
		produce()
		fault.AddRule(vfs.Rule{Glob: "/two/*/*", Err: syscall.EIO})
		produce()
		rebuilt(2)
		stopBroker(t, nodes[2])
		var err error
		if nodes[2], err = startOnDisk(t, nodes[2], mem, dirs); err != nil {
			t.Fatal(err)
		}
		produce()
		rebuilt(3)
	}
}

// smallFirstDisk has little space in the directory /one.
type smallFirstDisk struct{ vfs.FS }

func (d smallFirstDisk) FreeBytes(path string) (free, total int64, err error) {
	if strings.HasPrefix(path, "/one") {
		return 64 << 10, 64 << 10, nil
	}
	return d.FS.FreeBytes(path)
}

func TestHealUsesADirectoryWithRoom(t *testing.T) {
	t.Parallel()
	nodes := startNodesOn(t, []vfs.FS{vfs.NewMem(), vfs.NewMem(), smallFirstDisk{vfs.NewMem()}},
		"log.dirs", "/one,/two", "metadata.log.dir", "/two", "log.dir.reserve.bytes", "0", "balancer.heal.delay.ms", "1000")
	cl := client(t, nodes[0], kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}},
	}}
	if _, err := create.RequestWith(testContext(t), cl); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(testContext(t), kgo.SliceRecord(make([]byte, 100<<10))).FirstErr(); err != nil {
		t.Fatal(err)
	}
	stopBroker(t, nodes[1])
	nodes[1] = nil
	waitFor(t, "the healed partition", func() bool { return slices.Equal(nodes[2].topic(t, "t").Partitions[0].Replicas, []int32{1, 3}) })
	if dir := dirOf(t, nodes[2], 0); dir != "/two" {
		t.Errorf("the new replica is in %s", dir)
	}
}

// TestDisksReturnInTurn: a replica was rebuilt in /three. One start finds only its old copy in /two, and the next finds both.
func TestDisksReturnInTurn(t *testing.T) {
	t.Parallel()
	mem, dirs := vfs.NewMem(), []string{"/two", "/three"}
	fault := vfs.NewFault(mem)
	nodes := startNodesOn(t, []vfs.FS{vfs.NewMem(), vfs.NewMem(), fault},
		"log.dirs", "/two,/three", "metadata.log.dir", "/meta", "balancer.heal.delay.ms", "1000")
	cl := client(t, nodes[0], plainProducer()...)
	createAssigned(t, nodes, cl, 1, 3, 2)
	state := func() *metadata.Partition { return nodes[0].topic(t, "t").Partitions[0] }
	produceSized(t, cl, 5, 10)
	fault.AddRule(vfs.Rule{Glob: "/two/*/*", Err: syscall.EIO})
	produceSized(t, cl, 20, 10)
	rebuiltIn := nodes[2].logs.PartitionDirs()[1].ID
	waitFor(t, "the rebuilt replica", func() bool { return state().Directories[0] == rebuiltIn && len(state().ISR) == 2 })
	stopBroker(t, nodes[1])
	nodes[1] = nil
	waitFor(t, "the other leader", func() bool { return state().Leader == 3 })

	second := vfs.NewFault(mem)
	second.AddRule(vfs.Rule{Glob: "/three/*", Err: syscall.EIO})
	second.AddRule(vfs.Rule{Glob: "/three", Err: syscall.EIO})
	for _, disk := range []vfs.FS{second, mem} {
		stopBroker(t, nodes[2])
		var err error
		if nodes[2], err = startOnDisk(t, nodes[2], disk, dirs); err != nil {
			t.Fatal(err)
		}
	}
	// The start without /three has put the replica in doubt, and the other replica is down.
	if _, err := kadm.NewClient(client(t, nodes[0])).ElectLeaders(testContext(t), kadm.ElectLiveReplica, nil); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "a leader", func() bool { return state().Leader == 3 })
	expectLogEnd(t, nodes[2], 25)
}

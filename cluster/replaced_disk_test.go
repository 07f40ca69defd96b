//go:build e2e

package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/engine/vfs"
)

// startOnDisk restarts a stopped node on another disk. lost lists the ids of the directories that are
// declared lost.
func startOnDisk(t *testing.T, b *Broker, disk vfs.FS, dirs []string, lost ...string) (*Broker, error) {
	t.Helper()
	cfg, broker := b.cfg, *b.cfg.Broker
	broker.Storage.LostDirs, broker.Storage.Dirs = lost, dirs
	cfg.Broker, cfg.FS = &broker, disk
	return serve(t, cfg)
}

// inSync waits until all replicas of a topic are in sync.
func inSync(t *testing.T, b *Broker, topic string) {
	t.Helper()
	waitFor(t, "all replicas in sync", func() bool {
		for _, p := range b.topic(t, topic).Partitions {
			if len(p.ISR) < len(p.Replicas) {
				return false
			}
		}
		return true
	})
}

// TestReplacedDisk: a broker whose disk was replaced copies all its partitions again, and its replicas
// rejoin the ISR.
func TestReplacedDisk(t *testing.T) {
	t.Parallel()
	nodes := startNodesOn(t, []vfs.FS{vfs.NewMem(), vfs.NewMem(), vfs.NewMem()}, "log.dirs", "/data")
	ctx := testContext(t)
	cl := client(t, nodes[0], kgo.DefaultProduceTopic("t"))
	createOnNodes(t, nodes, cl, "t", 3, 3, nil)
	for range 10 {
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	inSync(t, nodes[0], "t")
	stopBroker(t, nodes[2])
	disk := vfs.NewMem()
	_, err := startOnDisk(t, nodes[2], disk, []string{"/data"})
	if err == nil || !strings.Contains(err.Error(), "--lost.log.dirs=") {
		t.Fatalf("a start with an empty disk: %v", err)
	}
	_, id, _ := strings.Cut(err.Error(), "--lost.log.dirs=")
	id, _, _ = strings.Cut(id, ":")
	if nodes[2], err = startOnDisk(t, nodes[2], disk, []string{"/data"}, id); err != nil {
		t.Fatal(err)
	}
	inSync(t, nodes[0], "t")
	if !slices.ContainsFunc(nodes[0].topic(t, "t").Partitions[0].ISR, func(id int32) bool { return id == 3 }) {
		t.Error("the broker with the new disk is not in sync")
	}
}

// TestMoveToBrokerWithoutADisk: a broker with a missing log directory places new replicas in its other
// directories.
func TestMoveToBrokerWithoutADisk(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	nodes := startNodesOn(t, []vfs.FS{vfs.NewMem(), vfs.NewMem(), disk}, "log.dirs", "/one,/two")
	ctx := testContext(t)
	cl := client(t, nodes[0])
	admin := kadm.NewClient(cl)
	createOnNodes(t, nodes, cl, "t", 8, 3, nil)
	var assigned kadm.AlterPartitionAssignmentsReq
	createOnNodes(t, nodes, cl, "moved", 1, 2, nil)
	assigned.Assign("moved", 0, []int32{1, 2})
	if r, err := admin.AlterPartitionAssignments(ctx, assigned); err != nil || r.Error() != nil {
		t.Fatal(err, r.Error())
	}
	waitFor(t, "the replicas of the topic", func() bool {
		return slices.Equal(nodes[0].topic(t, "moved").Partitions[0].Replicas, []int32{1, 2})
	})
	inSync(t, nodes[0], "t")
	stopBroker(t, nodes[2])
	var err error
	if nodes[2], err = startOnDisk(t, nodes[2], disk, []string{metadataDir(t, nodes[2])}); err != nil {
		t.Fatal(err)
	}
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign("moved", 0, []int32{1, 3})
	if r, err := admin.AlterPartitionAssignments(ctx, move); err != nil || r.Error() != nil {
		t.Fatal(err, r.Error())
	}
	waitFor(t, "the new replica in sync", func() bool {
		p := nodes[0].topic(t, "moved").Partitions[0]
		return slices.Equal(p.Replicas, []int32{1, 3}) && len(p.ISR) == 2
	})
}

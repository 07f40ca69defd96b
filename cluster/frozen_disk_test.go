//go:build e2e

package cluster

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
)

// freezable is a file system whose directory /b can be frozen: every change there then waits.
type freezable struct {
	vfs.FS
	frozen sync.RWMutex
}

func (d *freezable) wait(path string) {
	if strings.HasPrefix(path, "/b") {
		d.frozen.RLock()
		defer d.frozen.RUnlock()
	}
}

func (d *freezable) wrap(path string, f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &freezableFile{f, d, path}, nil
}

func (d *freezable) Create(path string) (vfs.File, error) {
	d.wait(path)
	f, err := d.FS.Create(path)
	return d.wrap(path, f, err)
}

func (d *freezable) CreateDurable(path string) (vfs.File, error) {
	d.wait(path)
	f, err := d.FS.CreateDurable(path)
	return d.wrap(path, f, err)
}

func (d *freezable) OpenReadWrite(path string, create bool) (vfs.File, error) {
	f, err := d.FS.OpenReadWrite(path, create)
	return d.wrap(path, f, err)
}

func (d *freezable) Rename(from, to string) error { d.wait(from); return d.FS.Rename(from, to) }
func (d *freezable) MkdirAll(path string) error   { d.wait(path); return d.FS.MkdirAll(path) }
func (d *freezable) SyncDir(path string) error    { d.wait(path); return d.FS.SyncDir(path) }

type freezableFile struct {
	vfs.File
	d    *freezable
	path string
}

func (f *freezableFile) Sync() error { f.d.wait(f.path); return f.File.Sync() }

func (f *freezableFile) WriteAt(b []byte, off int64) (int, error) {
	f.d.wait(f.path)
	return f.File.WriteAt(b, off)
}

// TestHungDiskSparesTheOtherDisks freezes one of broker 1's two disks under more producers than the broker has workers.
func TestHungDiskSparesTheOtherDisks(t *testing.T) {
	t.Parallel()
	const partitions = 12
	disk := &freezable{FS: vfs.NewMem()}
	nodes := startNodesOn(t, []vfs.FS{disk, vfs.NewMem(), vfs.NewMem()}, slices.Concat(longSessions, []string{
		"log.dirs", "/a,/b", "log.dir.stall.timeout.ms", "5000", "num.io.threads", "4", "auto.leader.rebalance.enable", "false",
		"balancer.enable", "false", "replica.lag.time.max.ms", "600000",
	})...)
	cl := client(t, nodes[1], plainProducer()...)
	createOnNodes(t, nodes, cl, "t", partitions, 3, minInSync(2))
	produce := func(ctx context.Context, cl *kgo.Client, partition int32) error {
		return cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: partition, Value: []byte("x")}).FirstErr()
	}
	var good, hung []int32
	for i := range int32(partitions) {
		if err := produce(testContext(t), cl, i); err != nil {
			t.Fatal(err)
		}
		if log, _ := nodes[0].logs.Log(engine.TopicPartition{Topic: "t", Partition: i}); log.Dir() == "/b" {
			hung = append(hung, i)
		} else {
			good = append(good, i)
		}
	}
	awaitDirectories(t, nodes[1])
	before := nodes[1].topic(t, "t").Partitions

	disk.frozen.Lock()
	thaw := sync.OnceFunc(disk.frozen.Unlock)
	defer thaw()
	ctx, cancel := context.WithCancel(t.Context())
	var producers sync.WaitGroup
	defer producers.Wait()
	defer cancel()
	for i := range 5 * len(hung) {
		own := client(t, nodes[1], plainProducer(kgo.DisableIdempotentWrite())...)
		producers.Go(func() { own.Produce(ctx, &kgo.Record{Topic: "t", Partition: hung[i%len(hung)]}, nil) })
	}
	inISR := func(i int32) bool { return slices.Contains(nodes[1].topic(t, "t").Partitions[i].ISR, 1) }
	waitFor(t, "ISRs without the hung disk", func() bool { return !slices.ContainsFunc(hung, inISR) })
	createOnNodes(t, nodes, cl, "later", 1, 3, nil) // broker 1 still follows the metadata
	cl = client(t, nodes[1], plainProducer()...)
	for i := range int32(partitions) {
		if err := produce(testContext(t), cl, i); err != nil {
			t.Fatalf("partition %d: %v", i, err)
		}
	}
	for _, i := range good {
		if p := nodes[1].topic(t, "t").Partitions[i]; len(p.ISR) != 3 || p.Leader != before[i].Leader {
			t.Fatalf("partition %d is on the good disk, and has changed from %+v to %+v", i, before[i], p)
		}
	}

	// If the thread that applies the metadata is blocked too, the whole broker must give way.
	createOnNodes(t, nodes, cl, "other", 2, 3, nil)
	resume := blockMetadata(t, nodes[0])
	defer resume()
	waitFor(t, "a fenced broker", func() bool { b, _ := nodes[1].image().Broker(1); return b.Fenced })
	thaw()
	resume()
	inSync(t, nodes[1], "other")
}

// TestHungDiskAfterAMove: a follower that has moved to /b must no longer share a fetcher with those in /a.
func TestHungDiskAfterAMove(t *testing.T) {
	t.Parallel()
	disk := &freezable{FS: vfs.NewMem()}
	nodes := startNodesOn(t, []vfs.FS{disk, vfs.NewMem(), vfs.NewMem()}, slices.Concat(longSessions, []string{
		"log.dirs", "/a,/b", "log.dir.stall.timeout.ms", "5000", "num.replica.fetchers", "1", "replica.lag.time.max.ms", "600000",
	})...)
	cl := client(t, nodes[1], plainProducer()...)
	createAssigned(t, nodes, cl, 4, 2, 1, 3)
	inA := slices.DeleteFunc([]int32{0, 1, 2, 3}, func(i int32) bool { return dirOf(t, nodes[0], i) != "/a" })
	directory := func() metadata.UUID { return nodes[0].topic(t, "t").Partitions[inA[0]].Directories[1] }
	if err := nodes[0].replicas.MoveToDir(engine.TopicPartition{Topic: "t", Partition: inA[0]}, "/b"); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the move", func() bool { return directory() == nodes[0].logs.PartitionDirs()[1].ID })
	disk.frozen.Lock()
	defer disk.frozen.Unlock()
	for _, i := range inA {
		if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "t", Partition: i}).FirstErr(); err != nil {
			t.Fatalf("partition %d: %v", i, err)
		}
	}
}

// createAssigned creates the topic "t", and waits until all brokers have reported the log directories of its replicas.
func createAssigned(t *testing.T, nodes []*Broker, cl *kgo.Client, partitions int32, replicas ...int32) {
	t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: -1, ReplicationFactor: -1}
	for i := range partitions {
		assignment := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: i, Replicas: replicas}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = append(create.Topics, topic)
	if _, err := create.RequestWith(testContext(t), cl); err != nil {
		t.Fatal(err)
	}
	awaitMetadata(t, nodes)
	awaitDirectories(t, nodes[0])
}

func awaitDirectories(t *testing.T, b *Broker) {
	t.Helper()
	waitFor(t, "the directories in the metadata", func() bool {
		return !slices.ContainsFunc(b.topic(t, "t").Partitions, func(p *metadata.Partition) bool {
			return slices.ContainsFunc(p.Directories, metadata.UUID.Reserved)
		})
	})
}

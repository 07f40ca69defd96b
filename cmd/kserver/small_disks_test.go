//go:build e2e

package main

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"kserver/client/cli"
)

var mounts = flag.Bool("mounts", false, "run the tests that mount small file systems, which needs root and loop devices")

// mountDisk mounts a new file system, and returns an empty directory in it.
func mountDisk(t *testing.T, mib int64, mkfs ...string) string {
	t.Helper()
	if !*mounts {
		t.Skip("needs -mounts")
	}
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	for _, args := range [][]string{
		{"truncate", "-s", fmt.Sprint(mib, "M"), image},
		append(mkfs, image),
		{"mount", "-o", "loop", image, dir},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Skipf("skipped: cannot mount a file system: %v: %v: %s", args, err, out)
		}
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return filepath.Join(dir, "data")
}

// killDisk shuts a file system down, so that every operation fails with EIO.
func killDisk(t *testing.T, dir string) {
	t.Helper()
	const shutdown, withoutFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.IoctlSetPointerInt(int(f.Fd()), shutdown, withoutFlush); err != nil {
		t.Fatal(err)
	}
}

// onSmallDisks configures a node for each list of disk sizes in MiB. Only the delays are shorter than the defaults.
func onSmallDisks(t *testing.T, sizes ...[]int64) (nodes []*process) {
	if !*mounts {
		t.Skip("needs -mounts")
	}
	nodes = newProcesses(t, slices.Repeat([]string{"broker"}, len(sizes)-3)...)
	for i, p := range nodes {
		var dirs []string
		for _, mib := range sizes[i] {
			dirs = append(dirs, mountDisk(t, mib, "mkfs.ext4", "-q", "-m", "0", "-b", "4096"))
		}
		t.Cleanup(p.kill) // before the disks are unmounted
		p.dir = dirs[len(dirs)-1]
		p.args[slices.Index(p.args, "--log.dirs")+1] = strings.Join(dirs, ",")
		p.args = append(p.args, "--log.dir.reserve.bytes", "25165824", "--offsets.topic.replication.factor", "3",
			"--balancer.delay.ms", "2000", "--balancer.heal.delay.ms", "5000", "--log.segment.delete.delay.ms", "2000")
	}
	return nodes
}

// workload has producers that write numbered records to the topic "t", and a group that reads and commits them.
type workload struct {
	t     *testing.T
	admin *kadm.Client
	size  atomic.Int64 // of the next records
	stop  func()       // stops the producers

	mu          sync.Mutex
	acked, read map[uint64]bool
}

const workloadPartitions = 12

func startWorkload(t *testing.T, nodes []*process, size int64) *workload {
	open := func(opts ...kgo.Opt) *kgo.Client {
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(nodes[1].address), kgo.MetadataMinAge(200*time.Millisecond))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	w := &workload{t: t, admin: kadm.NewClient(open()), acked: map[uint64]bool{}, read: map[uint64]bool{}}
	w.size.Store(size)
	if _, err := w.admin.CreateTopic(t.Context(), workloadPartitions, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	w.stop = cancel
	var next atomic.Uint64
	for partition := range int32(workloadPartitions) {
		cl := open(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
		go func() {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				n := next.Add(1)
				r := kgo.KeySliceRecord(binary.BigEndian.AppendUint64(nil, n), make([]byte, w.size.Load()))
				r.Topic, r.Partition = "t", partition
				if cl.ProduceSync(ctx, r).FirstErr() == nil {
					w.note(w.acked, n)
				}
			}
		}()
	}
	group := open(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.AutoCommitInterval(200*time.Millisecond),
		kgo.FetchMaxWait(time.Second))
	go func() {
		for t.Context().Err() == nil {
			group.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { w.note(w.read, binary.BigEndian.Uint64(r.Key)) })
		}
	}()
	return w
}

func (w *workload) note(in map[uint64]bool, n uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	in[n] = true
}

// await waits until missing returns "".
func (w *workload) await(what string, missing func() string) {
	w.t.Helper()
	began := time.Now()
	for m := missing(); m != ""; m = missing() {
		if time.Since(began) > 4*time.Minute {
			w.t.Fatalf("waiting until %s: %s", what, m)
		}
		time.Sleep(200 * time.Millisecond)
	}
	w.t.Logf("%s after %v", what, time.Since(began).Round(time.Second))
}

func (w *workload) ends() kadm.ListedOffsets {
	ends, _ := w.admin.ListEndOffsets(w.t.Context(), "t") // a partition with an error has the offset -1
	return ends
}

// awaitWrites waits until every partition has committed more records.
func (w *workload) awaitWrites() {
	w.t.Helper()
	var before kadm.ListedOffsets
	w.await("all partitions take records", func() string {
		if before == nil || before.Error() != nil {
			before = w.ends()
		}
		now := w.ends()
		for i := range int32(workloadPartitions) {
			if now["t"][i].Offset <= before["t"][i].Offset {
				return fmt.Sprintf("%+v", now["t"][i])
			}
		}
		return ""
	})
}

// awaitGroup waits until the group has committed the end of every partition.
func (w *workload) awaitGroup() {
	w.t.Helper()
	w.await("the group has no lag", func() string {
		committed, _ := w.admin.FetchOffsets(w.t.Context(), "g") // empty after an error
		ends := w.ends()
		for i := range int32(workloadPartitions) {
			if at, end := committed["t"][i].At, ends["t"][i].Offset; end <= 0 || at != end {
				return fmt.Sprintf("partition %d ends at %d, and the group is at %d", i, end, at)
			}
		}
		return ""
	})
}

// finish checks that the group has read every acknowledged record, and that a new consumer can too.
func (w *workload) finish(address string) {
	w.t.Helper()
	w.stop()
	w.awaitGroup()
	unread := func() string {
		w.mu.Lock()
		defer w.mu.Unlock()
		for n := range w.acked {
			if !w.read[n] {
				return fmt.Sprint("record ", n, " is missing")
			}
		}
		return ""
	}
	w.await("the group has all records", unread)
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics("t"))
	if err != nil {
		w.t.Fatal(err)
	}
	defer cl.Close()
	w.mu.Lock()
	clear(w.read)
	w.t.Logf("%d records were acknowledged", len(w.acked))
	w.mu.Unlock()
	w.await("a new consumer has all records", func() string {
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
		defer cancel()
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { w.note(w.read, binary.BigEndian.Uint64(r.Key)) })
		return unread()
	})
}

func (w *workload) health(p *process) string {
	_, stdout, stderr := execute(w.t, []string{cli.EnvBootstrap + "=" + p.address}, "cluster", "health")
	return stdout + stderr
}

// TestSmallDisksAllFill: the operator only starts another broker.
func TestSmallDisksAllFill(t *testing.T) {
	nodes := onSmallDisks(t, []int64{128}, []int64{128}, []int64{128}, []int64{512})
	startAll(nodes[:3]...)
	w := startWorkload(t, nodes, 64<<10)
	w.await("the disks are full", func() string {
		if text := w.health(nodes[0]); strings.Count(text, "full") < 2 { // the third may have space for the last records
			return text
		}
		return ""
	})
	w.awaitGroup()
	w.size.Store(10)
	startAll(nodes[3])
	w.awaitWrites()
	w.await("the cluster is healthy", func() string {
		if code, stdout, stderr := execute(t, []string{cli.EnvBootstrap + "=" + nodes[0].address}, "cluster", "health"); code != exitOK {
			return stdout + stderr
		}
		return ""
	})
	w.finish(nodes[0].address)
}

// TestSmallDiskDies: with three brokers, the replicas go to the broker's other disk, and with four also to the spare broker.
func TestSmallDiskDies(t *testing.T) {
	for _, brokers := range []int{3, 4} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			nodes := onSmallDisks(t, [][]int64{{256, 256}, {256}, {256}, {256}}[:brokers]...)
			startAll(nodes...)
			w := startWorkload(t, nodes, 1<<10)
			w.awaitWrites()
			killDisk(t, nodes[0].dir)
			w.await("the disk is offline", func() string {
				if text := w.health(nodes[1]); !strings.Contains(text, "offline log director") {
					return text
				}
				return ""
			})
			w.await("the replicas are replaced", func() string {
				topics, err := w.admin.ListTopicsWithInternal(t.Context())
				if err != nil {
					return err.Error()
				}
				missing := ""
				topics.EachPartition(func(p kadm.PartitionDetail) {
					if len(p.ISR) != 3 || len(p.Replicas) != 3 || len(p.OfflineReplicas) > 0 {
						missing = fmt.Sprintf("%+v", p)
					}
				})
				return missing
			})
			w.awaitWrites()
			w.finish(nodes[0].address)
		})
	}
}

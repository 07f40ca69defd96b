//go:build e2e

package cluster

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/metadata"
	"kserver/engine/vfs"
)

// startReassignment starts to move the only partition of "t".
func startReassignment(t *testing.T, admin *kadm.Client, to ...int32) {
	t.Helper()
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign("t", 0, to)
	if r, err := admin.AlterPartitionAssignments(testContext(t), move); err != nil || r.Error() != nil {
		t.Fatal(err, r.Error())
	}
}

// awaitPartition waits until the only partition of "t" is as wanted in b's metadata.
func awaitPartition(t *testing.T, b *Broker, what string, wanted func(*metadata.Partition) bool) {
	t.Helper()
	waitFor(t, what, func() bool { return wanted(b.topic(t, "t").Partitions[0]) })
}

func produceSized(t *testing.T, cl *kgo.Client, records, bytes int) {
	t.Helper()
	for range records {
		if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "t", Value: make([]byte, bytes)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

func expectLogEnd(t *testing.T, b *Broker, want int64) {
	t.Helper()
	log, ok := b.logs.Log(repairedPartition)
	if !ok {
		t.Fatal("the broker has no replica")
	}
	if end, _, err := log.Tail(); err != nil || end != want {
		t.Errorf("the log ends at %d (%v), want %d", end, err, want)
	}
}

// withUncleanElections starts a dedicated controller and brokers, and creates "t" on the brokers replicas.
func withUncleanElections(t *testing.T, brokers int, replicas ...int32) (*restartable, *kgo.Client) {
	c := newRestartable(t, "PLAINTEXT", append([]string{"controller"}, slices.Repeat([]string{"broker"}, brokers)...),
		"min.insync.replicas", "1", "unclean.leader.election.enable", "true", "balancer.enable", "false", "auto.leader.rebalance.enable", "false",
		"broker.heartbeat.interval.ms", "100", "replica.fetch.max.bytes", "1000")
	c.start([]int{1, 2, 3, 4}[:brokers+1]...)
	awaitMetadata(t, c.nodes)
	cl := client(t, c.nodes[1], kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(100*time.Millisecond))
	createOnNodes(t, c.nodes, cl, "t", 1, 1, map[string]*string{"leader.replication.throttled.replicas": new("*")})
	startReassignment(t, kadm.NewClient(cl), replicas...)
	awaitPartition(t, c.nodes[0], "the first assignment", func(p *metadata.Partition) bool {
		return slices.Equal(p.Replicas, replicas) && !p.Reassigning()
	})
	if _, err := kadm.NewClient(cl).ElectLeaders(testContext(t), kadm.ElectPreferredReplica, nil); err != nil {
		t.Fatal(err)
	}
	return c, cl
}

func throttleLeaders(t *testing.T, c *restartable, cl *kgo.Client) {
	t.Helper()
	rate := []kadm.AlterConfig{{Name: "leader.replication.throttled.rate", Value: new("100")}}
	if _, err := kadm.NewClient(cl).AlterBrokerConfigs(testContext(t), rate, 2); err != nil {
		t.Fatal(err)
	}
	awaitMetadata(t, c.nodes)
}

// TestRestartDuringAMoveLosesNothing: the only replica restarts while its copy is unfinished.
func TestRestartDuringAMoveLosesNothing(t *testing.T) {
	t.Parallel()
	c, cl := withUncleanElections(t, 2, 2)
	produceSized(t, cl, 30, 10_000)
	throttleLeaders(t, c, cl)
	startReassignment(t, kadm.NewClient(cl), 3)
	c.stop(2)
	c.start(2)
	awaitPartition(t, c.nodes[0], "a leader", func(p *metadata.Partition) bool { return p.Leader != metadata.NoLeader })
	expectLogEnd(t, c.nodes[c.nodes[0].topic(t, "t").Partitions[0].Leader-1], 30)
}

// TestUncleanElectionTakesTheLongestLog: broker 3 is next in the assignment, but stopped before broker 4 did.
func TestUncleanElectionTakesTheLongestLog(t *testing.T) {
	t.Parallel()
	c, cl := withUncleanElections(t, 3, 2, 3, 4)
	for _, id := range []int{3, 4} {
		produceSized(t, cl, 5, 10_000)
		c.stop(id)
	}
	produceSized(t, cl, 30, 10_000)
	throttleLeaders(t, c, cl) // so that they cannot catch up
	c.start(3, 4)
	awaitMetadata(t, c.nodes) // broker 2 must know that others can take over, or it stops without telling the controller
	c.stop(2)
	awaitPartition(t, c.nodes[0], "another leader", func(p *metadata.Partition) bool { return p.Leader > 2 })
	if leader := c.nodes[0].topic(t, "t").Partitions[0].Leader; leader != 4 {
		t.Errorf("broker %d leads, although broker 4 has more records", leader)
	}
}

// TestNewReplicaIsBuiltFromTwoDamagedOnes: neither can be repaired first, because both are needed for min.insync.replicas.
func TestNewReplicaIsBuiltFromTwoDamagedOnes(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3, "log.scrub.interval.ms", "-1", "auto.leader.rebalance.enable", "false", "balancer.enable", "false")
	cl := client(t, nodes[0])
	createOnNodes(t, nodes, cl, "t", 1, 2, minInSync(2))
	produceSized(t, cl, 30, 10)
	want := make([]int64, 3)
	for i, id := range nodes[0].topic(t, "t").Partitions[0].Replicas {
		flipRecord(t, nodes[id-1], int64(10+10*i))
		nodes[id-1].logs.RunScrub()
		want[id-1] = 1
	}
	waitFor(t, "the reports", func() bool { return len(nodes[0].image().DamagedReplicas()) == 2 })
	startReassignment(t, kadm.NewClient(cl), 1, 2, 3)
	awaitRepairs(t, nodes, want...)
	consume(t, nodes[0], "t", 30)
}

// TestGroupDrainsFullDisks: consumers read and commit while all disks are full, and no replica leaves an ISR.
func TestGroupDrainsFullDisks(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	disks := []vfs.FS{vfs.NewMem(), vfs.NewMem(), vfs.NewMem()}
	nodes := startNodesOn(t, disks, "log.dirs", "/data", "log.dir.reserve.bytes", "104857600", "min.insync.replicas", "2",
		"offsets.topic.num.partitions", "1", "offsets.topic.replication.factor", "3")
	cl := client(t, nodes[0])
	createOnNodes(t, nodes, cl, "t", 1, 3, nil)
	produceSized(t, cl, 10, 10)
	for _, disk := range disks {
		disk.(*vfs.Mem).SetCapacity(90 << 20) // less than the reserve
	}
	for _, b := range nodes {
		waitFor(t, "a full disk", func() bool { return b.logs.PartitionDirs()[0].Full })
		b.control.Heartbeat()
	}
	member := client(t, nodes[0], kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	for read := 0; read < 10 && ctx.Err() == nil; {
		read += member.PollFetches(ctx).NumRecords()
	}
	if err := member.CommitUncommittedOffsets(ctx); err != nil {
		t.Fatal(err)
	}
	awaitMetadata(t, nodes)
	for topic := range nodes[0].image().Topics() {
		if p := topic.Partitions[0]; len(p.ISR) != 3 {
			t.Errorf("%s has the ISR %v", topic.Name, p.ISR)
		}
	}
}

func TestTopicDeletedWhileABrokerIsDownLeavesNoFiles(t *testing.T) {
	t.Parallel()
	c, cl := withUncleanElections(t, 2, 2, 3)
	produceSized(t, cl, 1, 10)
	dir := c.nodes[2].cfg.Broker.Storage.Dirs[0]
	c.stop(3)
	if r, err := kadm.NewClient(cl).DeleteTopic(testContext(t), "t"); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	c.start(3)
	left, _ := filepath.Glob(filepath.Join(dir, "t-0*"))
	if slices.ContainsFunc(left, func(path string) bool { return !strings.HasSuffix(path, "-delete") }) {
		t.Errorf("the broker keeps %v", left)
	}
}

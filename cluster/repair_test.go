//go:build e2e

package cluster

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

var repairedPartition = engine.TopicPartition{Topic: "t"}

// flipRecord flips a bit of the record at offset in a broker's only segment of repairedPartition.
func flipRecord(t *testing.T, b *Broker, offset int64) {
	t.Helper()
	log, _ := b.logs.Log(repairedPartition)
	info, err := log.Read(offset, 1, offset+1, true)
	if err != nil {
		t.Fatal(err)
	}
	defer info.Range.Release()
	f, err := b.cfg.fs().OpenReadWrite(filepath.Join(log.Dir(), "t-0", fmt.Sprintf("%020d.log", log.Segments()[0].BaseOffset)), false)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	value, at := []byte{0}, info.Range.Offset()+recordbatch.HeaderSize+7
	if _, err = f.ReadAt(value, at); err == nil {
		value[0] ^= 1
		_, err = f.WriteAt(value, at)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// awaitRepairs waits until each broker has repaired the given number of replicas, and has no old files left.
func awaitRepairs(t *testing.T, nodes []*Broker, want ...int64) {
	t.Helper()
	for i, b := range nodes {
		waitFor(t, fmt.Sprintf("the repairs of broker %d", i+1), func() bool {
			s := b.replicas.RepairStats()
			entries, err := b.cfg.fs().List(b.cfg.Broker.Storage.Dirs[0])
			old := slices.ContainsFunc(entries, func(e vfs.Entry) bool { return strings.HasPrefix(e.Name, "t-0.") })
			return err == nil && !old && s.Repaired == want[i] && s.Damaged+s.Repairing == 0 && len(b.image().DamagedReplicas()) == 0
		})
	}
	inSync(t, nodes[0], "t")
}

// TestFlippedBytesAreRepaired damages all three replicas, each at another offset, while repairs are off.
// Afterwards all three have the original bytes.
func TestFlippedBytesAreRepaired(t *testing.T) {
	t.Parallel()
	const records = 30
	ctx := testContext(t)
	nodes := startNodes(t, 3, "log.scrub.interval.ms", "-1", "replica.repair.enable", "false", "auto.leader.rebalance.enable", "false")
	cl := client(t, nodes[0], kgo.DefaultProduceTopic("t"))
	createOnNodes(t, nodes, cl, "t", 1, 3, minInSync(2))
	for i := range records {
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: fmt.Append(nil, "record ", i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	contents := func(b *Broker) string {
		log, _ := b.logs.Log(repairedPartition)
		batches, err := log.ReadBatches(0, 1<<20)
		return fmt.Sprint(batches, err)
	}
	for _, b := range nodes {
		log, _ := b.logs.Log(repairedPartition)
		waitFor(t, "the high watermark", func() bool { return log.HighWatermark() == records })
	}
	original := contents(nodes[0])
	for i, b := range nodes {
		flipRecord(t, b, int64(5+10*i))
		b.logs.RunScrub()
	}
	waitFor(t, "the reports", func() bool { return len(nodes[0].image().DamagedReplicas()) == 3 })
	if p := nodes[0].topic(t, "t").Partitions[0]; len(p.ISR) != 3 {
		t.Fatalf("a repair has begun although repairs are off: %+v", p)
	}
	if _, err := kadm.NewClient(cl).AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "replica.repair.enable", Value: new("true")}}); err != nil {
		t.Fatal(err)
	}
	awaitRepairs(t, nodes, 1, 1, 1)
	for i, b := range nodes {
		if contents(b) != original {
			t.Errorf("broker %d has other bytes than before the damage", i+1)
		}
	}
	consume(t, nodes[0], "t", records)

	// The leader finds its own damage when a follower cannot copy a batch.
	leader := nodes[0].topic(t, "t").Partitions[0].Leader - 1
	follower := (leader + 1) % 3
	flipRecord(t, nodes[leader], 20)
	flipRecord(t, nodes[follower], 10)
	nodes[follower].logs.RunScrub()
	want := []int64{1, 1, 1}
	want[leader], want[follower] = 2, 2
	awaitRepairs(t, nodes, want...)
	for i, b := range nodes {
		if contents(b) != original {
			t.Errorf("broker %d has other bytes than before the second damage", i+1)
		}
	}
}

// TestConsumerRevealsDamage: a consumer that checks no checksums gets the right records from another replica, and the leader is repaired.
func TestConsumerRevealsDamage(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	nodes := startNodes(t, 3, "log.scrub.interval.ms", "-1", "auto.leader.rebalance.enable", "false")
	cl := client(t, nodes[0], kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	createOnNodes(t, nodes, cl, "t", 1, 3, minInSync(2))
	padding := make([]byte, 200_000) // too large for the copies in memory
	for i := range 3 {
		record := &kgo.Record{Value: fmt.Append(nil, "record ", i), Headers: []kgo.RecordHeader{{Value: padding}}}
		if err := cl.ProduceSync(ctx, record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	inSync(t, nodes[0], "t")
	leader := nodes[0].topic(t, "t").Partitions[0].Leader - 1
	flipRecord(t, nodes[leader], 1)
	time.Sleep(time.Second) // younger records cannot have come from the disk
	var values []string
	for consumer := client(t, nodes[0], kgo.ConsumeTopics("t"), kgo.DisableFetchCRCValidation()); len(values) < 3 && ctx.Err() == nil; {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	if want := []string{"record 0", "record 1", "record 2"}; !slices.Equal(values, want) {
		t.Fatalf("consumed %q", values)
	}
	want := make([]int64, 3)
	want[leader] = 1
	awaitRepairs(t, nodes, want...)
}

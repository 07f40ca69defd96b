//go:build e2e

package cluster

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/control/recovery"
	"kserver/cluster/metadata"
	"kserver/internal/testkit"
	"kserver/protocol/recordbatch"
)

// reassign moves the only partition of "t", and waits until its replicas are assigned.
func (c *restartable) reassign(cl *kgo.Client, to ...int32) {
	c.t.Helper()
	startReassignment(c.t, kadm.NewClient(cl), to...)
	awaitPartition(c.t, c.nodes[0], "the new replicas", func(p *metadata.Partition) bool { return slices.Equal(p.Replicas, to) })
}

// TestRecoverDuringARepair: the only survivor has just begun to fetch its replica again.
func TestRecoverDuringARepair(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", testkit.AllCombined(3),
		"log.scrub.interval.ms", "-1", "balancer.enable", "false", "replica.fetch.max.bytes", "1000")
	c.start(1, 2, 3)
	cl := client(t, c.nodes[1], kgo.ProducerBatchCompression(kgo.NoCompression()))
	createOnNodes(t, c.nodes, cl, "t", 1, 3, map[string]*string{"leader.replication.throttled.replicas": new("*")})
	produceSized(t, cl, 30, 10_000)
	rate := []kadm.AlterConfig{{Name: "leader.replication.throttled.rate", Value: new("100")}}
	if _, err := kadm.NewClient(cl).AlterBrokerConfigs(testContext(t), rate, 2, 3); err != nil {
		t.Fatal(err)
	}
	awaitMetadata(t, c.nodes)
	flipRecord(t, c.nodes[0], 20)
	c.nodes[0].logs.RunScrub()
	waitFor(t, "the repair", func() bool { d, _ := c.nodes[0].logs.DamageOf(repairedPartition); return d.Old != nil })
	c.kill(1, 2, 3)

	s, err := OpenSurvivor(c.config(1), func() error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	report, err := s.control.DescribeLogs(recovery.Request{})
	if err = errors.Join(err, s.Close()); err != nil || len(report.Replicas) != 1 || report.Replicas[0].End != 30 {
		t.Errorf("the survivor reports %+v (%v), want the end offset 30", report.Replicas, err)
	}
	c.recover(1)
	c.start(1)
	awaitPartition(t, c.nodes[0], "a leader", func(p *metadata.Partition) bool { return p.Leader == 1 })
	expectLogEnd(t, c.nodes[0], 30)
}

// TestReassignedReplicaRevivesNoKey: the tombstone is removed while the stopped broker has no replica.
func TestReassignedReplicaRevivesNoKey(t *testing.T) {
	t.Parallel()
	c, cl := withUncleanElections(t, 2, 2, 3)
	compact := []kadm.AlterConfig{
		{Name: "cleanup.policy", Value: new("compact")}, {Name: "delete.retention.ms", Value: new("0")},
		{Name: "min.cleanable.dirty.ratio", Value: new("0")}, {Name: "segment.bytes", Value: new("1048576")},
	}
	if r, err := kadm.NewClient(cl).AlterTopicConfigs(testContext(t), compact, "t"); err != nil || r[0].Err != nil {
		t.Fatal(r, err)
	}
	awaitMetadata(t, c.nodes)
	put := func(key string, value []byte) {
		if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "t", Key: []byte(key), Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	put("deleted", []byte("old"))
	c.stop(3)
	c.reassign(cl, 2)
	put("deleted", nil)
	waitFor(t, "the removal of the tombstone", func() bool {
		put("filler", make([]byte, 600<<10))
		if err := c.nodes[1].logs.RunCompaction(); err != nil {
			t.Fatal(err)
		}
		return !hasKey(t, c.nodes[1], "deleted")
	})
	c.reassign(cl, 2, 3)
	c.start(3)
	awaitPartition(t, c.nodes[2], "a full ISR", func(p *metadata.Partition) bool { return len(p.ISR) == 2 })
	if hasKey(t, c.nodes[2], "deleted") {
		t.Error("the deleted key is back")
	}
}

func hasKey(t *testing.T, b *Broker, key string) bool {
	t.Helper()
	log, _ := b.logs.Log(repairedPartition)
	for offset, end := int64(0), log.LogEndOffset(); offset < end; {
		info, err := log.Read(offset, 1, end, true)
		if err != nil {
			t.Fatal(err)
		}
		batch := make(recordbatch.Batch, info.Range.Len())
		_, err = info.Range.ReadAt(batch, info.Range.Offset())
		if info.Range.Release(); err != nil {
			t.Fatal(err)
		}
		for r := range batch.Records(0) {
			if string(r.Key) == key {
				return true
			}
		}
		offset = batch.NextOffset()
	}
	return false
}

// TestReturningBrokerDeletesMovedReplica: its replica was replaced while it was down.
func TestReturningBrokerDeletesMovedReplica(t *testing.T) {
	t.Parallel()
	c, cl := withUncleanElections(t, 3, 2, 3)
	produceSized(t, cl, 10, 100)
	c.stop(3)
	c.reassign(cl, 2, 4)
	c.start(3)
	waitFor(t, "the deletion", func() bool {
		dirs, _ := filepath.Glob(filepath.Join(c.config(3).Broker.Storage.Dirs[0], "t-0*")) // the pattern is valid
		return len(dirs) == 0
	})
	consume(t, c.nodes[1], "t", 10)
}

//go:build e2e

package cluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/engine"
	"kserver/internal/testkit"
)

// TestReplicasOfTieredPartition takes a tiered partition through a reassignment, a repair, DeleteRecords,
// a restart and the end of tiering. No replica ever copies the remote records.
func TestReplicasOfTieredPartition(t *testing.T) {
	t.Parallel()
	const remote, local = 20, 5
	ctx := testContext(t)
	c := newRestartable(t, "PLAINTEXT", testkit.AllCombined(3), "remote.log.storage.url", "file://"+t.TempDir(),
		"remote.log.manager.task.interval.ms", "20", "log.retention.check.interval.ms", "20", "log.scrub.interval.ms", "-1")
	c.start(1, 2, 3)
	cl := client(t, c.nodes[0], kgo.DefaultProduceTopic("t"))
	admin := kadm.NewClient(cl)
	logOn := func(id int32) *engine.Log {
		log, _ := c.nodes[id-1].logs.Log(repairedPartition)
		return log
	}
	await := func(start, localStart, end int64) {
		t.Helper()
		waitFor(t, fmt.Sprint("the offsets ", start, localStart, end, " on all replicas"), func() bool {
			p := c.nodes[0].topic(t, "t").Partitions[0]
			return len(p.ISR) == len(p.Replicas) && !p.Reassigning() && !slices.ContainsFunc(p.Replicas, func(id int32) bool {
				log := logOn(id)
				return log == nil || log.LogStartOffset() != start || log.LocalLogStartOffset() != localStart || log.HighWatermark() != end
			})
		})
	}
	produce := func(cl *kgo.Client, n int) {
		t.Helper()
		for range n {
			if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte("a record")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	set := func(changes ...kadm.AlterConfig) {
		t.Helper()
		if r, err := admin.AlterTopicConfigs(ctx, changes, "t"); err != nil || r[0].Err != nil {
			t.Fatal(r, err)
		}
		awaitMetadata(t, c.nodes)
	}

	createOnNodes(t, c.nodes, cl, "t", 1, 1, map[string]*string{"remote.storage.enable": new("true")})
	produce(cl, remote)
	set(kadm.AlterConfig{Name: "local.retention.ms", Value: new("1")})
	await(0, remote, remote)
	set(kadm.AlterConfig{Name: "local.retention.ms", Op: kadm.DeleteConfig})
	produce(client(t, c.nodes[0], kgo.DefaultProduceTopic("t")), local)

	first := c.nodes[0].topic(t, "t").Partitions[0].Leader
	others := []int32{first%3 + 1, (first+1)%3 + 1}
	if _, err := admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"t": {0: others}}); err != nil {
		t.Fatal(err)
	}
	awaitMetadata(t, c.nodes)
	await(0, remote, remote+local)
	for _, id := range others {
		if log := logOn(id); len(log.Producers()) != 2 || log.EpochForOffset(0) != 0 {
			t.Errorf("broker %d has the producers %v, and leader epoch %d at offset 0", id, log.Producers(), log.EpochForOffset(0))
		}
	}
	consume(t, c.nodes[0], "t", remote+local)

	damaged := c.nodes[others[0]-1]
	flipRecord(t, damaged, remote+1)
	damaged.logs.RunScrub()
	awaitRepairs(t, []*Broker{damaged}, 1)
	await(0, remote, remote+local)

	var below kadm.Offsets
	below.AddOffset("t", 0, 7, -1)
	if r, err := admin.DeleteRecords(ctx, below); err != nil || r.Error() != nil {
		t.Fatal(r, err)
	}
	stopBroker(t, damaged)
	c.start(int(others[0]))
	await(7, remote, remote+local)
	if got := consume(t, c.nodes[0], "t", remote+local-7)[0].Offset; got != 7 {
		t.Errorf("a consumer starts at offset %d, want 7", got)
	}

	set(kadm.AlterConfig{Name: "remote.storage.enable", Value: new("false")},
		kadm.AlterConfig{Name: "remote.log.delete.on.disable", Value: new("true")})
	await(remote, remote, remote+local)
}

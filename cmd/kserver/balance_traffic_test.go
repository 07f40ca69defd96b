//go:build e2e

package main

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/api/handlers"
	"kserver/cluster/configs"
	"kserver/protocol/operations"
)

// zonedCluster starts broker 1 in the rack a, and broker 2 in b.
func zonedCluster(t *testing.T, settings ...configs.Setting) *testCluster {
	set := configs.FlagSetting
	settings = append(settings, set("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"))
	c := startCluster(t, append(settings, set("broker.rack", "a"))...)
	c.start(2, "broker", append(settings, set("broker.rack", "b"))...)
	return c
}

// keepClient calls step with a client until the test ends.
func (c *testCluster) keepClient(step func(context.Context, *kgo.Client), options ...kgo.Opt) {
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.TrimPrefix(c.environ[0], cli.EnvBootstrap+"=")))...)
	if err != nil {
		c.t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for c.t.Context().Err() == nil {
			step(c.t.Context(), cl)
		}
	})
	c.t.Cleanup(func() { running.Wait(); cl.Close() })
}

// keepProducing gives some partitions the same traffic.
func (c *testCluster) keepProducing(topic string, partitions ...int32) {
	c.keepClient(func(ctx context.Context, cl *kgo.Client) {
		var records []*kgo.Record
		for _, p := range partitions {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: make([]byte, 1000)})
		}
		cl.ProduceSync(ctx, records...)
		time.Sleep(20 * time.Millisecond)
	}, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
}

func TestBalanceTraffic(t *testing.T) {
	t.Parallel()
	c := zonedCluster(t, configs.FlagSetting("auto.leader.rebalance.enable", "false"))
	c.fails(client.ExitUsage, "--measure needs --traffic", words("cluster balance --measure 5s")...)
	c.fails(client.ExitUsage, "cannot be combined", words("cluster balance --traffic --no-wait")...)
	c.run(exitOK, words("topic create t -p 4 --replicas 2")...)
	var hot []int32
	c.eventually("the topic exists", func(m kadm.Metadata) bool {
		hot = nil
		m.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Topic == "t" && p.Leader == 1 {
				hot = append(hot, p.Partition)
			}
		})
		return len(hot) == 2
	})
	c.keepProducing("t", hot...)
	c.says("1 leader to move\n  leader of t/", words("cluster balance --traffic --measure 10s --dry-run")...)
	var plan operations.TrafficPlan
	text, _ := c.run(exitOK, words("cluster balance --traffic --measure 5s -o json")...)
	if json.Unmarshal([]byte(text), &plan) != nil || len(plan.Moves) != 1 || plan.Brokers[1].Before != 0 || plan.Brokers[1].After == 0 {
		t.Fatal(text)
	}
	c.says("1 topic with leaders that --traffic has chosen", words("cluster balance --dry-run")...)
	c.says("nothing left to move", words("cluster balance")...)
	c.eventually("the hot partitions have different leaders", func(m kadm.Metadata) bool {
		p := m.Topics["t"].Partitions
		return p[hot[0]].Leader != p[hot[1]].Leader
	})
}

func TestRackTraffic(t *testing.T) {
	t.Parallel()
	c := zonedCluster(t)
	_, notes := c.run(exitOK, words("topic create t --replicas 2 -c leader.preferred.racks=b,x")...)
	if !strings.Contains(notes, `the rack "x"`) {
		t.Errorf("the unknown rack is not named: %q", notes)
	}
	c.says(`t (no broker in ["x"])`, words("cluster health")...)
	c.has("t", 2, 2, 1)
	c.run(exitOK, words("partition reassign t --to 1,2")...)
	c.has("t", 2, 1, 2)
	c.says("0 partitions could get a new leader", words("partition elect t --dry-run")...)
	c.keepProducing("t", 0)
	for name, rack := range map[string]string{"near": "a", "lost": ""} {
		poll := func(ctx context.Context, cl *kgo.Client) { cl.PollFetches(ctx) }
		c.keepClient(poll, kgo.ConsumeTopics("t"), kgo.ClientID(name), kgo.Rack(rack))
	}
	follower, leader := &c.running[1].Requests().Metrics.Racks, &c.running[2].Requests().Metrics.Racks
	c.eventually("both consumers have read records", func(kadm.Metadata) bool {
		_, notes := c.run(exitOK, "top")
		waited := follower.Consumers[handlers.SameRack].Load() > 100_000 // so many that some fetches have waited for theirs
		return strings.HasSuffix(notes, `in all racks: "lost" of user "ANONYMOUS"`+"\n") && waited
	})
	if leader.Followers[handlers.OtherRack].Load() == 0 || leader.Consumers[handlers.UnknownRack].Load() == 0 ||
		leader.Followers[handlers.SameRack].Load()+follower.Consumers[handlers.OtherRack].Load() > 0 {
		t.Errorf("the leader has sent %v, and the follower %v", leader, follower)
	}
}

//go:build e2e

package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// restartNode stops a node as SIGTERM does, and starts it again.
func restartNode(t *testing.T, b *Broker) *Broker {
	t.Helper()
	stopBroker(t, b)
	again, err := serve(t, b.cfg)
	if err != nil {
		t.Fatal(err)
	}
	return again
}

// checkLeaders replays the metadata log of a node. At no point may a partition lack a serving leader,
// and a broker must hand over its leaderships before it is fenced.
func checkLeaders(t *testing.T, b *Broker) (fences int) {
	t.Helper()
	log, _ := b.logs.Log(engine.TopicPartition{Topic: protocol.ClusterMetadataTopic})
	image := metadata.NewImage("")
	err := log.Replay(log.LogEndOffset(), func(batch recordbatch.Batch) error {
		c, err := metadata.DecodeBatch(batch)
		if err != nil {
			return err
		}
		for _, r := range c.Records {
			if change, ok := r.(*metadata.BrokerRegistrationChangeRecord); ok && change.Fenced != nil && *change.Fenced {
				fences++
				for topic := range image.Topics() {
					for i, p := range topic.Partitions {
						if p.Leader == change.ID {
							t.Errorf("offset %d: broker %d goes while it leads %s-%d", c.BaseOffset, change.ID, topic.Name, i)
						}
					}
				}
			}
		}
		d := metadata.NewDelta(image)
		d.Next.Version = c.BaseOffset - 1
		if err := d.ApplyAll(c.Records); err != nil {
			return err
		}
		image = d.Image()
		for topic := range image.Topics() {
			for i, p := range topic.Partitions {
				if leader, ok := image.Broker(p.Leader); !ok || leader.Fenced {
					t.Errorf("offset %d: %s-%d has no leader that serves: %+v", c.LastOffset, topic.Name, i, *p)
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	return fences
}

// TestRollingRestart: nodes restart one by one while records are produced. Leadership moves off each
// node before it stops, so no partition is ever without a leader.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3, "broker.session.timeout.ms", "3600000", "broker.heartbeat.interval.ms", "200")
	ctx := testContext(t)
	cl := client(t, nodes[0], kgo.SeedBrokers(nodes[0].address(), nodes[1].address(), nodes[2].address()),
		kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0),
		kgo.AlwaysRetryEOF()) // a node may stop just after the client has connected to it
	createOnNodes(t, nodes, cl, "t", 6, 3, minInSync(2))
	writing, stop := context.WithCancel(ctx)
	written := make(chan int, 1)
	var longest atomic.Int64
	go func() {
		n := 0
		for ; writing.Err() == nil; n++ {
			began := time.Now()
			if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte(fmt.Sprint(n))}).FirstErr(); err != nil {
				t.Errorf("record %d: %v", n, err)
				break
			}
			longest.Store(max(longest.Load(), int64(time.Since(began))))
		}
		written <- n
	}()
	for i := range nodes {
		led := slices.IndexFunc(nodes, func(b *Broker) bool { return b.control.Leads() }) == i
		longest.Store(0)
		nodes[i] = restartNode(t, nodes[i])
		waitFor(t, "all replicas in sync", func() bool {
			topic, ok := nodes[i].image().Topic("t")
			return ok && !slices.ContainsFunc(topic.Partitions, func(p *metadata.Partition) bool { return len(p.ISR) < 3 })
		})
		t.Logf("node %d, led the quorum: %t, longest write: %v", i+1, led, time.Duration(longest.Load()))
	}
	stop()
	n := <-written
	if fences := checkLeaders(t, nodes[0]); fences < 3 {
		t.Error(errors.New("a node stopped without a word"), fences)
	}
	if records := consume(t, nodes[0], "t", n); len(records) != n {
		t.Errorf("%d records of %d", len(records), n)
	}
}

// A leader that stops after all other nodes fails the writes that wait for them, and does not wait for their timeout.
func TestStopWithoutFollowers(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3, "broker.session.timeout.ms", "3600000", "replica.lag.time.max.ms", "3600000")
	createOnNodes(t, nodes, client(t, nodes[0]), "t", 1, 3, minInSync(2))
	topic, _ := nodes[0].control.Image().Topic("t")
	at := topic.Partitions[0].Leader - 1
	leader := nodes[at]
	// The write comes while the nodes still run: soon after they have stopped, the leader would refuse it.
	for _, b := range nodes {
		if b != leader {
			b.replicas.Close()
		}
	}
	c := openPipe(t, leader)
	c.send(encodeRaw(produceRequest(t, "t", -1, time.Hour, "waits"), 8, 1))
	log, _ := leader.logs.Log(engine.TopicPartition{Topic: "t"})
	waitFor(t, "the append", func() bool { return log.LogEndOffset() == 1 })
	for i, b := range nodes {
		if b != leader { // a majority may remove the first from the ISR, but not the second
			if nodes[i] = nil; b.Close() != nil {
				t.Fatal("cannot close a node")
			}
		}
	}
	nodes[at] = nil
	stopBroker(t, leader)
	resp := kmsg.NewPtrProduceResponse()
	c.receive(resp, 8, 1)
	if code := protocol.ErrorCode(resp.Topics[0].Partitions[0].ErrorCode); code != protocol.NotLeaderOrFollower {
		t.Errorf("the write ends with %s, want NOT_LEADER_OR_FOLLOWER", code)
	}
}

package interop

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/interop/broker"
	"kserver/interop/wire"
)

// TestUpgradeOfALink upgrades a node of the last release with a running link and two promoted topics, of which one has a new record.
// A local producer has the same id as the source's.
func TestUpgradeOfALink(t *testing.T) {
	const running, idle, written = "running", "promoted-idle", "promoted-written"
	topics := []string{running, idle, written}
	source, old := startSite(t, 1), buildLastRelease(t)
	target := startSite(t, 1, func(spec *broker.Spec) { spec.Binary = old })
	id, _ := newProducerID(t, newConnAt(t, target.addr))
	newProducerID(t, newConnAt(t, source.addr)) // the first id of both clusters
	now, want := time.Now().UnixMilli(), make(map[topicPartition][]record)
	send := func(s *site, topic string, sequence int32, offset int64) {
		t.Helper()
		batch := wire.NewBatch(now, []byte(s.addr)).WithProducer(id, 0, sequence)
		if got := mustProduce(t, newConnAt(t, s.addr), topic, 0, batch); got != offset {
			t.Errorf("%s: sequence %d has offset %d, want %d", topic, sequence, got, offset)
		}
	}
	write := func(s *site, topic string, sequence int32, offset int64) {
		t.Helper()
		send(s, topic, sequence, offset)
		p := topicPartition{topic, 0}
		want[p] = append(want[p], record{Offset: offset, Timestamp: now, Value: []byte(s.addr)})
	}
	source.create(1, nil, topics...)
	for _, topic := range topics {
		write(source, topic, 0, 0)
	}
	target.link("create", "--source", source.addr, "--topics", "running|promoted-.*")
	target.awaitCopy(source, topics...)
	target.link("promote", "--topics", "promoted-.*")
	write(target, written, 0, 1)

	node := target.brokers[0]
	target.must(node.Terminate())
	node.SetBinary(suite.spec.Binary)
	target.must(node.Run(target.ctx))

	write(source, running, 1, 1)
	target.awaitCopy(source, topics...)
	send(target, written, 0, 1) // a retry
	write(target, written, 1, 2)
	write(target, idle, 0, 1)
	target.link("verify")
	target.link("promote")
	write(target, running, 0, 2)
	target.wantLogs("after the upgrade", target.read(kgo.ReadCommitted(), topics...), want)
	target.wantCleanLogs()
}

// TestUpgradeOfALinkWithAFailover: the mirror's leader is upgraded, and a follower of the last release then takes over from it.
func TestUpgradeOfALinkWithAFailover(t *testing.T) {
	const topic = "orders"
	source, old := startSite(t, 1), buildLastRelease(t)
	target := startSite(t, 3, func(spec *broker.Spec) { spec.Binary = old })
	id, _ := newProducerID(t, newConnAt(t, target.brokers[0].Addr()))
	batch := wire.NewBatch(time.Now().UnixMilli(), []byte("value")).WithProducer(id, 0, 0)
	source.create(1, nil, topic)
	mustProduce(t, newConnAt(t, source.addr), topic, 0, batch)
	target.link("create", "--source", source.addr, "--topics", topic)
	target.awaitCopy(source, topic)
	described, err := target.admin.Metadata(target.ctx, topic)
	target.must(err)
	replicas := described.Topics[topic].Partitions[0].Replicas
	node := target.brokers[replicas[0]-1]
	target.must(node.Terminate())
	node.SetBinary(suite.spec.Binary)
	target.must(node.Run(target.ctx))
	conn := newConnAt(t, node.Addr())
	target.await("the preferred leader", func() error {
		_, _ = target.admin.ElectLeaders(target.ctx, kadm.ElectPreferredReplica, nil)             // the fetch shows the result
		resp := ask[*kmsg.FetchResponse](t, conn, fetchRequest(10, topic, map[int32]int64{0: 0})) // only a leader serves this version
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	target.link("failover")
	target.awaitInSync()
	target.must(node.Terminate())
	target.await("a write to an old leader", func() error {
		var err error
		for _, id := range replicas[1:] {
			p := produceBatch(t, newConnAt(t, target.brokers[id-1].Addr()), topic, 0, batch.Encode())
			if err = kerr.ErrorForCode(p.ErrorCode); err == nil {
				if p.BaseOffset == 0 {
					t.Error("a local producer's batch counts as a retry of the source's")
				}
				break
			}
		}
		return err
	})
}

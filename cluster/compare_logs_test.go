//go:build e2e

package cluster

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/engine/vfs"
	"kserver/internal/testkit"
)

// outage is a controller, node 1, and the topic "t" on brokers 2 to 4. Only the first of its two partitions has records.
type outage struct {
	t          *testing.T
	layout     testkit.Layout
	controller *Broker
	disks      [5]*vfs.Mem
	stop       [5]func()
	records    int
}

func newOutage(t *testing.T, configs ...kmsg.CreateTopicsRequestTopicConfig) *outage {
	t.Parallel()
	o := &outage{t: t, layout: newLayout(t, testkit.Combined, testkit.Broker, testkit.Broker, testkit.Broker)}
	for id := range o.disks {
		o.disks[id] = vfs.NewMem()
	}
	o.start(1, 2, 3, 4)
	create, replicas := kmsg.NewPtrCreateTopicsRequest(), []int32{2, 3, 4}
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}, {Partition: 1, Replicas: replicas}},
		Configs:           append(configs, kmsg.CreateTopicsRequestTopicConfig{Name: "min.insync.replicas", Value: new("2")}),
	}}
	_, err := create.RequestWith(testContext(t), client(t, o.controller))
	o.must(err)
	o.write()
	return o
}

func (o *outage) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

// start starts nodes that will stop without telling the controller, and waits until they track their writes.
func (o *outage) start(ids ...int) {
	for _, id := range ids {
		b := start(o.t, Config{FS: o.disks[id]}, o.layout.Settings(id, "log.dirs", "/data", "log.journal.max.bytes", "0",
			"controlled.shutdown.enable", "false", "broker.session.timeout.ms", "6000", "num.network.threads", "1")...)
		if o.stop[id] = stopLater(o.t, b); id == 1 {
			o.controller = b
		}
		o.await(id, true)
		waitFor(o.t, "the list of unsynced topics", func() bool { _, err := o.disks[id].Stat("/data/kserver-unsynced"); return err == nil })
	}
}

func (o *outage) await(id int, active bool) {
	waitFor(o.t, "the broker's fence", func() bool { b, ok := o.controller.image().Broker(int32(id)); return ok && b.Active() == active })
}

func (o *outage) kill(ids ...int) {
	for _, id := range ids {
		o.disks[id] = o.disks[id].Kill()
		o.stop[id]()
	}
}

func (o *outage) write() {
	cl := client(o.t, o.controller, kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for range 10 {
		o.must(cl.ProduceSync(testContext(o.t), &kgo.Record{Value: []byte("x")}).FirstErr())
		o.records++
	}
}

func (o *outage) hasLeader(index int) bool {
	return o.controller.topic(o.t, "t").Partitions[index].Leader != metadata.NoLeader
}

func (o *outage) expectAllRecords() {
	waitFor(o.t, "leaders", func() bool { return o.hasLeader(0) && o.hasLeader(1) })
	consume(o.t, o.controller, "t", o.records)
}

// shortenLast kills the brokers in turn, and leaves the last one with the first half of the records.
func (o *outage) shortenLast() {
	old := o.disks[4].Kill()
	o.write()
	for id := 2; id <= 4; id++ {
		o.kill(id)
		o.await(id, false)
	}
	o.disks[4] = old
}

func TestOldCopyStartsFirst(t *testing.T) {
	o := newOutage(t)
	o.shortenLast()
	if o.start(4); o.hasLeader(0) {
		t.Fatal("the old copy leads")
	}
	o.start(3)
	o.expectAllRecords()
}

func TestShortReplicaReturnsLast(t *testing.T) {
	t.Parallel()
	t.Run("write caching", func(t *testing.T) {
		o := newOutage(t, kmsg.CreateTopicsRequestTopicConfig{Name: "write.caching", Value: new("true")})
		o.shortenLast()
		o.start(2, 3, 4)
		o.expectAllRecords()
	})
	t.Run("lost journal, and the operator does not wait", func(t *testing.T) {
		o := newOutage(t)
		o.shortenLast()
		o.must(o.disks[4].MkdirAll("/data/commit-journal-lost"))
		o.start(2, 4)
		_, err := kadm.NewClient(client(t, o.controller)).ElectLeaders(testContext(t), kadm.ElectLiveReplica, nil)
		o.must(err)
		o.expectAllRecords()
	})
}

func TestTwoTornReplicasEndABlackout(t *testing.T) {
	o := newOutage(t)
	o.kill(1, 2, 3, 4)
	for _, disk := range o.disks[2:] {
		f, err := disk.OpenReadWrite("/data/t-0/00000000000000000000.log", false)
		o.must(err)
		size, err := f.Size()
		o.must(err)
		_, err = f.WriteAt([]byte("half a batch"), size)
		o.must(errors.Join(err, f.Close()))
	}
	o.start(1, 2, 3)
	o.expectAllRecords()
}

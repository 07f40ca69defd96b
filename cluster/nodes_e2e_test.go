//go:build e2e

package cluster

import (
	"fmt"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/testkit/slowtest"
	"kserver/internal/testkit/testport"
	"kserver/protocol"
)

// freeAddresses returns loopback addresses that nothing listens on.
func freeAddresses(t *testing.T, n int) (out []string) {
	t.Helper()
	slowtest.SkipIfShort(t)
	for range n {
		out = append(out, testport.Address(t))
	}
	return out
}

// TestThreeNodes: the nodes find each other and elect a leader, and each node accepts requests that
// the leader must execute.
func TestThreeNodes(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	for i, b := range nodes {
		createTopic(t, client(t, b), fmt.Sprintf("t%d", i), 1, nil)
		for _, other := range nodes {
			other := other
			waitFor(t, "the topic on every node", func() bool { _, ok := other.image().Topic(fmt.Sprintf("t%d", i)); return ok })
		}
	}
}

// TestBrokerGone: the controller notices at once when a broker has gone, also if it was the
// controller.
func TestBrokerGone(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3, "broker.session.timeout.ms", "3600000", "broker.heartbeat.interval.ms", "200")
	controller := slices.IndexFunc(nodes, func(b *Broker) bool { return b.control.Leads() })
	if err := nodes[controller].Close(); err != nil {
		t.Fatal(err)
	}
	gone := nodes[controller].cfg.Broker.NodeID
	for i, b := range nodes {
		if i != controller {
			waitFor(t, "the fence of a broker that has gone", func() bool { other, ok := b.image().Broker(gone); return ok && other.Fenced })
		}
	}
	nodes[controller] = nil
}

// The group coordinator moves with its partition's leader. A client gets the last
// acknowledged commit or has to wait; it never gets an older commit or none.
func TestCommittedOffsetsMoveWithTheCoordinator(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3, "offsets.topic.num.partitions", "1", "offsets.topic.replication.factor", "3")
	ctx := testContext(t)
	newAdmin := func() *kadm.Client {
		return kadm.NewClient(client(t, nodes[0], kgo.SeedBrokers(nodes[0].address(), nodes[1].address(), nodes[2].address())))
	}
	admin := newAdmin()
	createOnNodes(t, nodes, client(t, nodes[0]), "t", 1, 1, nil)
	commit := func(at int64) {
		t.Helper()
		var offsets kadm.Offsets
		offsets.AddOffset("t", 0, at, -1)
		waitFor(t, "a commit", func() bool {
			r, err := admin.CommitOffsets(ctx, "g", offsets)
			return err == nil && r.Error() == nil
		})
	}
	check := func(want int64) {
		t.Helper()
		var r kadm.OffsetResponses
		waitFor(t, "an answer of the coordinator", func() (answered bool) {
			var err error
			r, err = admin.FetchOffsets(ctx, "g")
			return err == nil
		})
		if got, ok := r.Lookup("t", 0); !ok || got.Err != nil || got.At != want {
			t.Fatalf("the offset is %+v, not %d", got, want)
		}
	}
	at := int64(0)
	for range 20 {
		at++
		commit(at)
		check(at)
	}
	for range 4 {
		topic, _ := nodes[0].image().Topic("__consumer_offsets")
		next := topic.Partitions[0].Leader%3 + 1
		moveLeader(t, admin, nodes[0], "__consumer_offsets", 0, next)
		check(at)
		at++
		commit(at)
	}
	topic, _ := nodes[0].image().Topic("__consumer_offsets")
	leader := topic.Partitions[0].Leader - 1
	admin = newAdmin() // the old client keeps asking the dead coordinator for offsets
	if err := nodes[leader].Close(); err != nil {
		t.Fatal(err)
	}
	nodes[leader] = nil
	check(at)
	commit(at + 1)
	check(at + 1)
}

// moveLeader makes the given replica the leader of a partition.
func moveLeader(t *testing.T, admin *kadm.Client, on *Broker, topic string, partition, leader int32) {
	t.Helper()
	ctx := testContext(t)
	image, _ := on.image().Topic(topic)
	replicas := []int32{leader}
	for _, id := range image.Partitions[partition].Replicas {
		if id != leader {
			replicas = append(replicas, id)
		}
	}
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign(topic, partition, replicas)
	if r, err := admin.AlterPartitionAssignments(ctx, move); err != nil || r.Error() != nil {
		t.Fatal(err, r.Error())
	}
	waitFor(t, "the lead of another replica", func() bool {
		elect := kadm.TopicsSet{}
		elect.Add(topic, partition)
		if _, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, elect); err != nil {
			t.Fatal(err)
		}
		image, _ := on.image().Topic(topic)
		return image.Partitions[partition].Leader == leader
	})
}

// Other brokers take over the partitions of a log directory that cannot
// be synced. The broker keeps its other partitions.
func TestLeadershipLeavesAFailedDirectory(t *testing.T) {
	t.Parallel()
	disks, faults := make([]vfs.FS, 3), make([]*vfs.Fault, 3)
	for i := range disks {
		faults[i] = vfs.NewFault(vfs.NewMem())
		disks[i] = faults[i]
	}
	nodes := startNodesOn(t, disks, "log.dirs", "/one,/two", "broker.heartbeat.interval.ms", "600000", "broker.session.timeout.ms", "3600000")
	ctx := testContext(t)
	cl := client(t, nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic("t"))
	createOnNodes(t, nodes, cl, "t", 4, 3, nil)
	topic, _ := nodes[0].image().Topic("t")
	partition := int32(slices.IndexFunc(topic.Partitions, func(p *metadata.Partition) bool {
		i := int32(slices.Index(topic.Partitions, p))
		return dirOf(t, nodes[p.Leader-1], i) != metadataDir(t, nodes[p.Leader-1])
	}))
	if partition < 0 {
		t.Fatal("no leader has a partition apart from its metadata")
	}
	leader := topic.Partitions[partition].Leader
	dir := dirOf(t, nodes[leader-1], partition)
	waitFor(t, "the directory of the replica in the metadata", func() bool {
		topic, _ := nodes[0].image().Topic("t")
		p := topic.Partitions[partition]
		at := slices.Index(p.Replicas, leader)
		return slices.ContainsFunc(nodes[leader-1].logs.Dirs(), func(d engine.DirInfo) bool {
			return d.Path == dir && p.Directories != nil && p.Directories[at] == metadata.UUID(d.ID)
		})
	})
	faults[leader-1].AddRule(vfs.Rule{Op: vfs.OpSync, Glob: dir + "/*/*", Err: syscall.EIO})
	faults[leader-1].AddRule(vfs.Rule{Op: vfs.OpSync, Glob: dir + "/*", Err: syscall.EIO})
	if err := cl.ProduceSync(ctx, &kgo.Record{Partition: partition, Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	awaitMetadata(t, nodes)
	for i, p := range nodes[leader%3].topic(t, "t").Partitions {
		online := dirOf(t, nodes[leader-1], int32(i)) != dir
		if in := slices.Contains(p.ISR, leader); in != online {
			t.Errorf("partition %d: in sync are %v, the disk of %d works: %v", i, p.ISR, leader, online)
		}
	}
}

// Other brokers lead while a broker's disk is full, and the broker recovers
// automatically.
func TestLeadershipLeavesAFullDisk(t *testing.T) {
	t.Parallel()
	disks, mems := make([]vfs.FS, 3), make([]*vfs.Mem, 3)
	for i := range disks {
		mems[i] = vfs.NewMem()
		disks[i] = mems[i]
	}
	nodes := startNodesOn(t, disks, "log.dirs", "/data", "log.dir.reserve.bytes", "104857600")
	ctx := testContext(t)
	cl := client(t, nodes[0], kgo.DefaultProduceTopic("t"), kgo.MetadataMinAge(100*time.Millisecond))
	createOnNodes(t, nodes, cl, "t", 1, 3, nil)
	leader := nodes[0].topic(t, "t").Partitions[0].Leader
	mems[leader-1].SetCapacity(64 << 20) // less than the reserve
	waitFor(t, "another leader", func() bool {
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		return nodes[leader%3].topic(t, "t").Partitions[0].Leader != leader
	})
	mems[leader-1].SetCapacity(1 << 40)
	waitFor(t, "all replicas in sync", func() bool { return len(nodes[leader%3].topic(t, "t").Partitions[0].ISR) == 3 })
}

// topic returns a topic from the node's metadata.
func (b *Broker) topic(t *testing.T, name string) *metadata.Topic {
	t.Helper()
	topic, ok := b.image().Topic(name)
	if !ok {
		t.Fatalf("there is no topic %s", name)
	}
	return topic
}

// metadataDir is the log directory of the metadata.
func metadataDir(t *testing.T, b *Broker) string {
	t.Helper()
	log, ok := b.logs.Log(engine.TopicPartition{Topic: protocol.ClusterMetadataTopic})
	if !ok {
		t.Fatal("there is no metadata log")
	}
	return log.Dir()
}

// TestReadInOwnRack: the leader sends a consumer to the replica in its rack, which serves it as soon as records are
// committed (KIP-392).
func TestReadInOwnRack(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3, "replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector", "broker.rack", "rack-%d")
	ctx := testContext(t)
	cl := client(t, nodes[0], kgo.DefaultProduceTopic("t"))
	createOnNodes(t, nodes, cl, "t", 1, 3, nil)
	leader := nodes[0].topic(t, "t").Partitions[0].Leader
	near := leader%3 + 1
	waitFor(t, "replicas in sync", func() bool { return len(nodes[0].topic(t, "t").Partitions[0].ISR) == 3 })
	reader := client(t, nodes[0], kgo.ConsumeTopics("t"), kgo.Rack(fmt.Sprint("rack-", near)), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for i := range 5 {
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte{byte(i)}}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		for read := 0; read == 0; {
			fetches := reader.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			fetches.EachRecord(func(r *kgo.Record) {
				if read++; !slices.Equal(r.Value, []byte{byte(i)}) {
					t.Errorf("record %d is %v", i, r.Value)
				}
			})
		}
	}
	served := func(id int32) (bytes int64) {
		for _, topic := range nodes[id-1].replicas.Traffic() {
			bytes += topic.BytesOut
		}
		return bytes
	}
	if served(near) == 0 || served(leader) != 0 {
		t.Errorf("the consumer read %d bytes in its rack, and %d from the leader", served(near), served(leader))
	}
}

// TestLeaderHints: a request to the wrong broker gets the current leader and its address in the
// response (KIP-951).
func TestLeaderHints(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	ctx := testContext(t)
	cl := client(t, nodes[0])
	createOnNodes(t, nodes, cl, "t", 1, 2, nil)
	topic := nodes[0].topic(t, "t")
	state := topic.Partitions[0]
	produce := produceRequest(t, "t", -1, 20*time.Second, "x")
	produce.Topics[0].TopicID = topic.ID
	fetch := kmsg.NewPtrFetchRequest()
	fetch.MaxBytes, fetch.SessionEpoch = 1<<20, -1
	part := kmsg.NewFetchRequestTopicPartition()
	part.PartitionMaxBytes, part.CurrentLeaderEpoch = 1<<20, state.LeaderEpoch
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "t", TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	leader := nodes[state.Leader-1].address()
	for _, b := range nodes {
		if b.cfg.Broker.NodeID == state.Leader {
			continue
		}
		hosts := slices.Contains(state.Replicas, b.cfg.Broker.NodeID)
		on := client(t, b).SeedBrokers()[0]
		r, err := on.Request(ctx, produce)
		if err != nil {
			t.Fatal(err)
		}
		produced := r.(*kmsg.ProduceResponse)
		p := produced.Topics[0].Partitions[0]
		if p.ErrorCode != int16(protocol.NotLeaderOrFollower) || p.CurrentLeader.LeaderID != state.Leader || p.CurrentLeader.LeaderEpoch != state.LeaderEpoch {
			t.Errorf("produce, replica here %v: error %d, leader %+v", hosts, p.ErrorCode, p.CurrentLeader)
		}
		if n := produced.Brokers; len(n) != 1 || fmt.Sprintf("%s:%d", n[0].Host, n[0].Port) != leader {
			t.Errorf("produce, replica here %v: nodes %+v, not %s", hosts, n, leader)
		}
		if hosts {
			continue // it serves consumers
		}
		if r, err = on.Request(ctx, fetch); err != nil {
			t.Fatal(err)
		}
		fetched := r.(*kmsg.FetchResponse)
		q := fetched.Topics[0].Partitions[0]
		if q.ErrorCode != int16(protocol.NotLeaderOrFollower) || q.CurrentLeader.LeaderID != state.Leader {
			t.Errorf("fetch: error %d, leader %+v", q.ErrorCode, q.CurrentLeader)
		}
		if n := fetched.Brokers; len(n) != 1 || fmt.Sprintf("%s:%d", n[0].Host, n[0].Port) != leader {
			t.Errorf("fetch: nodes %+v, not %s", n, leader)
		}
	}
}

// TestSettingsOfEachBroker: each broker accepts changes of its own settings, whichever node is the
// active controller.
func TestSettingsOfEachBroker(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	admin := kadm.NewClient(client(t, nodes[0]))
	rate := "1000000"
	r, err := admin.AlterBrokerConfigs(testContext(t), []kadm.AlterConfig{{Name: "leader.replication.throttled.rate", Value: &rate}}, 1, 2, 3)
	if err != nil {
		t.Fatal(err)
	}
	for _, one := range r {
		if one.Err != nil {
			t.Errorf("broker %s: %v %s", one.Name, one.Err, one.ErrMessage)
		}
	}
	for _, b := range nodes {
		waitFor(t, "the setting in force", func() bool { return b.live.Current().Replication.LeaderThrottle == 1_000_000 })
	}
}

// TestThrottledMove: a throttled follower gets records again when the leader's throttle time ends, not
// only when its fetch times out.
func TestThrottledMove(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 2, "replica.fetch.wait.max.ms", "25000", "replica.fetch.max.bytes", "1000")
	ctx := testContext(t)
	cl := client(t, nodes[0], kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	admin := kadm.NewClient(cl)
	rate := []kadm.AlterConfig{{Name: "leader.replication.throttled.rate", Value: kadm.StringPtr("200000")}}
	if r, err := admin.AlterBrokerConfigs(ctx, rate, 1, 2); err != nil || r[0].Err != nil || r[1].Err != nil {
		t.Fatal(err, r)
	}
	createOnNodes(t, nodes, cl, "t", 1, 1, map[string]*string{"leader.replication.throttled.replicas": kadm.StringPtr("*")})
	for range 10 {
		if err := cl.ProduceSync(ctx, kgo.SliceRecord(make([]byte, 10_000))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign("t", 0, []int32{1, 2})
	if r, err := admin.AlterPartitionAssignments(ctx, move); err != nil || r.Error() != nil {
		t.Fatal(err, r.Error())
	}
	waitFor(t, "the new replica in sync", func() bool { return len(nodes[0].topic(t, "t").Partitions[0].ISR) == 2 })
}

// The connections that voters opened for the first election become idle. Closing them does not start
// another election.
func TestIdleConnectionsStartNoElection(t *testing.T) {
	nodes := startNodes(t, 3, "connections.max.idle.ms", "2000", "controller.quorum.election.timeout.ms", "3000")
	before := epochOf(nodes[0])
	for range 2 { // when the first is closed, so are the voters'; the second gives them time to elect
		conn, err := net.Dial("tcp", nodes[0].address())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			t.Fatal("the broker sent something unasked")
		}
	}
	if after := epochOf(nodes[0]); after != before {
		t.Errorf("the controllers went from epoch %d to %d", before, after)
	}
}

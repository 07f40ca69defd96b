package interop

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/testkit/testport"
	"kserver/interop/broker"
	"kserver/interop/wire"
)

var mixedSeed = flag.Uint64("mixed.seed", 1, "chooses when and in which order TestAmongKafkaBrokers kills brokers")

// mixedTimeout bounds TestAmongKafkaBrokers. Like testTimeout it is far above what the test needs.
const mixedTimeout = 8 * time.Minute

// The node ids of a mixed cluster. The controller is a separate process.
const (
	mixedController int32 = 100
	mixedKserver    int32 = 3
	// mixedReplaced runs Kafka until it is killed. Then kserver runs on its directory, and finally Kafka again.
	mixedReplaced int32 = 1
)

// mixedCluster is a controller and two brokers of Apache Kafka, and a kserver.
type mixedCluster struct {
	t     *testing.T
	ctx   context.Context
	nodes map[int32]*broker.Broker
	specs map[int32]broker.Spec
	dir   string
	begin time.Time
	admin *kadm.Client
}

// TestAmongKafkaBrokers runs kserver as a broker in an Apache Kafka cluster. Replicas move to it and
// away again under load, it acts as leader and as follower, and each broker is killed once. Afterwards
// every replica must have every acknowledged record, once and in order, and all replicas of a partition
// must be byte-identical. Groups keep their offsets while coordinators move between kserver and Kafka,
// and consume to the end.
func TestAmongKafkaBrokers(t *testing.T) {
	t.Parallel()
	if suite.spec.Kind != broker.Kserver {
		t.Skip("kserver is not what is tested")
	}
	c := newMixedCluster(t)
	c.logf("-mixed.seed %d", *mixedSeed)
	random := rand.New(rand.NewPCG(*mixedSeed, 0))
	c.startAll()
	c.logf("all brokers serve")
	topic := uniqueName(t)
	c.create(topic, []int32{1, 2})
	w := newWriter(t, c.ctx, c.nodes[1].Addr(), topic, kgo.ProducerLinger(20*time.Millisecond))
	book := newLedger()
	for i := range 2 {
		franzJoin(t, memberOptions{
			addr: c.nodes[1].Addr(), group: topic, topic: topic, strategy: "range", ledger: book, name: fmt.Sprint("member-", i),
		})
	}
	c.awaitRecords(w, 500)

	// Each broker is the preferred leader of two partitions.
	everywhere := [][]int32{{3, 1, 2}, {1, 2, 3}, {2, 3, 1}}
	c.reassign(topic, everywhere)
	c.elect(topic, everywhere)
	groups := c.commit(topic)
	kafka := c.nodes[mixedReplaced]
	for _, i := range random.Perm(3) {
		victim := int32(i + 1)
		c.awaitRecords(w, 200+random.IntN(500))
		c.kill(victim, topic, w)
		if victim == mixedReplaced {
			kserver := c.specs[victim]
			kserver.Kind = broker.Kserver
			c.start(victim, kserver)
		} else if err := c.nodes[victim].Run(c.ctx); err != nil {
			t.Fatal(err)
		}
		c.elect(topic, everywhere)
		c.wantCommitted(groups, topic)
	}

	c.logf("giving the directory of broker %d back to Kafka", mixedReplaced)
	stop(t, c.nodes[mixedReplaced])
	if err := kafka.Run(c.ctx); err != nil {
		t.Fatal(err)
	}
	c.nodes[mixedReplaced] = kafka
	c.elect(topic, everywhere)

	c.logf("moving replicas away")
	away := [][]int32{{1, 2}, {1, 2, 3}, {2, 1}}
	c.reassign(topic, away)
	c.awaitRecords(w, 500)
	total := w.stop(t)
	c.logf("%d records were acknowledged", total)
	book.awaitDelivered(t, total)
	for p := range int32(groupPartitions) {
		c.wantReplicas(topic, p, w.ackedOf(p), away[p%3])
	}
	left, err := filepath.Glob(filepath.Join(c.nodes[mixedKserver].DataDir(), topic+"-*"))
	if err != nil || len(slices.DeleteFunc(left, func(name string) bool { return strings.HasSuffix(name, "-delete") })) != 2 {
		t.Errorf("kserver has %v, %v; want the two partitions that stayed", left, err)
	}
}

// TestKafkaBrokerUnderKserver runs an Apache Kafka broker under a kserver controller. The broker leads
// partitions, stops so that other brokers take over, then restarts and catches up.
func TestKafkaBrokerUnderKserver(t *testing.T) {
	t.Parallel()
	if suite.spec.Kind != broker.Kserver {
		t.Skip("kserver is not what is tested")
	}
	c := newMixedCluster(t)
	c.startUnderKserver(nil)
	topic, replicas := uniqueName(t), []int32{2, 1}
	c.create(topic, replicas)
	c.awaitPartitions(topic, "Kafka leads", func(p kadm.PartitionDetail) bool { return p.Leader == 2 && len(p.ISR) == 2 })
	w := newWriter(t, c.ctx, c.nodes[1].Addr(), topic, kgo.ProducerLinger(20*time.Millisecond))
	c.awaitRecords(w, 500)
	time.Sleep(5 * time.Second) // two of Kafka's default heartbeat intervals
	c.awaitPartitions(topic, "Kafka was never fenced", func(p kadm.PartitionDetail) bool { return p.Leader == 2 && p.LeaderEpoch == 0 })
	stop(t, c.nodes[2])
	c.awaitPartitions(topic, "kserver leads", func(p kadm.PartitionDetail) bool { return p.Leader == 1 })
	c.awaitRecords(w, 500)
	if err := c.nodes[2].Run(c.ctx); err != nil {
		t.Fatal(err)
	}
	c.awaitPartitions(topic, "both in sync", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 2 })
	w.stop(t)
	for p := range int32(groupPartitions) {
		c.wantReplicas(topic, p, w.ackedOf(p), replicas)
	}
}

// startUnderKserver starts node 1, a kserver broker and controller, and node 2, a Kafka broker. Both get the settings.
func (c *mixedCluster) startUnderKserver(settings map[string]string) {
	c.t.Helper()
	ports := make([]int, 3)
	for i := range ports {
		var err error
		if ports[i], err = testport.Port(); err != nil {
			c.t.Fatal(err)
		}
	}
	controller := fmt.Sprintf("127.0.0.1:%d", ports[0])
	for id := int32(1); id <= 2; id++ {
		address := fmt.Sprintf("PLAINTEXT://127.0.0.1:%d", ports[id])
		spec := c.spec(id)
		spec.Port = ports[id]
		spec.Settings = map[string]string{
			"process.roles": "broker", "node.id": fmt.Sprint(id), "listeners": address, "advertised.listeners": address,
			"controller.quorum.voters": "1@" + controller, "controller.listener.names": "CONTROLLER",
		}
		maps.Copy(spec.Settings, settings)
		if id == 1 {
			spec.Kind = broker.Kserver
			spec.Settings["process.roles"], spec.Settings["cluster.id"] = "broker,controller", broker.ClusterID
			spec.Settings["listeners"] += ",CONTROLLER://" + controller
		}
		c.start(id, spec)
	}
	c.admin = kadm.NewClient(newKgoAt(c.t, c.nodes[1].Addr()))
}

// newMixedCluster returns a cluster without nodes, which is cleaned up when the test ends.
func newMixedCluster(t *testing.T) *mixedCluster {
	t.Helper()
	javaTools(t)
	ctx, cancel := context.WithTimeout(t.Context(), mixedTimeout)
	t.Cleanup(cancel)
	c := &mixedCluster{
		t: t, ctx: ctx, dir: filepath.Join(suite.work, uniqueName(t)), begin: time.Now(),
		nodes: map[int32]*broker.Broker{}, specs: map[int32]broker.Spec{},
	}
	t.Cleanup(func() {
		if !t.Failed() {
			os.RemoveAll(c.dir)
		}
	})
	return c
}

// spec returns the spec of an Apache Kafka node without settings. Change its Kind to get a kserver.
func (c *mixedCluster) spec(id int32) broker.Spec {
	return broker.Spec{
		Kind: broker.Apache, Heap: "400m", Binary: suite.spec.Binary, Backend: suite.spec.Backend, Dir: filepath.Join(c.dir, fmt.Sprint(id)),
	}
}

// logf logs an event with the elapsed seconds.
func (c *mixedCluster) logf(format string, args ...any) {
	c.t.Helper()
	c.t.Logf("%3.0f s: %s", time.Since(c.begin).Seconds(), fmt.Sprintf(format, args...))
}

// startAll starts the controller and the brokers.
func (c *mixedCluster) startAll() {
	c.t.Helper()
	t := c.t
	port, err := testport.Port()
	if err != nil {
		t.Fatal(err)
	}
	controller := fmt.Sprintf("127.0.0.1:%d", port)
	for _, id := range []int32{mixedController, 1, 2, mixedKserver} {
		spec := c.spec(id)
		if spec.Port, err = testport.Port(); err != nil {
			t.Fatal(err)
		}
		address := fmt.Sprintf("PLAINTEXT://127.0.0.1:%d", spec.Port)
		spec.Settings = map[string]string{
			"process.roles": "broker", "node.id": fmt.Sprint(id), "listeners": address, "advertised.listeners": address,
			"controller.quorum.voters":         fmt.Sprintf("%d@%s", mixedController, controller),
			"controller.listener.names":        "CONTROLLER",
			"offsets.topic.replication.factor": "3",
			"broker.heartbeat.interval.ms":     "500",
		}
		switch id {
		case mixedController:
			spec.Port = port
			spec.Settings["process.roles"], spec.Settings["broker.session.timeout.ms"] = "controller", "5000"
			spec.Settings["listeners"], spec.Settings["advertised.listeners"] = "CONTROLLER://"+controller, "CONTROLLER://"+controller
		case mixedKserver:
			spec.Kind = broker.Kserver
		}
		c.start(id, spec)
	}
	c.admin = kadm.NewClient(newKgoAt(t, c.nodes[1].Addr()))
	eventually(t, "three brokers", func() error {
		brokers, err := c.admin.ListBrokers(c.ctx)
		if err == nil && len(brokers) != 3 {
			err = fmt.Errorf("%d brokers", len(brokers))
		}
		return err
	})
}

// start starts a node that is stopped when the test ends.
func (c *mixedCluster) start(id int32, spec broker.Spec) {
	c.t.Helper()
	b, err := broker.Start(c.ctx, spec)
	if err != nil {
		c.t.Fatalf("node %d: %v", id, err)
	}
	c.nodes[id], c.specs[id] = b, spec
	retryEOF(b)
	c.t.Cleanup(func() {
		if b.Running() {
			if err := b.Kill(); err != nil {
				c.t.Error(err)
			}
		}
	})
}

// create makes a topic of groupPartitions partitions with the same replicas.
func (c *mixedCluster) create(topic string, replicas []int32) {
	c.t.Helper()
	req := at(kmsg.NewPtrCreateTopicsRequest(), 7)
	rt := kmsg.NewCreateTopicsRequestTopic()
	rt.Topic, rt.NumPartitions, rt.ReplicationFactor = topic, -1, -1
	for p := range int32(groupPartitions) {
		rt.ReplicaAssignment = append(rt.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: replicas})
	}
	req.TimeoutMillis, req.Topics = 30_000, append(req.Topics, rt)
	resp, err := req.RequestWith(c.ctx, newKgoAt(c.t, c.nodes[1].Addr()))
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		c.t.Fatalf("create %s: %v", topic, err)
	}
}

// awaitRecords waits until more records are acknowledged.
func (c *mixedCluster) awaitRecords(w *writer, more int) {
	c.t.Helper()
	before := w.acked()
	eventually(c.t, "acknowledged records", func() error {
		if n := w.acked() - before; n < more {
			return fmt.Errorf("%d records of %d", n, more)
		}
		return nil
	})
}

// reassign moves replicas with Kafka's reassignment tool: partition p gets replicas[p%3].
func (c *mixedCluster) reassign(topic string, replicas [][]int32) {
	c.t.Helper()
	type partition struct {
		Topic     string  `json:"topic"`
		Partition int     `json:"partition"`
		Replicas  []int32 `json:"replicas"`
	}
	plan := struct {
		Version    int         `json:"version"`
		Partitions []partition `json:"partitions"`
	}{Version: 1}
	for p := range groupPartitions {
		plan.Partitions = append(plan.Partitions, partition{topic, p, replicas[p%3]})
	}
	text, err := json.Marshal(plan)
	if err != nil {
		c.t.Fatal(err)
	}
	file, seed := writeFile(c.t, "plan.json", string(text)), c.nodes[1].Addr()
	runTool(c.t, "", classReassign, "--bootstrap-server", seed, "--execute", "--reassignment-json-file", file)
	expressions := make([]string, groupPartitions)
	for p := range expressions {
		expressions[p] = fmt.Sprintf("^Reassignment of partition %s-%d is completed", topic, p)
	}
	eventuallyLines(c.t, "reassignment", func() string {
		return runTool(c.t, "", classReassign, "--bootstrap-server", seed, "--verify", "--reassignment-json-file", file)
	}, expressions...)
}

// awaitPartitions waits until ok is true for all partitions of a topic.
func (c *mixedCluster) awaitPartitions(topic, what string, ok func(kadm.PartitionDetail) bool) {
	c.t.Helper()
	eventually(c.t, what, func() error {
		topics, err := c.admin.ListTopics(c.ctx, topic)
		if err != nil {
			return err
		}
		if n := len(topics[topic].Partitions); n == 0 {
			return fmt.Errorf("%d partitions, %v", n, topics[topic].Err)
		}
		for _, p := range topics[topic].Partitions.Sorted() {
			if !ok(p) {
				return fmt.Errorf("partition %d: leader %d, ISR %v, %v", p.Partition, p.Leader, p.ISR, p.Err)
			}
		}
		return nil
	})
}

// elect waits until all replicas are in sync, then elects the preferred leaders.
func (c *mixedCluster) elect(topic string, replicas [][]int32) {
	c.t.Helper()
	c.awaitPartitions(topic, "all replicas in sync", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 3 })
	if _, err := c.admin.ElectLeaders(c.ctx, kadm.ElectPreferredReplica, nil); err != nil {
		c.t.Fatal(err)
	}
	c.awaitPartitions(topic, "preferred leaders", func(p kadm.PartitionDetail) bool { return p.Leader == replicas[p.Partition%3][0] })
}

// kill kills a broker under load, and checks that other brokers take over.
func (c *mixedCluster) kill(id int32, topic string, w *writer) {
	c.t.Helper()
	c.logf("killing broker %d after %d records", id, w.acked())
	if err := c.nodes[id].Kill(); err != nil {
		c.t.Fatal(err)
	}
	c.awaitPartitions(topic, fmt.Sprintf("partitions without broker %d", id), func(p kadm.PartitionDetail) bool {
		return p.Leader != id && p.Leader >= 0 && !slices.Contains(p.ISR, id)
	})
	c.awaitRecords(w, 300)
}

// commit commits offsets for several groups, with coordinators on all brokers, and returns the offsets.
func (c *mixedCluster) commit(topic string) map[string]int64 {
	c.t.Helper()
	groups := map[string]int64{}
	for i := range 8 {
		group := fmt.Sprintf("%s-%d", topic, i)
		groups[group] = int64(100 + i)
		var offsets kadm.Offsets = kadm.Offsets{}
		offsets.AddOffset(topic, 0, groups[group], -1)
		eventually(c.t, "commit", func() error {
			responses, err := c.admin.CommitOffsets(c.ctx, group, offsets)
			if err == nil {
				err = responses.Error()
			}
			return err
		})
	}
	return groups
}

// wantCommitted compares the committed offsets of groups.
func (c *mixedCluster) wantCommitted(groups map[string]int64, topic string) {
	c.t.Helper()
	for group, want := range groups {
		var got kadm.OffsetResponses
		eventually(c.t, "committed offset", func() (err error) {
			got, err = c.admin.FetchOffsets(c.ctx, group)
			return err
		})
		if o, ok := got.Lookup(topic, 0); !ok || o.Err != nil || o.At != want {
			c.t.Errorf("group %s is at %+v, want %d", group, o, want)
		}
	}
}

// wantReplicas reads a partition from each of its replicas.
func (c *mixedCluster) wantReplicas(topic string, partition int32, values []string, replicas []int32) {
	c.t.Helper()
	var first [sha256.Size]byte
	for i, id := range replicas {
		sum := sha256.New()
		records := c.readReplica(id, topic, partition, len(values), func(b []byte) { sum.Write(b) })
		for offset, r := range records {
			if r.Offset != int64(offset) || offset < len(values) && string(r.Value) != values[offset] {
				c.t.Fatalf("partition %d on broker %d: offset %d holds %q, want %q", partition, id, r.Offset, r.Value, values[offset])
			}
		}
		if len(records) != len(values) {
			c.t.Errorf("partition %d on broker %d: %d records, %d were acknowledged", partition, id, len(records), len(values))
		}
		if got := [sha256.Size]byte(sum.Sum(nil)); i == 0 {
			first = got
		} else if got != first {
			c.t.Errorf("partition %d: brokers %d and %d hold different bytes", partition, replicas[0], id)
		}
	}
}

// readReplica reads one broker's replica of a partition, leader or follower, until the replica holds
// exactly the acknowledged number of records.
func (c *mixedCluster) readReplica(id int32, topic string, partition int32, count int, each func(batches []byte)) (records []*kgo.Record) {
	c.t.Helper()
	conn := newConnAt(c.t, c.nodes[id].Addr())
	next := int64(0)
	eventually(c.t, fmt.Sprintf("all of partition %d from broker %d", partition, id), func() error {
		for {
			resp := ask[*kmsg.FetchResponse](c.t, conn, fetchRequest(12, topic, map[int32]int64{partition: next}))
			p, err := fetched(resp, partition)
			if err == nil {
				err = kerr.ErrorForCode(p.ErrorCode)
			}
			if err != nil {
				return err
			}
			headers, partial := wire.SplitBatches(p.RecordBatches)
			if len(headers) == 0 {
				break
			}
			p.RecordBatches = p.RecordBatches[:len(p.RecordBatches)-partial]
			each(p.RecordBatches)
			read, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Topic: topic, Partition: partition, Offset: next}, &p, kgo.DefaultDecompressor(), nil)
			if read.Err != nil {
				return read.Err
			}
			records = append(records, read.Records...)
			next = headers[len(headers)-1].NextOffset()
		}
		if len(records) < count {
			return fmt.Errorf("%d records of %d", len(records), count)
		}
		return nil
	})
	return records
}

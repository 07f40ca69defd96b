package sim

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/testkit/sweep"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

const (
	fewPartitions, manyPartitions = 100, 1000
	// maxGrowth is the limit for ten times the partitions. Linear work grows 10 times and quadratic work
	// 100 times. The margin allows for longer numbers, and for work that falls into two rounds instead of one.
	maxGrowth = 25
	// costPeriod is the interval of checkpoints, retention and compaction, and the delay of file removal.
	costPeriod = 20 * time.Second
	costPrefix = "cost-"
)

// allowance is the count that is always accepted at manyPartitions, because a run with few partitions may
// not need a file at all. In bytes, it is about three copies of a checkpoint file on each node.
var allowance = map[string]int{
	bytesWritten: 100 * manyPartitions, bytesRead: 100 * manyPartitions, syncs: 100, entriesListed: manyPartitions,
}

// TestCostsAreLinear: the disk work of an operation on all partitions, with the delayed work that follows
// it, grows at most linearly with the number of partitions. -v prints the counts.
func TestCostsAreLinear(t *testing.T) {
	t.Parallel()
	for _, layout := range []string{"one topic", "many topics"}[:variants(2)] {
		t.Run(layout, func(t *testing.T) {
			t.Parallel()
			measure := func(partitions int, seed uint64) []cost {
				return measureCosts(t, partitions, layout == "one topic", seed)
			}
			// How often followers fetch the same records after a restart depends on the seed, so one small run is no baseline.
			few, again, many := measure(fewPartitions, 0), measure(fewPartitions, 1), measure(manyPartitions, 0)
			for i, op := range costOperations[:len(many)] {
				t.Run(op.name, func(t *testing.T) { compareCosts(t, few[i], again[i], many[i]) })
			}
		})
	}
}

func compareCosts(t *testing.T, few, again, many cost) {
	for _, m := range slices.SortedFunc(maps.Keys(many), func(a, b measure) int { return cmp.Compare(a.String(), b.String()) }) {
		first, _ := few.of(m)
		second, _ := again.of(m)
		small := max(first, second)
		large, stack := many.of(m)
		counts := fmt.Sprintf("%s: %d at %d partitions, %d at %d", m, small, fewPartitions, large, manyPartitions)
		if large > max(maxGrowth*small, allowance[m.unit]) {
			t.Errorf("%s, most of them by%s", counts, stack)
		} else if large > allowance[m.unit] {
			t.Log(counts)
		}
	}
}

// costOperations run in this order on one cluster. Each fails unless it has its effect.
var costOperations = []struct {
	name string
	run  func(*costRun)
}{
	{"CreateTopics", (*costRun).createTopics},
	{"first Produce", (*costRun).produceAll},
	{"OffsetCommit", (*costRun).commitOffsets},
	{"OffsetDelete", (*costRun).deleteOffsets},
	{"DeleteRecords", func(c *costRun) { c.deleteRecords(); c.expectEmpty() }},
	{"flush.messages off", func(c *costRun) { c.alter("flush.messages", math.MaxInt64); c.produceAll() }},
	{"power loss without flush", func(c *costRun) { c.produceAll(); c.restart(losePower) }},
	{"flush.messages on", func(c *costRun) { c.produceAll(); c.alter("flush.messages", 1); c.produceAll() }},
	{"ElectLeaders", (*costRun).electPreferred},
	{"compaction", (*costRun).compact},
	{"follower truncation", (*costRun).diverge},
	{"controlled restart", func(c *costRun) { c.produceAll(); c.restart(func(m *machine) { m.leave() }) }},
	{"kill", func(c *costRun) { c.produceAll(); c.restart(func(m *machine) { m.die(false) }) }},
	{"AlterReplicaLogDirs", (*costRun).moveToSecondDir},
	{"AlterPartitionReassignments", (*costRun).reassignAll},
	{"reassignment to a former replica", func(c *costRun) { c.reassignAll(); c.expect("no move", c.degraded); c.reassignAll() }},
	{"cleanup.policy delete", func(c *costRun) { c.alter("cleanup.policy", "delete") }},
	{"DeleteRecords while a broker is down", func(c *costRun) {
		c.restart(func(m *machine) { m.die(false); c.awaitFenced(m); c.produceAll(); c.deleteRecords() })
		c.expectEmpty()
	}},
	{"retention", (*costRun).expire},
	{"DeleteTopics and CreateTopics at once", func(c *costRun) { c.deleteTopics(); c.createTopics(); c.produceAll() }},
	{"DeleteTopics and CreateTopics while a broker is down", func(c *costRun) {
		c.restart(func(m *machine) { m.die(false); c.awaitFenced(m); c.deleteTopics(); c.createTopics() })
		c.produceAll()
	}},
	{"CreatePartitions", func(c *costRun) { c.createPartitions(); c.produceAll() }},
	{"DeleteTopics", func(c *costRun) { c.commitOffsets(); c.deleteTopics() }},
}

// costRun is a controller and three brokers, with topics of two replicas.
type costRun struct {
	*world
	topics []string
	each   int // partitions of each topic
}

// measureCosts returns the cost of each of costOperations.
func measureCosts(t *testing.T, partitions int, oneTopic bool, seed uint64) (costs []cost) {
	t.Helper()
	r := simulate(Config{Seed: seed}, func(w *world) {
		c, m := &costRun{world: w, each: 1}, &meter{cost{}}
		if oneTopic {
			c.each = partitions
		}
		for i := range partitions / c.each {
			c.topics = append(c.topics, fmt.Sprintf("%s%04d", costPrefix, i))
		}
		w.checks.off, w.wrapDisk = true, func(disk vfs.FS) vfs.FS { return meteredFS{disk, m} }
		w.overrides.set(costPeriod.Milliseconds(), "log.flush.offset.checkpoint.interval.ms", "log.retention.check.interval.ms",
			"log.cleaner.backoff.ms", "log.segment.delete.delay.ms")
		w.noTail = true // it would save only the small run its reads
		w.overrides.set(false, "auto.leader.rebalance.enable")
		w.overrides.set(2<<20, "log.cleaner.dedupe.buffer.size")
		w.overrides.set(64<<10, "log.cleaner.io.buffer.size")
		s := plainShape(4)
		s.Roles, s.Replicas, s.MinISR, s.TwoDirs, s.JournalBytes = layout(1, 0, 3), 2, 1, true, 1<<20
		w.begin(s)
		for _, op := range sweep.Pick(costOperations[:3], costOperations) {
			m.cost = cost{}
			op.run(c)
			w.expect(op.name+": the cluster does not recover", w.degraded)
			w.run(2*costPeriod+time.Second, nil) // file removal, and the checkpoint after it
			costs = append(costs, m.cost)
		}
	})
	if r.Err != nil {
		t.Fatalf("%d partitions, %s: %v", partitions, costOperations[len(costs)].name, r.Err)
	}
	return costs
}

// losePower is a power loss of the same kind in every run. The work of recovery depends on how much survives, so runs that each
// drew their own kind could not be compared.
func losePower(m *machine) {
	const anySectorsSurvive = 3 // a seed of vfs.Mem.Crash
	left := m.disk.Crash(anySectorsSurvive)
	m.die(true)
	m.disk = left
}

// victim is the broker that fails.
func (c *costRun) victim() *machine { return c.machine(2) }

func (c *costRun) runningBrokers() []*machine {
	return slices.DeleteFunc(c.withRole(brokerRole), func(m *machine) bool { return !m.up() })
}

var errorCode = regexp.MustCompile(`ErrorCode:-?[1-9][0-9]*`)

// request sends a request, and fails unless all error codes of the response are 0 or tolerated.
func (c *costRun) request(node int32, req kmsg.Request, tolerated ...protocol.ErrorCode) {
	resp := c.call(node, clientPort, req)
	if resp == nil {
		c.failf("node %d does not answer %s", node, protocol.APIName(req.Key()))
	}
	for _, found := range errorCode.FindAllString(fmt.Sprintf("%+v", resp), -1) {
		if !slices.ContainsFunc(tolerated, func(code protocol.ErrorCode) bool { return found == fmt.Sprintf("ErrorCode:%d", code) }) {
			c.failf("node %d answers %s with %s", node, protocol.APIName(req.Key()), found)
		}
	}
}

// change sends a request that changes the metadata, and waits until the brokers have applied it.
func (c *costRun) change(req kmsg.Request, tolerated ...protocol.ErrorCode) {
	c.request(3, req, tolerated...)
	c.run(time.Second, nil)
}

// selected returns the indexes of the partitions that satisfy keep, for each topic that has any.
func (c *costRun) selected(keep func(*metadata.Partition) bool) iter.Seq2[string, []int32] {
	return func(yield func(string, []int32) bool) {
		for _, name := range c.topics {
			var indexes []int32
			t, _ := c.checks.newest.Topic(name)
			for i, p := range t.Partitions {
				if keep(p) {
					indexes = append(indexes, int32(i))
				}
			}
			if len(indexes) > 0 && !yield(name, indexes) {
				return
			}
		}
	}
}

func anyPartition(*metadata.Partition) bool { return true }

func ledBy(m *machine) func(*metadata.Partition) bool {
	return func(p *metadata.Partition) bool { return p.Leader == m.id }
}

// expectLogs waits until all replicas of the topics satisfy good.
func (c *costRun) expectLogs(failure string, good func(*engine.Log) bool) {
	c.expect(failure, func() string {
		for name, p := range partitionsOf(c.checks.newest) {
			for _, id := range p.Replicas {
				r, err := c.machine(id).Requests().Replicas.Partition(name.topic, name.index)
				if strings.HasPrefix(name.topic, costPrefix) && (err != nil || !good(r.Log())) {
					return fmt.Sprintf("%s on node %d", name, id)
				}
			}
		}
		return ""
	})
}

func (c *costRun) createTopics() {
	var topics []kmsg.CreateTopicsRequestTopic
	for _, name := range c.topics {
		topics = append(topics, newTopic(name, c.each, 2))
	}
	c.change(createTopics(topics...))
}

func (c *costRun) deleteTopics() { c.change(deleteTopics(c.topics...)) }

func (c *costRun) createPartitions() {
	req := &kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: adminTimeoutMs}
	for _, name := range c.topics {
		req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: name, Count: int32(2 * c.each)})
	}
	c.change(req)
}

// alter changes a setting of all topics.
func (c *costRun) alter(key string, value any) {
	req := &kmsg.IncrementalAlterConfigsRequest{Version: 1}
	for _, name := range c.topics {
		req.Resources = append(req.Resources, alterTopic(name, key, fmt.Sprint(value)).(*kmsg.IncrementalAlterConfigsRequest).Resources...)
	}
	c.change(req)
}

// produceTo writes a record to each partition that a broker leads. All records have the same key.
func (c *costRun) produceTo(m *machine, acks int16) {
	req := &kmsg.ProduceRequest{Version: 12, Acks: acks, TimeoutMillis: adminTimeoutMs}
	batch := c.batch(recordbatch.BuilderConfig{}, []byte("key"), []byte("value"))
	for name, indexes := range c.selected(ledBy(m)) {
		t := kmsg.ProduceRequestTopic{Topic: name}
		for _, i := range indexes {
			t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: i, Records: batch})
		}
		req.Topics = append(req.Topics, t)
	}
	c.request(m.id, req)
}

func (c *costRun) produceAll() {
	for _, m := range c.runningBrokers() {
		c.produceTo(m, -1)
	}
}

func (c *costRun) deleteRecords() {
	for _, m := range c.runningBrokers() {
		req := &kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: adminTimeoutMs}
		for name, indexes := range c.selected(ledBy(m)) {
			t := kmsg.DeleteRecordsRequestTopic{Topic: name}
			for _, i := range indexes {
				t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: i, Offset: -1})
			}
			req.Topics = append(req.Topics, t)
		}
		c.request(m.id, req)
	}
}

func (c *costRun) expectEmpty() {
	c.expectLogs("records are not deleted", func(l *engine.Log) bool { return l.LogStartOffset() == l.LogEndOffset() })
}

const costGroup = "group"

// groupCoordinator returns the coordinator of costGroup, once it has loaded the group.
func (c *costRun) groupCoordinator() (node int32) {
	c.expect("the group has no coordinator", func() string {
		r := c.call(3, clientPort, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: costGroup}).(*kmsg.FindCoordinatorResponse)
		if node = r.NodeID; r.ErrorCode != 0 {
			return protocol.ErrorCode(r.ErrorCode).String()
		}
		return ""
	})
	c.run(time.Second, nil)
	return node
}

func (c *costRun) commitOffsets() {
	req := &kmsg.OffsetCommitRequest{Version: 8, Group: costGroup, Generation: -1}
	for name, indexes := range c.selected(anyPartition) {
		t := kmsg.OffsetCommitRequestTopic{Topic: name}
		for _, i := range indexes {
			t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: i, Offset: 1, LeaderEpoch: -1})
		}
		req.Topics = append(req.Topics, t)
	}
	c.request(c.groupCoordinator(), req)
}

func (c *costRun) deleteOffsets() {
	req := &kmsg.OffsetDeleteRequest{Group: costGroup}
	for name, indexes := range c.selected(anyPartition) {
		t := kmsg.OffsetDeleteRequestTopic{Topic: name}
		for _, i := range indexes {
			t.Partitions = append(t.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: i})
		}
		req.Topics = append(req.Topics, t)
	}
	c.request(c.groupCoordinator(), req)
}

func (c *costRun) electPreferred() {
	req := &kmsg.ElectLeadersRequest{Version: 2, ElectionType: preferredElection, TimeoutMillis: adminTimeoutMs}
	for name, indexes := range c.selected(func(p *metadata.Partition) bool { return p.Leader != p.Replicas[0] }) {
		req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: name, Partitions: indexes})
	}
	if len(req.Topics) == 0 {
		c.failf("all partitions have their preferred leader already")
	}
	c.change(req)
}

// compact makes the topics compacted, and rolls their segments, so that the cleaner has work in each log.
func (c *costRun) compact() {
	c.alter("cleanup.policy", "compact")
	c.alter("segment.ms", 500)
	c.produceAll()
	one := int64(len(c.batch(recordbatch.BuilderConfig{}, []byte("key"), []byte("value"))))
	c.expectLogs("a log is not compacted", func(l *engine.Log) bool { return l.Size() <= 3*one })
	c.alter("segment.ms", time.Hour.Milliseconds())
}

// diverge cuts a broker off, and gives it records that its followers never get. It truncates them when it returns.
func (c *costRun) diverge() {
	m := c.victim()
	c.produceTo(m, 1)
	c.run(2*time.Second, nil) // until its lease covers acks=1
	for _, other := range c.machines {
		if other != m {
			c.net.Cut(m.id, other.id)
			c.net.Cut(other.id, m.id)
		}
	}
	c.produceTo(m, 1)
	c.run(costPeriod+time.Second, nil) // a checkpoint, which the truncation must lower
	c.awaitFenced(m)
	c.heal()
	c.expect("the broker does not return", c.degraded)
	c.expectLogs("a log is not truncated", func(l *engine.Log) bool { return l.LogEndOffset() == l.HighWatermark() })
}

func (c *costRun) awaitFenced(m *machine) {
	if !c.await(recoveryTime, func() bool { b, _ := c.checks.newest.Broker(m.id); return b.Fenced }) {
		c.failf("broker %d is not fenced", m.id)
	}
	c.run(time.Second, nil) // until the other brokers know
}

// restart stops a broker in the given way, and waits until it is in sync again.
func (c *costRun) restart(stop func(*machine)) {
	m := c.victim()
	m.retired = true // it stays down
	stop(m)
	c.awaitFenced(m)
	c.run(recoveryTime, func() bool { return !m.up() })
	m.retired = false
	m.start()
	c.expect("the broker does not return", c.degraded)
}

func (c *costRun) moveToSecondDir() {
	m, dir := c.victim(), kmsg.AlterReplicaLogDirsRequestDir{Dir: secondDir}
	for name, indexes := range c.selected(func(p *metadata.Partition) bool { return slices.Contains(p.Replicas, m.id) }) {
		dir.Topics = append(dir.Topics, kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: name, Partitions: indexes})
	}
	c.request(m.id, &kmsg.AlterReplicaLogDirsRequest{Version: 2, Dirs: []kmsg.AlterReplicaLogDirsRequestDir{dir}})
	c.expect("the moves do not end", c.misplacedReplicas)
}

// reassignAll replaces one replica of each partition.
func (c *costRun) reassignAll() {
	req := newReassignment()
	for name, p := range partitionsOf(c.checks.newest) {
		spare := slices.DeleteFunc(c.placements(), func(id int32) bool { return slices.Contains(p.Replicas, id) })
		reassign(req, name, []int32{p.Replicas[1], spare[0]})
	}
	c.change(req)
}

func (c *costRun) expire() {
	c.produceAll()
	c.alter("retention.ms", 1)
	c.expectEmpty()
}

package state

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/coordinatortest"
	"kserver/internal/testkit"
	"kserver/protocol"
)

var topic = [16]byte{1}

// bench is a coordinator with one partition in memory.
type bench struct {
	t       *testing.T
	storage *coordinatortest.Storage
	time    *coordinatortest.Time
	c       *Coordinator
	pruned  int64
	epoch   int32
}

func newBench(t *testing.T) *bench {
	b := &bench{t: t, storage: coordinatortest.NewStorage(), time: coordinatortest.NewTime()}
	b.restart()
	return b
}

// restart starts a new coordinator from the log of the previous one.
func (b *bench) restart() {
	b.t.Helper()
	if b.c != nil {
		b.c.Close()
	}
	var err error
	b.c, err = New(Config{
		UpdatesPerSnapshot: 5, TopicPartitions: 1, Storage: b.storage, Timer: b.time, Clock: b.time,
		Prune:  func(_ int32, before int64) { b.pruned = before },
		Exists: func(t [16]byte, partition int32) bool { return t == topic && partition < 3 },
	})
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(b.c.Close)
	b.epoch++
	b.c.Load(0, b.epoch)
	testkit.Quick.WaitFor(b.t, "the load", func() bool { return b.c.RuntimeMetrics().Loads.Load() != 0 })
}

func (b *bench) initialize(partition, stateEpoch int32, start int64) protocol.ErrorCode {
	req := &kmsg.InitializeShareGroupStateRequest{GroupID: "g", Topics: []kmsg.InitializeShareGroupStateRequestTopic{{
		TopicID: topic, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{Partition: partition, StateEpoch: stateEpoch, StartOffset: start}},
	}}}
	var code int16 = -2
	b.c.Initialize(req, func(resp *kmsg.InitializeShareGroupStateResponse) { code = resp.Topics[0].Partitions[0].ErrorCode })
	return protocol.ErrorCode(code)
}

func (b *bench) write(partition, stateEpoch, leaderEpoch int32, start int64, done int32, batches ...Batch) protocol.ErrorCode {
	p := kmsg.WriteShareGroupStateRequestTopicPartition{
		Partition: partition, StateEpoch: stateEpoch, LeaderEpoch: leaderEpoch, StartOffset: start, DeliveryCompleteCount: done,
	}
	for _, one := range batches {
		p.StateBatches = append(p.StateBatches, kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{
			FirstOffset: one.First, LastOffset: one.Last, DeliveryState: int8(one.State), DeliveryCount: one.Deliveries,
		})
	}
	req := &kmsg.WriteShareGroupStateRequest{GroupID: "g", Topics: []kmsg.WriteShareGroupStateRequestTopic{{
		TopicID: topic, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{p},
	}}}
	var code int16 = -2
	b.c.Write(req, func(resp *kmsg.WriteShareGroupStateResponse) { code = resp.Topics[0].Partitions[0].ErrorCode })
	return protocol.ErrorCode(code)
}

func (b *bench) read(partition, leaderEpoch int32) (out kmsg.ReadShareGroupStateResponseTopicPartition) {
	req := &kmsg.ReadShareGroupStateRequest{GroupID: "g", Topics: []kmsg.ReadShareGroupStateRequestTopic{{
		TopicID: topic, Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{Partition: partition, LeaderEpoch: leaderEpoch}},
	}}}
	out.ErrorCode = -2
	b.c.Read(req, func(resp *kmsg.ReadShareGroupStateResponse) { out = resp.Topics[0].Partitions[0] })
	out.ErrorMessage = nil
	return out
}

func (b *bench) expect(what string, got, want protocol.ErrorCode) {
	b.t.Helper()
	if got != want {
		b.t.Errorf("%s: %v, not %v", what, got, want)
	}
}

// states returns the coordinator's states, without the parts that a restart may change.
func (b *bench) states() map[Key]snapshot {
	out := make(map[Key]snapshot)
	b.c.runtime.Do(0, func(_ *coordinator.Event, s coordinator.State) {
		for k, one := range s.(*shard).states {
			if out[k] = one.snapshot; len(one.batches) == 0 {
				one.batches = nil
				out[k] = one.snapshot
			}
		}
	}, func(code protocol.ErrorCode) { b.t.Fatal(code) })
	return out
}

// A request that timed out may arrive after its retry. If it initialized the state again, the
// partition's next leader would start at the end of the log, and skip undelivered records.
func TestLateInitializeKeepsTheState(t *testing.T) {
	b := newBench(t)
	b.expect("initialize", b.initialize(0, 2, -1), protocol.None)
	b.expect("write", b.write(0, 2, 7, 10, 0), protocol.None)
	b.expect("initialize late", b.initialize(0, 2, -1), protocol.None)
	if got := b.read(0, 8); got.StartOffset != 10 {
		t.Errorf("the state starts at %d, want 10", got.StartOffset)
	}
}

func TestOperations(t *testing.T) {
	b := newBench(t)
	b.expect("write to nothing", b.write(0, 0, 1, 5, 0), protocol.InvalidRequest)
	b.expect("read nothing", protocol.ErrorCode(b.read(0, 1).ErrorCode), protocol.InvalidRequest)
	b.expect("no such partition", b.initialize(3, 1, -1), protocol.UnknownTopicOrPartition)
	b.expect("partition -1", b.initialize(-1, 1, -1), protocol.InvalidRequest)
	b.expect("initialize", b.initialize(0, 2, -1), protocol.None)
	b.expect("initialize an older state", b.initialize(0, 1, -1), protocol.FencedStateEpoch)
	if got := b.read(0, 7); got.ErrorCode != 0 || got.StartOffset != -1 || got.StateEpoch != 2 {
		t.Errorf("read %+v", got)
	}
	b.expect("write of the leader before", b.write(0, 2, 6, 0, 0), protocol.FencedLeaderEpoch)
	b.expect("write of an older state", b.write(0, 1, 7, 0, 0), protocol.FencedStateEpoch)
	b.expect("initialize without an epoch", b.initialize(0, -1, -1), protocol.InvalidRequest)
	b.expect("read without an epoch", protocol.ErrorCode(b.read(0, -1).ErrorCode), protocol.InvalidRequest)
	b.expect("write without a leader epoch", b.write(0, 2, -1, 0, 0), protocol.InvalidRequest)
	b.expect("write without a state epoch", b.write(0, -1, 7, 0, 0), protocol.InvalidRequest)
	b.expect("write", b.write(0, 2, 7, 10, 5, Batch{15, 19, Acknowledged, 1}), protocol.None)
	b.expect("a delayed write", b.write(0, 2, 7, 3, 9), protocol.None)
	b.expect("a delayed write with the same start", b.write(0, 2, 7, 10, 2), protocol.None)
	want := []kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch{{FirstOffset: 15, LastOffset: 19, DeliveryState: 2, DeliveryCount: 1}}
	for _, when := range []string{"after the write", "after a restart"} {
		if got := b.read(0, 7); got.StartOffset != 10 || !reflect.DeepEqual(got.StateBatches, want) {
			t.Errorf("%s: %+v", when, got)
		}
		b.restart()
	}
	b.expect("the leader before, after a restart", b.write(0, 2, 6, 0, 0), protocol.FencedLeaderEpoch)
	var summary kmsg.ReadShareGroupStateSummaryResponseTopicPartition
	b.c.ReadSummary(&kmsg.ReadShareGroupStateSummaryRequest{GroupID: "g", Topics: []kmsg.ReadShareGroupStateSummaryRequestTopic{{
		TopicID: topic, Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{}},
	}}}, func(resp *kmsg.ReadShareGroupStateSummaryResponse) { summary = resp.Topics[0].Partitions[0] })
	if summary.StartOffset != 10 || summary.DeliveryCompleteCount != 5 || summary.LeaderEpoch != 7 {
		t.Errorf("summary %+v", summary)
	}
	deleted := int16(-2)
	b.c.Delete(&kmsg.DeleteShareGroupStateRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupStateRequestTopic{{
		TopicID: topic, Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{}},
	}}}, func(resp *kmsg.DeleteShareGroupStateResponse) { deleted = resp.Topics[0].Partitions[0].ErrorCode })
	if b.restart(); deleted != 0 || len(b.states()) != 0 {
		t.Errorf("deleted with %d, and there is %v", deleted, b.states())
	}
}

// TestLostWrite checks that a lost write returns an error and changes nothing.
func TestLostWrite(t *testing.T) {
	b := newBench(t)
	b.initialize(0, 0, 0)
	b.storage.Refuse(protocol.Errorf(protocol.NotEnoughReplicas, "too few"))
	b.expect("write", b.write(0, 0, 0, 5, 0), protocol.CoordinatorNotAvailable)
	b.storage.Refuse(nil)
	if got := b.read(0, 0); got.StartOffset != 0 {
		t.Errorf("start is %d", got.StartOffset)
	}
}

// TestRestart writes at random, and compares the state with that of a new coordinator, which loads
// only the records that were not pruned.
func TestRestart(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 1))
		b := newBench(t)
		start := [3]int64{}
		for range 200 {
			p := int32(r.IntN(3))
			switch r.IntN(12) {
			case 0:
				b.initialize(p, 0, start[p])
			case 1:
				b.time.Advance(DefaultPruneInterval)
			default:
				start[p] += int64(r.IntN(5))
				first := start[p] + int64(r.IntN(20))
				b.write(p, 0, int32(r.IntN(2)), start[p], 0, Batch{first, first + int64(r.IntN(9)), Delivery(2 * r.IntN(3)), int16(r.IntN(4))})
			}
		}
		before := b.states()
		b.restart()
		if after := b.states(); !reflect.DeepEqual(before, after) {
			t.Fatalf("seed %d: %+v, not %+v", seed, after, before)
		}
		rest := newShard(0, &b.c.cfg)
		for _, batch := range b.storage.Batches(0) {
			if batch.BaseOffset() < b.pruned {
				continue
			}
			for rec := range batch.Records(0) {
				if err := rest.Replay(coordinator.ReplayedRecord{Offset: batch.BaseOffset() + int64(rec.OffsetDelta), Key: rec.Key, Value: rec.Value}); err != nil {
					t.Fatal(err)
				}
			}
		}
		for k, want := range before {
			if got := rest.states[k]; got == nil || got.start != want.start || len(got.batches) != len(want.batches) {
				t.Fatalf("seed %d: %+v is %+v without the first %d records, not %+v", seed, k, got, b.pruned, want)
			}
		}
		if b.pruned == 0 {
			t.Fatalf("seed %d: nothing was pruned", seed)
		}
	}
}

// FuzzReplay: no record makes the coordinator panic.
func FuzzReplay(f *testing.F) {
	k := Key{"g", topic, 1}
	for _, kind := range []int16{typeSnapshot, typeUpdate} {
		r := record(kind, &k, &snapshot{done: 3, batches: []Batch{{1, 2, Acknowledged, 1}}})
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		s := shard{states: make(map[Key]*stored)}
		for range 2 {
			_ = s.Replay(coordinator.ReplayedRecord{Key: key, Value: value})
		}
	})
}

func TestLongGroupIDIsRefused(t *testing.T) {
	b := newBench(t)
	long := string(make([]byte, 1<<15))
	req := &kmsg.InitializeShareGroupStateRequest{GroupID: long, Topics: []kmsg.InitializeShareGroupStateRequestTopic{{
		TopicID: topic, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{}},
	}}}
	code := make(chan int16, 1)
	b.c.Initialize(req, func(resp *kmsg.InitializeShareGroupStateResponse) { code <- resp.Topics[0].Partitions[0].ErrorCode })
	b.expect("initialize", protocol.ErrorCode(<-code), protocol.InvalidRequest)
}

// A coordinator misses the deletion of a topic while it loads, or cannot write. The states are deleted later.
func TestStatesOfDeletedTopicsAreSwept(t *testing.T) {
	b := newBench(t)
	b.expect("initialize", b.initialize(0, 1, 0), protocol.None)
	b.c.cfg.Exists = func([16]byte, int32) bool { return false }
	b.time.Advance(DefaultColdSnapshotInterval)
	b.restart()
	b.expect("read", protocol.ErrorCode(b.read(0, 1).ErrorCode), protocol.InvalidRequest)
}

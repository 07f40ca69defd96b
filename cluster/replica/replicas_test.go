package replica_test

import (
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	. "kserver/cluster/replica"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/testkit/sweep"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// TestFollowersCopy: what a leader appends is acknowledged when its followers have it.
func TestFollowersCopy(t *testing.T) {
	s := simulate(t, 1, 3, 4)
	s.run(20 * time.Millisecond)
	for range 50 {
		for p := range s.acked {
			s.produce(p)
		}
		s.run(time.Millisecond)
	}
	s.run(time.Second)
	for p, acked := range s.acked {
		if len(acked) != 50 {
			t.Errorf("partition %d: %d records acknowledged", p, len(acked))
		}
	}
	s.check(true)
	for _, n := range s.nodes {
		if p, _ := n.m.Partition("t", 0); p.HighWatermark() != 50 {
			t.Errorf("broker %d: high watermark %d", n.id, p.HighWatermark())
		}
	}
}

// TestSyncsOverlap: followers copy and sync a record while the leader is still syncing it. The record
// is acknowledged as soon as the last sync completes, not a round trip later.
func TestSyncsOverlap(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	s.idleDisks = []int32{1}
	s.produce(0)
	s.run(20 * time.Millisecond)
	for _, n := range s.nodes[1:] {
		if p, _ := n.m.Partition("t", 0); p.Log().DurableEndOffset() != 1 {
			t.Errorf("broker %d has synced up to %d while the leader did", n.id, p.Log().DurableEndOffset())
		}
	}
	if s.total != 0 {
		t.Error("acknowledged what the leader has not synced")
	}
	for range 5 {
		s.nodes[0].logs.Step()
	}
	if s.total != 1 {
		t.Error("not acknowledged when all have synced it")
	}
	s.idleDisks = []int32{2}
	s.produce(0)
	s.run(20 * time.Millisecond)
	if s.total != 1 {
		t.Error("acknowledged what a follower has not synced")
	}
}

// TestWatchSync: the leader's own sync is reported while the followers lag, also without a lease.
func TestWatchSync(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	s.nodes[0].m.Lease().Set(time.Time{})
	s.idleDisks = []int32{1, 2}
	s.produce(0)
	p, _ := s.nodes[0].m.Partition("t", 0)
	calls := 0
	count := whenReached(func(error) { calls++ })
	p.WatchSync(1, count)
	if s.run(20 * time.Millisecond); calls != 0 {
		t.Error("reported before the sync")
	}
	s.idleDisks = []int32{2}
	s.run(20 * time.Millisecond)
	if p.WatchSync(1, count); calls != 2 || s.total != 0 {
		t.Errorf("%d calls, %d records acknowledged", calls, s.total)
	}
}

// With too few in-sync replicas, nothing is acknowledged and nothing more is appended.
// Earlier appends are committed when the ISR is large enough again.
func TestNothingIsAcknowledgedBelowMinISR(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	s.produce(0)
	s.run(10 * time.Millisecond)
	s.net.Cut(1, 2)
	s.net.Cut(1, 3)
	s.produce(0)
	s.run(time.Second)
	if isr := s.state(0).ISR; s.total != 1 || !slices.Equal(isr, []int32{1}) {
		t.Errorf("%d acknowledged, in sync are %v", s.total, isr)
	}
	p, _ := s.nodes[0].m.Partition("t", 0)
	if _, err := p.Append(s.record(), AnyEpoch, true, engine.AppendOptions{}); KafkaError(err).Code != protocol.NotEnoughReplicas {
		t.Errorf("an append with acks=all: %v", err)
	}
	info, err := p.Append(s.record(), AnyEpoch, false, engine.AppendOptions{})
	if err != nil {
		t.Errorf("an append with acks=1: %v", err)
	}
	s.run(10 * time.Millisecond)
	if already, err := p.WaitAppended(info, false, nil, 0); !already || err != nil {
		t.Errorf("acks=1: %v, %v", already, err)
	}
	info.LastOffset = 0
	if _, err := p.WaitAppended(info, true, nil, 0); KafkaError(err).Code != protocol.NotEnoughReplicasAfterAppend {
		t.Errorf("what was committed before: %v", err)
	}
	if p.HighWatermark() != 1 {
		t.Errorf("the high watermark is %d", p.HighWatermark())
	}
	s.net.Heal()
	s.run(time.Second)
	if isr := s.state(0).ISR; s.total != 2 || len(isr) != 3 || p.HighWatermark() != 3 {
		t.Errorf("%d acknowledged at the end, in sync are %v, the high watermark is %d", s.total, isr, p.HighWatermark())
	}
	s.check(true)
}

// TestLostAnswerAboutISR: the controller has added a replica to the ISR, but its response is lost. The
// leader still waits for that replica, because it may be elected.
func TestLostAnswerAboutISR(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(100 * time.Millisecond)
	s.net.Cut(1, 3)
	s.produce(0)
	s.run(time.Second)
	if isr := s.state(0).ISR; len(isr) != 2 {
		t.Fatalf("in sync are %v", isr)
	}
	s.deaf, s.mute = []int32{1}, true
	s.net.Heal()
	s.run(200 * time.Millisecond)
	s.mute = false
	if isr := s.state(0).ISR; len(isr) != 3 {
		t.Fatalf("in sync are %v", isr)
	}
	s.net.Cut(1, 3)
	s.run(time.Second) // the leader retries and is refused, because its state is stale
	s.produce(0)
	s.run(time.Second)
	if s.total != 1 {
		t.Error("a record is acknowledged that a replica in the ISR does not have")
	}
	s.deaf = nil
	s.nodes[0].publish()
	s.run(time.Second)
	if s.total != 2 {
		t.Error("not acknowledged after the replica has left the ISR")
	}
}

// TestUncleanLeaderBehind: the log of an uncleanly elected leader ends before the followers' logs
// start. They truncate fully and copy its records.
func TestUncleanLeaderBehind(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	for range 10 {
		s.produce(0)
		s.run(time.Millisecond)
	}
	s.run(100 * time.Millisecond)
	s.net.Cut(3, 1)
	s.net.Cut(3, 2)
	for range 10 {
		s.produce(0)
		s.run(time.Millisecond)
	}
	s.run(time.Second)
	s.deleteRecords(0)
	s.run(100 * time.Millisecond)
	s.crash(2)
	s.crash(1)
	s.change(&metadata.PartitionChangeRecord{TopicID: testID, Index: 0, ISR: []int32{3}, Leader: new(int32(3))})
	s.net.Heal()
	s.run(100 * time.Millisecond)
	s.restart(1)
	s.restart(2)
	s.run(time.Second)
	s.produce(0)
	s.run(time.Second)
	if isr := s.state(0).ISR; len(isr) != 3 {
		t.Errorf("in sync are %v", isr)
	}
	leader, _ := s.nodes[2].m.Partition("t", 0)
	want := s.values(leader, leader.Log().LogEndOffset())
	for _, n := range s.nodes {
		p, err := n.m.Partition("t", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.values(p, p.Log().LogEndOffset()); !maps.Equal(got, want) {
			t.Errorf("broker %d has %v, the leader has %v", n.id, got, want)
		}
	}
}

// TestTransientFailure: a follower that temporarily cannot open files resumes when it can.
func TestTransientFailure(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	s.produce(0)
	s.run(100 * time.Millisecond)
	s.crash(2)
	s.run(100 * time.Millisecond)
	s.produce(0)
	s.startFaults = []vfs.Rule{{Op: vfs.OpOpen, Glob: "/data/t-0/*.log", Err: syscall.EMFILE}}
	s.restart(2)
	s.run(time.Second)
	if isr := s.state(0).ISR; len(isr) != 2 {
		t.Errorf("in sync without an open file are %v", isr)
	}
	s.nodes[1].disk.ClearRules()
	s.run(3 * time.Second)
	if isr := s.state(0).ISR; len(isr) != 3 {
		t.Errorf("in sync at the end are %v", isr)
	}
	s.check(true)
}

// TestReassignment: a replica moves to another broker. The leader forgets the old replica, whether it
// learns of the completion from the controller's response or from the metadata.
func TestReassignment(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.change(&metadata.PartitionChangeRecord{TopicID: testID, Index: 0, Replicas: []int32{1, 2}, ISR: []int32{1, 2}})
	s.run(100 * time.Millisecond)
	s.produce(0)
	s.run(100 * time.Millisecond)
	s.change(&metadata.PartitionChangeRecord{TopicID: testID, Index: 0, Replicas: []int32{1, 3, 2}, Adding: []int32{3}, Removing: []int32{2}})
	s.run(time.Second)
	if state := s.state(0); !slices.Equal(state.Replicas, []int32{1, 3}) || !slices.Equal(state.ISR, []int32{1, 3}) {
		t.Fatalf("%+v", *state)
	}
	s.produce(0)
	s.run(time.Second)
	if s.total != 2 || s.asked != 1 {
		t.Errorf("%d records acknowledged, the controller was asked for %d ISRs", s.total, s.asked)
	}
	if p, _ := s.nodes[0].m.Partition("t", 0); p.HasSuccessorIn(2) || !p.HasSuccessorIn(3) {
		t.Error("the leader does not know the new ISR")
	}
}

// TestMovedAway: a request that waits on a leader whose replica moves away is told to find the new
// leader, not that the partition is unknown.
func TestMovedAway(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	s.idleDisks = []int32{2}
	p, _ := s.nodes[0].m.Partition("t", 0)
	info, err := p.Append(s.record(), AnyEpoch, true, engine.AppendOptions{})
	if err != nil {
		t.Fatal(err)
	}
	var answer error
	if already, err := p.WaitAppended(info, true, whenReached(func(err error) { answer = err }), 0); already || err != nil {
		t.Fatal(already, err)
	}
	s.change(&metadata.PartitionChangeRecord{TopicID: testID, Index: 0, Replicas: []int32{2, 3}, ISR: []int32{2, 3}, Leader: new(int32(2))})
	s.run(100 * time.Millisecond)
	if answer == nil || KafkaError(answer).Code != protocol.NotLeaderOrFollower {
		t.Errorf("the producer that waits hears %v", answer)
	}
	if _, err := p.Append(s.record(), AnyEpoch, true, engine.AppendOptions{}); KafkaError(err).Code != protocol.NotLeaderOrFollower {
		t.Errorf("the next one hears %v", err)
	}
}

// TestConsumersHearFirst: consumers are notified of a record before its producer is acknowledged. So a
// later fetch finds the record, whatever the acknowledgement waited for.
func TestConsumersHearFirst(t *testing.T) {
	s := simulate(t, 1, 1, 1)
	s.run(time.Second)
	p, _ := s.nodes[0].m.Partition("t", 0)
	for _, allAcks := range []bool{false, true} {
		before, told := p.Signals(ReadUncommitted), false
		info, err := p.Append(s.record(), AnyEpoch, allAcks, engine.AppendOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if already, err := p.WaitAppended(info, allAcks, whenReached(func(err error) {
			if told = true; err != nil || p.Signals(ReadUncommitted) == before {
				t.Errorf("all acks %v: the producer hears %v before consumers do", allAcks, err)
			}
		}), 0); already || err != nil {
			t.Fatal(already, err)
		}
		s.run(time.Second)
		if !told {
			t.Errorf("all acks %v: the producer hears nothing", allAcks)
		}
	}
}

// TestThrottle: a replica that catches up is throttled, by either the leader or the follower. In-sync
// replicas are not throttled.
func TestThrottle(t *testing.T) {
	for _, test := range []struct {
		name     string
		settings Settings
		rates    configs.Replication
	}{
		{"leader", Settings{ThrottledLeaders: configs.Replicas{"*"}}, configs.Replication{LeaderThrottle: 10_000, FollowerThrottle: math.MaxInt64}},
		{"follower", Settings{ThrottledFollowers: configs.Replicas{"0:3"}}, configs.Replication{LeaderThrottle: math.MaxInt64, FollowerThrottle: 10_000}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := simulate(t, 1, 3, 1)
			s.net.Cut(1, 3)
			s.run(time.Second)
			for range 600 { // 50 KB
				s.produce(0)
				s.run(time.Millisecond)
			}
			s.settings.ThrottledLeaders, s.settings.ThrottledFollowers = test.settings.ThrottledLeaders, test.settings.ThrottledFollowers
			for _, n := range s.nodes {
				test.rates.Fetchers = 2 // this also replaces the fetchers
				n.m.Configure(&test.rates)
				n.publish()
			}
			s.net.Heal()
			bytes := func() int64 { p, _ := s.nodes[2].m.Partition("t", 0); return p.Log().Size() }
			s.run(2 * time.Second)
			early, acked := bytes(), s.total
			s.produce(0)
			s.run(10 * time.Millisecond)
			if s.total != acked+1 {
				t.Error("a throttled replica holds up the others")
			}
			s.run(2 * time.Second)
			if late := bytes(); early == 0 || early > 25_000 || late < early+10_000 || late > 45_000 {
				t.Errorf("%d bytes after 2 s and %d after 4 s", early, late)
			}
			s.run(4 * time.Second)
			s.check(true)
			if isr := s.state(0).ISR; len(isr) != 3 {
				t.Errorf("in sync at the end are %v", isr)
			}
		})
	}
}

// TestMoveThrottle: a replica that a reassignment adds is throttled without any topic setting, and
// catches up although producers write faster than the throttle. A replica that was only cut off is not throttled.
func TestMoveThrottle(t *testing.T) {
	for _, adding := range []bool{true, false} {
		s := simulate(t, 1, 3, 1)
		s.net.Cut(1, 3)
		s.run(time.Second)
		write := func(records int) { // at about 80 KB/s
			for range records {
				s.produce(0)
				s.run(time.Millisecond)
			}
		}
		write(600)
		for _, n := range s.nodes {
			n.m.Configure(&configs.Replication{Fetchers: 1, MoveThrottle: 10_000})
		}
		if adding {
			s.change(&metadata.PartitionChangeRecord{TopicID: testID, Adding: []int32{3}})
		}
		s.run(time.Second)
		s.net.Heal()
		write(2000)
		if isr := s.state(0).ISR; (len(isr) == 3) == adding {
			t.Errorf("adding %v: after 2 s the ISR is %v", adding, isr)
		}
		write(10_000)
		if isr := s.state(0).ISR; len(isr) != 3 {
			t.Errorf("adding %v: after 12 s the ISR is %v", adding, isr)
		}
	}
}

// TestCatchingUpHoldsNobodyUp: a lagging partition is copied over separate connections. Producers do
// not wait for those connections, during or after the catch-up.
func TestCatchingUpHoldsNobodyUp(t *testing.T) {
	s := simulate(t, 1, 3, 4) // broker 1 leads partitions 0 and 3
	s.net.Cut(1, 3)
	s.run(time.Second)
	for range 600 { // a dozen segments; a fetch returns one
		s.produce(3)
		s.run(time.Millisecond)
	}
	s.net.Heal()
	for _, class := range []string{"fetch-2", "fetch-3"} {
		s.net.Slow(class, 1, 100*time.Millisecond)
	}
	ackedQuickly := func(partition int) {
		t.Helper()
		for range 10 {
			before := s.total
			s.produce(partition)
			s.run(10 * time.Millisecond)
			if isr := s.state(partition).ISR; s.total == before || len(isr) != 3 {
				t.Fatalf("partition %d: %d acknowledged after 10 ms, in sync are %v", partition, s.total-before, isr)
			}
		}
	}
	s.run(700 * time.Millisecond)
	ackedQuickly(0)
	if isr := s.state(3).ISR; len(isr) != 2 {
		t.Fatalf("the slow connections are not those that catch up: in sync are %v", isr)
	}
	s.run(5 * time.Second)
	ackedQuickly(3)
	s.check(true)
}

// TestThrottleEnds: a throttled replica that has caught up and joins the ISR does not delay producers,
// although its broker is still copying another partition.
func TestThrottleEnds(t *testing.T) {
	for name, throttle := range map[string]configs.Replication{
		"followers": {LeaderThrottle: math.MaxInt64, FollowerThrottle: 10_000, Fetchers: 1},
		"leaders":   {LeaderThrottle: 10_000, FollowerThrottle: math.MaxInt64, Fetchers: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := simulate(t, 1, 3, 2)
			s.settings.ThrottledLeaders, s.settings.ThrottledFollowers = configs.Replicas{"*"}, configs.Replicas{"*"}
			for _, n := range s.nodes {
				n.m.Configure(&throttle)
				n.publish()
			}
			s.net.Cut(1, 3)
			s.net.Cut(2, 3)
			s.run(time.Second)
			for i := range 1000 { // 80 KB of partition 1, 8 KB of partition 0
				s.produce(min(1, i%10))
				s.run(500 * time.Microsecond)
			}
			s.net.Heal()
			for i := range 120 {
				before := s.total
				s.produce(0)
				s.run(100 * time.Millisecond)
				if s.total == before {
					t.Fatalf("record %d is not acknowledged after 100 ms, in sync are %v", i, s.state(0).ISR)
				}
			}
			if isr := s.state(0).ISR; len(isr) != 3 {
				t.Errorf("in sync are only %v", isr)
			}
		})
	}
}

// TestDeleteRecordsEverywhere: DeleteRecords completes when all replicas on live brokers have deleted the records.
func TestDeleteRecordsEverywhere(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	for range 3 {
		s.produce(0)
	}
	s.run(100 * time.Millisecond)
	p, _ := s.nodes[0].m.Partition("t", 0)
	answers := ""
	DeleteBelow := func(offset int64) {
		p.DeleteRecords(offset, time.Second, func(low int64, err *protocol.Error) {
			code := protocol.None
			if err != nil {
				code = err.Code
			}
			answers += fmt.Sprint(low, " ", code, "\n")
		})
	}
	DeleteBelow(1)
	s.run(10 * time.Millisecond)
	for _, n := range s.nodes {
		if q, _ := n.m.Partition("t", 0); q.Log().LogStartOffset() != 1 {
			t.Errorf("broker %d: the log starts at %d", n.id, q.Log().LogStartOffset())
		}
	}
	s.net.Cut(1, 2)
	DeleteBelow(2)
	s.run(900 * time.Millisecond)
	if answers != "1 NONE\n" {
		t.Errorf("answers %q", answers)
	}
	s.run(200 * time.Millisecond)
	DeleteBelow(3)
	s.crash(2)
	s.run(100 * time.Millisecond)
	if answers != "1 NONE\n-1 REQUEST_TIMED_OUT\n3 NONE\n" {
		t.Errorf("answers %q", answers)
	}
}

// TestLogStartInsideABatch: a follower that restarts at its leader's log start copies the batch around that offset.
func TestLogStartInsideABatch(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	s.crash(3)
	s.run(time.Second)
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
	for range 5 {
		b.Append(s.clock.Now().UnixMilli(), nil, nil)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.replicaOn(1).Append(batch, AnyEpoch, false, engine.AppendOptions{}); err != nil {
		t.Fatal(err)
	}
	s.run(time.Second)
	s.replicaOn(1).DeleteRecords(2, time.Second, func(int64, *protocol.Error) {})
	s.restart(3)
	s.run(3 * time.Second)
	log := s.replicaOn(3).Log()
	if start, end, isr := log.LogStartOffset(), log.LogEndOffset(), s.state(0).ISR; start != 2 || end != 5 || len(isr) != 3 {
		t.Errorf("the follower has the offsets %d to %d, and in sync are %v", start, end, isr)
	}
}

// A follower with a full disk leaves the ISR, and rejoins when there is
// free space again.
func TestFollowerLeavesTheISRWhileItsDiskIsFull(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	s.produce(0)
	s.run(100 * time.Millisecond)
	s.nodes[1].disk.AddRule(vfs.Rule{Op: vfs.OpWrite, Glob: "*.log", Err: syscall.ENOSPC})
	s.produce(0)
	s.run(time.Second)
	if isr := s.state(0).ISR; s.total != 2 || !slices.Equal(isr, []int32{1, 3}) {
		t.Errorf("%d acknowledged, in sync are %v", s.total, isr)
	}
	s.nodes[1].disk.ClearRules()
	s.run(3 * time.Second)
	if isr := s.state(0).ISR; len(isr) != 3 {
		t.Errorf("in sync at the end are %v", isr)
	}
	s.check(true)
}

// Whatever happens to the brokers, every in-sync replica has all
// acknowledged records. KSERVER_REPLICA_SEEDS=500 runs 500 seeds.
func TestAcknowledgedRecordsSurviveCrashesAndElections(t *testing.T) {
	t.Parallel()
	for seed := range uint64(simSeeds(20)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { simulate(t, seed, 3, 3).chaos(300) })
	}
}

// TestLeadersMoveUnderLoad: followers truncate the records that the new leader lacks, exactly once.
// Two fetches are then in flight, and the response to the older one arrives after the newer one has
// returned different records.
func TestLeadersMoveUnderLoad(t *testing.T) {
	t.Parallel()
	for seed := range uint64(simSeeds(20)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s := simulate(t, seed, 3, 3)
			s.net.SetDelay(50*time.Microsecond, 10*time.Millisecond)
			s.run(500 * time.Millisecond)
			for move := range 20 {
				leader := int32(move%3 + 1)
				for p := range s.acked {
					s.burst(p)
				}
				for p := range s.acked {
					s.change(&metadata.PartitionChangeRecord{TopicID: testID, Index: int32(p), Leader: &leader})
				}
				for range 10 {
					for p := range s.acked {
						s.burst(p)
					}
				}
			}
			s.run(5 * time.Second)
			s.check(true)
		})
	}
}

// simSeeds returns the number of seeds to run. The sample is a tenth of them.
func simSeeds(usual int) int {
	if n, err := strconv.Atoi(os.Getenv("KSERVER_REPLICA_SEEDS")); err == nil {
		return n
	}
	return sweep.Pick(max(1, usual/10), usual)
}

// burst produces records without waiting for the cluster to settle.
func (s *simulation) burst(partition int) {
	for range 6 {
		s.produce(partition)
		s.run(time.Duration(s.rand.IntN(2)) * 500 * time.Microsecond)
	}
}

func (s *simulation) chaos(steps int) {
	down := int32(0)
	for range steps {
		switch s.rand.IntN(30) {
		case 0:
			if down == 0 {
				down = 1 + s.rand.Int32N(3)
				s.clock.AfterFunc(time.Duration(s.rand.IntN(3000))*time.Microsecond, func() { s.crash(down) })
				for p := range s.acked {
					s.burst(p)
				}
			}
		case 1, 2:
			if down != 0 {
				s.restart(down)
				down = 0
			}
		case 3:
			i := s.rand.IntN(len(s.acked))
			s.burst(i)
			if leader := s.candidate(s.state(i).ISR); leader != metadata.NoLeader {
				s.change(&metadata.PartitionChangeRecord{TopicID: testID, Index: int32(i), Leader: &leader})
			}
		case 4:
			s.net.Cut(1+s.rand.Int32N(3), 1+s.rand.Int32N(3))
		case 5, 6:
			s.net.Heal()
		case 7:
			if s.rand.IntN(3) == 0 && len(s.producers) == 0 {
				s.deleteRecords(s.rand.IntN(len(s.acked)))
			}
		default:
			for range s.rand.IntN(4) {
				s.produce(s.rand.IntN(len(s.acked)))
			}
		}
		s.run(time.Duration(s.rand.IntN(20)) * time.Millisecond)
		s.check(false)
	}
	s.net.Heal()
	if down != 0 {
		s.restart(down)
	}
	s.run(5 * time.Second)
	s.check(true)
	for i := range s.acked {
		if isr := s.state(i).ISR; len(isr) != 3 {
			s.t.Errorf("partition %d: in sync at the end are %v", i, isr)
		}
	}
	if s.total < steps/4 {
		s.t.Errorf("only %d of %d records were acknowledged", s.total, s.sent)
	}
}

// TestIdleReplicasJoin: two replicas that are added to a partition without records join the ISR one after the
// other, without waiting for a write or for the next review of all partitions.
func TestIdleReplicasJoin(t *testing.T) {
	s := simulate(t, 1, 3, 4)
	for i := range int32(4) {
		s.change(&metadata.PartitionChangeRecord{TopicID: testID, Index: i, Leader: new(int32(1)), Replicas: []int32{1}, ISR: []int32{1}})
	}
	s.run(time.Second)
	for i := range int32(4) {
		s.change(&metadata.PartitionChangeRecord{TopicID: testID, Index: i, Replicas: []int32{1, 2, 3}})
	}
	s.run(2 * time.Second)
	for i := range 4 {
		if state := s.state(i); len(state.ISR) != 3 {
			t.Errorf("partition %d: %+v", i, *state)
		}
	}
}

// TestNewBrokerEpoch: a follower that has re-registered without a restart rejoins the ISR, even on an
// idle partition.
func TestNewBrokerEpoch(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	s.nodes[2].epoch = s.image.Version + 1
	s.change(&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 3, Epoch: s.nodes[2].epoch}},
		&metadata.PartitionChangeRecord{TopicID: testID, ISR: []int32{1, 2}})
	s.run(2 * time.Second)
	if state := s.state(0); len(state.ISR) != 3 {
		t.Errorf("%+v", *state)
	}
}

// TestLeadersPauseIsNoLag: followers that could not fetch from a frozen leader stay in the ISR.
func TestLeadersPauseIsNoLag(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	s.produce(0)
	s.clock.Pause(time.Second)
	s.run(time.Second)
	if s.asked > 0 || s.total != 1 {
		t.Errorf("%d changes of the ISR, %d records acknowledged", s.asked, s.total)
	}
}

// TestMoveThrottleIsShared: the rate also holds if one fetch of each partition takes longer than the
// longest pause. A higher rate ends the wait.
func TestMoveThrottleIsShared(t *testing.T) {
	const partitions, rate = 12, 500
	s := simulate(t, 1, 3, partitions)
	s.net.Cut(1, 3)
	s.net.Cut(2, 3)
	s.run(time.Second)
	var moving []int
	for i := range partitions {
		if s.state(i).Leader != 3 {
			moving = append(moving, i)
		}
	}
	for range 600 {
		for _, i := range moving {
			s.produce(i)
		}
		s.run(time.Millisecond)
	}
	setRate := func(rate int64) { s.nodes[2].m.Configure(&configs.Replication{Fetchers: 1, MoveThrottle: rate}) }
	setRate(rate)
	for _, i := range moving {
		s.change(&metadata.PartitionChangeRecord{TopicID: testID, Index: int32(i), Adding: []int32{3}})
	}
	s.run(time.Second)
	s.net.Heal()
	s.run(time.Minute)
	var copied int64
	for _, i := range moving {
		p, _ := s.nodes[2].m.Partition("t", int32(i))
		copied += p.Log().Size()
	}
	if limit := 60*rate + int64(len(moving))*4<<10; copied == 0 || copied > limit { // the first fetch is free
		t.Errorf("%d bytes are copied in a minute, want at most %d", copied, limit)
	}
	setRate(1 << 30)
	s.run(15 * time.Second)
	for _, i := range moving {
		if isr := s.state(i).ISR; len(isr) != 3 {
			t.Errorf("partition %d: at a high rate the ISR is %v", i, isr)
		}
	}
}

// TestMoveHasItsOwnRate: the rate in a move's note limits no other move, and ends with the note.
func TestMoveHasItsOwnRate(t *testing.T) {
	s := simulate(t, 1, 3, 3)
	s.net.Cut(1, 3)
	s.net.Cut(2, 3)
	s.run(time.Second)
	for range 600 {
		s.produce(0)
		s.produce(1)
		s.run(time.Millisecond)
	}
	s.nodes[2].m.Configure(&configs.Replication{Fetchers: 1, MoveThrottle: 1 << 30})
	slow := metadata.PartitionID{TopicID: testID}
	s.change(s.image.SetMoveNote(slow, metadata.MoveNote{Rate: 100})...)
	for i := range int32(2) {
		s.change(&metadata.PartitionChangeRecord{TopicID: testID, Index: i, Adding: []int32{3}})
	}
	s.run(time.Second)
	s.net.Heal()
	s.run(30 * time.Second)
	if limited, other := s.state(0).ISR, s.state(1).ISR; len(limited) != 2 || len(other) != 3 {
		t.Fatalf("the ISRs are %v and %v", limited, other)
	}
	s.change(s.image.SetMoveNote(slow, metadata.MoveNote{})...)
	if s.run(15 * time.Second); len(s.state(0).ISR) != 3 {
		t.Errorf("without the note the ISR is %v", s.state(0).ISR)
	}
}

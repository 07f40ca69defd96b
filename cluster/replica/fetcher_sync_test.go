package replica_test

import (
	"slices"
	"testing"
	"time"

	. "kserver/cluster/replica"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// withSlowSync returns a partition whose follower, broker 2, has found its disk slow and now does not sync.
func withSlowSync(t *testing.T, prepare func(*simulation)) (s *simulation, leader, follower *Partition) {
	s = simulate(t, 1, 3, 1)
	prepare(s)
	s.run(time.Second)
	s.idleDisks = []int32{2}
	s.produce(0)
	s.run(10 * time.Millisecond)
	s.idleDisks = nil
	s.run(10 * time.Millisecond)
	s.idleDisks = []int32{2}
	leader, _ = s.nodes[0].m.Partition("t", 0)
	follower, _ = s.nodes[1].m.Partition("t", 0)
	return s, leader, follower
}

func TestFollowerFetchesWhileItSyncs(t *testing.T) {
	kafkaLeads := func(s *simulation) {
		b, _ := s.image.Broker(1)
		s.change(&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 1, Epoch: b.Epoch}})
	}
	for fetched, prepare := range map[int64]func(*simulation){6: func(*simulation) {}, 2: kafkaLeads} {
		s, leader, follower := withSlowSync(t, prepare)
		for range 5 {
			s.produce(0)
			s.run(5 * time.Millisecond)
		}
		if end := follower.Log().LogEndOffset(); end != fetched || leader.HighWatermark() != 1 || s.total != 1 {
			t.Errorf("fetched %d, want %d; high watermark %d, %d acknowledged", end, fetched, leader.HighWatermark(), s.total)
		}
		s.idleDisks = nil
		if s.run(10 * time.Millisecond); s.total != 6 { // a fetch waits for 500 ms
			t.Errorf("%d acknowledged after the sync", s.total)
		}
	}
}

func TestUnsyncedBytesAreBounded(t *testing.T) {
	const size = 4 << 20 / 8 // of the fetcher's limit
	s, leader, follower := withSlowSync(t, func(s *simulation) {
		s.settings.Log.SegmentBytes = 1 << 30
		for _, n := range s.nodes {
			n.publish()
		}
	})
	for range 12 {
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
		b.Append(s.clock.Now().UnixMilli(), nil, make([]byte, size))
		batch, _ := b.Build()
		if _, err := leader.Append(batch, AnyEpoch, true, engine.AppendOptions{}); err != nil {
			t.Fatal(err)
		}
		s.run(5 * time.Millisecond)
	}
	if n := follower.Log().LogEndOffset() - follower.Log().DurableEndOffset(); n != 8 {
		t.Errorf("%d batches are unsynced", n)
	}
}

// TestFollowerThatIsAlwaysSyncing never has all records synced. It stays in the ISR, and can join it.
func TestFollowerThatIsAlwaysSyncing(t *testing.T) {
	s, _, _ := withSlowSync(t, func(*simulation) {})
	load := func(step string, wantISR bool) {
		for range 100 {
			for range 5 {
				s.produce(0)
				s.run(2 * time.Millisecond)
			}
			s.produce(0)
			s.nodes[1].logs.Step()
		}
		if isr := s.state(0).ISR; slices.Contains(isr, 2) != wantISR {
			t.Fatalf("%s: the ISR is %v", step, isr)
		}
	}
	if load("at first", true); s.asked > 0 {
		t.Errorf("the ISR has changed %d times", s.asked)
	}
	s.net.Cut(1, 2)
	load("cut off", false)
	s.net.Heal()
	load("healed", true)
}

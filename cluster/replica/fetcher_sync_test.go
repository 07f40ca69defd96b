package replica

import (
	"slices"
	"testing"
	"time"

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
	earlierRelease := func(s *simulation) {
		b, _ := s.image.Broker(1)
		s.change(&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 1, Epoch: b.Epoch}})
	}
	for fetched, prepare := range map[int64]func(*simulation){6: func(*simulation) {}, 2: earlierRelease} {
		s, leader, follower := withSlowSync(t, prepare)
		for range 5 {
			s.produce(0)
			s.run(5 * time.Millisecond)
		}
		if end := follower.log.LogEndOffset(); end != fetched || leader.HighWatermark() != 1 || s.total != 1 {
			t.Errorf("fetched %d, want %d; high watermark %d, %d acknowledged", end, fetched, leader.HighWatermark(), s.total)
		}
		s.idleDisks = nil
		if s.run(10 * time.Millisecond); s.total != 6 { // a fetch waits for 500 ms
			t.Errorf("%d acknowledged after the sync", s.total)
		}
	}
}

func TestUnsyncedBytesAreBounded(t *testing.T) {
	const size = maxUnsyncedBytes / 8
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
	if n := follower.log.LogEndOffset() - follower.log.DurableEndOffset(); n != 8 {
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

// TestLateSyncReport: a report is not ordered with the fetches, so it never lowers the offset, and does not
// vouch for a follower outside the ISR, which may have truncated its log since.
func TestLateSyncReport(t *testing.T) {
	r := replication{self: 1, minISR: 1}
	r.lead(&metadata.Partition{Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}}, 100, 0)
	for id, want := range map[int32]int64{2: 80, 3: 50} {
		r.fetched(id, 7, 0, 50, 90, 100, 0)
		f := r.asLeader.find(id)
		f.reported(7, 80)
		f.reported(7, 60)
		f.reported(6, 90)
		if r.fetched(id, 7, 0, 50, 90, 100, 0); f.end != want {
			t.Errorf("follower %d has synced %d, want %d", id, f.end, want)
		}
	}
}

func TestFetchSize(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	m := s.nodes[1].m
	m.cfg.Replication.FetchMaxBytes, m.cfg.Replication.LargeFetchBytes = 1, 4
	p, _ := m.Partition("t", 0)
	f := newFetcher(m, 1, 0)
	part := f.takeOver(p, 0)
	asked := func() int32 { return f.newRequest([]*fetcherPartition{part}).Topics[0].Partitions[0].PartitionMaxBytes }
	for _, step := range []struct {
		lag       int64
		throttled bool
		want      int32
	}{{100, false, 1}, {90, false, 1}, {95, false, 4}, {50, false, 4}, {60, true, 1}, {40, false, 1}, {0, false, 4}} {
		if part.size = part.size.after(step.lag, step.throttled); asked() != step.want {
			t.Errorf("%+v: asks for %d", step, asked())
		}
	}
	if f.markAllChanged(); asked() != 1 {
		t.Error("a new session begins with a large fetch")
	}
}

package replica_test

import (
	"testing"
	"time"

	. "kserver/cluster/replica"

	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// TestAppendGroup: however long the appends of a group take, each replica syncs them in one round. A
// group that has become large does not wait for Flush.
func TestAppendGroup(t *testing.T) {
	const partitions = 12
	s := simulate(t, 1, 3, partitions)
	s.run(time.Second)
	rounds := func() (sum uint64) {
		for _, n := range s.nodes {
			sum += n.logs.Dirs()[0].Commits.Rounds
		}
		return sum
	}
	var g AppendGroup
	appendToAll := func(batch func() []byte) {
		for i := int32(0); i < partitions; i += 3 { // those that broker 1 leads
			p, _ := s.nodes[0].m.Partition("t", i)
			if _, err := g.Append(p, batch(), AnyEpoch, true, engine.AppendOptions{Origin: engine.OriginCoordinator}); err != nil {
				t.Fatal(err)
			}
			s.run(5 * time.Millisecond)
		}
	}
	committed := func(want int64) {
		t.Helper()
		s.run(20 * time.Millisecond)
		for i := int32(0); i < partitions; i += 3 {
			if p, _ := s.nodes[0].m.Partition("t", i); p.HighWatermark() != want {
				t.Errorf("partition %d has the high watermark %d, want %d", i, p.HighWatermark(), want)
			}
		}
	}

	before := rounds()
	appendToAll(s.record)
	g.Flush()
	committed(1)
	if n := rounds() - before; n != 3 {
		t.Errorf("%d commit rounds on three replicas", n)
	}

	appendToAll(func() []byte {
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
		b.Append(s.clock.Now().UnixMilli(), nil, make([]byte, engine.CommitGroupBytes/2))
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		return batch
	})
	committed(2)
}

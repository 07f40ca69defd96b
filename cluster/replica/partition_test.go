package replica_test

import (
	"testing"
	"time"

	. "kserver/cluster/replica"

	"kserver/cluster/metadata"
	"kserver/engine"
)

// When a metadata change shrinks the ISR and so commits records, consumers are woken before the
// producer is acknowledged. Otherwise a fetch session could skip the partition after the
// acknowledgement.
func TestLeadSignalsBeforeAcknowledging(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	s.idleDisks = []int32{3}
	leader := s.nodes[0]
	p, _ := leader.m.Partition("t", 0)
	info, err := p.Append(s.record(), AnyEpoch, true, engine.AppendOptions{})
	if err != nil {
		t.Fatal(err)
	}
	s.run(20 * time.Millisecond)
	signals, acknowledged := p.Signals(ReadUncommitted), false
	already, err := p.WaitAppended(info, true, whenReached(func(err error) {
		acknowledged = err == nil
		if p.Signals(ReadUncommitted) == signals {
			t.Error("the producer was acknowledged before the consumers were woken")
		}
	}), 0)
	if already || err != nil {
		t.Fatalf("the append does not wait for broker 3: %v, %v", already, err)
	}
	s.change(&metadata.PartitionChangeRecord{TopicID: testID, ISR: []int32{1, 2}})
	leader.publish()
	if !acknowledged {
		t.Error("the smaller ISR did not commit the record")
	}
}

// A waiting consumer is woken by one committed record, also if the followers lag by many batches.
func TestCommittedRecordIsAvailableFarFromLogEnd(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	p, _ := s.nodes[0].m.Partition("t", 0)
	write := func(batches int) {
		for range batches {
			if _, err := p.Append(s.record(), AnyEpoch, false, engine.AppendOptions{}); err != nil {
				t.Fatal(err)
			}
		}
	}
	write(1)
	s.run(time.Second)
	write(40)
	bytes, older, err := p.Available(&FetchRequest{MaxBytes: 1 << 20, CurrentLeaderEpoch: AnyEpoch, Isolation: ReadUncommitted})
	if p.HighWatermark() != 1 || bytes == 0 || older || err != nil {
		t.Errorf("below the high watermark %d: %d bytes, older segment %t, error %v", p.HighWatermark(), bytes, older, err)
	}
}

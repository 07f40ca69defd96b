package replica_test

import (
	"testing"
	"time"

	. "kserver/cluster/replica"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/protocol"
)

// TestControllerHasLargerMinISR: no record that an ELR member lacks is committed, even between the
// controller's response and the metadata update. Once the metadata has the ELR, acks=all is refused.
func TestControllerHasLargerMinISR(t *testing.T) {
	s := simulate(t, 1, 2, 1)
	s.settings.MinISR, s.minISR = 1, 2
	leader := s.nodes[0]
	leader.publish()
	s.run(100 * time.Millisecond)
	s.deaf = []int32{1}
	s.net.Crash(2)
	s.produce(0)
	s.run(2 * time.Second)
	if p := s.state(0); len(p.ELR) != 1 || s.total > 0 {
		t.Errorf("%d records are acknowledged with ISR %v and ELR %v", s.total, p.ISR, p.ELR)
	}
	leader.publish()
	p, missing := leader.m.Partition("t", 0)
	if missing != nil {
		t.Fatal(missing)
	}
	if _, err := p.Append(s.record(), AnyEpoch, true, engine.AppendOptions{}); protocol.CodeOf(err) != protocol.NotEnoughReplicas {
		t.Errorf("append with acks=all: %v", err)
	}
}

// TestELRWithRemovedReplicas: when a reassignment leaves fewer replicas than min.insync.replicas, Kafka's
// controller puts the removed ones into the ELR. They cannot be elected, so the leader commits without them.
func TestELRWithRemovedReplicas(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(100 * time.Millisecond)
	s.change(&metadata.PartitionChangeRecord{
		TopicID: testID, Leader: new(int32(1)), Replicas: []int32{1}, ISR: []int32{1}, ELR: []int32{2, 3},
	})
	s.run(100 * time.Millisecond)
	s.produce(0)
	s.run(time.Second)
	if p := s.state(0); len(p.ELR) != 2 || s.total == 0 {
		t.Errorf("%d records are acknowledged with replicas %v and ELR %v", s.total, p.Replicas, p.ELR)
	}
}

package replica_test

import (
	"fmt"
	"slices"
	"testing"

	. "kserver/cluster/replica"

	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// simProducer is an idempotent producer for one partition. It has up to five single-record batches in
// flight, and resends them in order when one fails or the leader changes.
type simProducer struct {
	s         *simulation
	partition int
	to        *Partition
	epoch     int32
	round     int // send round; responses from an earlier round are ignored
	acked     int // number of leading batches that are acknowledged
	sent      int // batches sent in this round, including the acknowledged ones
	answered  map[int]bool
	offsets   []int64 // by batch
}

const simProducerID = 1000

// step sends what may be sent now.
func (p *simProducer) step() {
	var to *Partition
	for _, i := range p.s.rand.Perm(len(p.s.nodes)) {
		if n := p.s.nodes[i]; !n.crashed {
			if on, err := n.m.Partition("t", int32(p.partition)); err == nil && on.Leadership().IsLeader {
				to = on
				break
			}
		}
	}
	if to == nil {
		return
	}
	if l := to.Leadership(); to != p.to || l.LeaderEpoch != p.epoch || p.s.rand.IntN(50) == 0 {
		p.to, p.epoch = to, l.LeaderEpoch
		p.again()
	}
	for p.sent < p.acked+5 && p.send(p.sent) {
	}
}

// again schedules all unacknowledged batches to be resent.
func (p *simProducer) again() {
	p.round++
	p.sent, p.answered = p.acked, map[int]bool{}
}

func (p *simProducer) send(i int) bool {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{
		PartitionLeaderEpoch: -1, Producer: &recordbatch.Producer{ID: simProducerID, BaseSequence: int32(i)},
	})
	b.Append(p.s.clock.Now().UnixMilli(), nil, fmt.Append(nil, "batch ", i))
	batch, err := b.Build()
	if err != nil {
		p.s.t.Fatal(err)
	}
	info, err := p.to.Append(batch, AnyEpoch, true, engine.AppendOptions{Origin: engine.OriginClient, ProduceVersion: 12})
	if err != nil {
		if i == p.acked && KafkaError(err).Code == 45 { // OUT_OF_ORDER_SEQUENCE_NUMBER of a batch whose predecessors are acknowledged
			p.s.t.Fatalf("partition %d, batch %d, leader %d: %v", p.partition, i, p.to.Broker(), err)
		}
		p.again()
		return false
	}
	p.sent++
	round := p.round
	done := func(err error) {
		switch {
		case round != p.round:
		case err != nil:
			p.again()
		default:
			p.answered[i] = true
			for len(p.offsets) <= i {
				p.offsets = append(p.offsets, -1)
			}
			p.offsets[i] = info.FirstOffset
			for p.answered[p.acked] {
				p.acked++
			}
		}
	}
	if already, err := p.to.WaitAppended(info, true, whenReached(done), 0); already || err != nil {
		done(err)
	}
	return round == p.round
}

// check checks that each batch is stored once, at its offset.
func (p *simProducer) check() {
	leader := p.s.state(p.partition).Leader
	on, err := p.s.nodes[leader-1].m.Partition("t", int32(p.partition))
	if err != nil {
		p.s.t.Fatal(err)
	}
	values := p.s.values(on, on.Log().LogEndOffset())
	at := map[string]int64{}
	for offset, value := range values {
		if before, twice := at[value]; twice {
			p.s.t.Errorf("partition %d: %q is at the offsets %d and %d", p.partition, value, before, offset)
		}
		at[value] = offset
	}
	for i, offset := range p.offsets[:p.acked] {
		if at[fmt.Sprint("batch ", i)] != offset {
			p.s.t.Errorf("partition %d: batch %d was acknowledged at offset %d, which has %q", p.partition, i, offset, values[offset])
		}
	}
	if !slices.IsSorted(p.offsets[:p.acked]) {
		p.s.t.Errorf("partition %d: the batches are out of order: %v", p.partition, p.offsets)
	}
}

// A new leader knows what a producer sent to the earlier leaders. Each
// batch is stored once and in order, however often it is sent.
func TestRetriesAreStoredOnceAcrossLeaders(t *testing.T) {
	t.Parallel()
	for seed := range uint64(simSeeds(4)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s := simulate(t, seed, 3, 2)
			for i := range s.acked {
				s.producers = append(s.producers, &simProducer{s: s, partition: i})
			}
			s.settings.Log.SegmentBytes = 1 << 10
			s.chaos(100)
			for _, p := range s.producers {
				if p.check(); p.acked < 50 {
					t.Errorf("partition %d: only %d batches are acknowledged", p.partition, p.acked)
				}
			}
		})
	}
}

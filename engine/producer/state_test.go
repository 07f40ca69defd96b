package producer

import (
	"bytes"
	"cmp"
	"math"
	"testing"

	"kserver/protocol/recordbatch"
)

// decodeSnapshot reads a producer snapshot that ends at end.
func decodeSnapshot(p *State, b []byte, end int64) error {
	return p.decode(bytes.NewReader(b), int64(len(b)), end)
}

func TestProducerSnapshotKeepsFiveBatches(t *testing.T) {
	p := NewState(MaxPerState)
	end := int64(100)
	for i := range int32(7) {
		b := batchSpec{records: 2, pid: 3, epoch: 5, seq: i * 2}.build(t)
		b.SetBaseOffset(end)
		p.Apply(b)
		end += 2
	}
	txn := batchSpec{pid: 4, txn: true}.build(t)
	txn.SetBaseOffset(end)
	p.Apply(txn)
	q := NewState(MaxPerState)
	if err := decodeSnapshot(q, p.EncodeSnapshot(), p.End); err != nil {
		t.Fatal(err)
	}
	e := q.entries.get(3)
	if e.n != 5 || *e.older != *p.entries.get(3).older {
		t.Fatalf("%d batches, of which the older are %+v", e.n, e.older)
	}
	if e.newest != (Batch{113, 1_700_000_000_000, 13, 1}) || e.epoch != 5 || e.txnFirstOffset != -1 {
		t.Fatalf("%+v", e)
	}
	if q.FirstOpenOffset() != 114 || q.End != 115 {
		t.Fatal(q.FirstOpenOffset(), q.End)
	}
	good := p.EncodeSnapshot()
	plain, older := SplitSnapshot(good)
	if err := decodeSnapshot(q, plain, p.End); err != nil || q.entries.get(3).n != 1 || !bytes.Equal(q.EncodeSnapshot(), plain) {
		t.Fatalf("with only Kafka's fields: %+v, %v", q.entries.get(3), err)
	}
	if !bytes.Equal(JoinSnapshot(plain, older), good) {
		t.Fatal("the joined parts differ")
	}
	for i := range good {
		bad := append([]byte(nil), good...)
		bad[i] ^= 1
		if decodeSnapshot(NewState(MaxPerState), bad, 1) == nil {
			t.Fatalf("a flipped bit in byte %d was not seen", i)
		}
		if decodeSnapshot(NewState(MaxPerState), good[:i], 1) == nil {
			t.Fatalf("a snapshot cut at %d was accepted", i)
		}
	}
}

// A producer's state is kept as long as in Kafka, even after a day of short-lived producers.
func TestLateRetryBehindManyProducers(t *testing.T) {
	p := NewState(MaxPerState)
	b := batchSpec{pid: 7, ts: 1}.build(t)
	p.Apply(b)
	for id := range int64(200_000) {
		p.getOrAdd(1000 + id).setTimestamp(1 + id)
	}
	if _, found := p.Duplicate(b); !found {
		t.Error("the batch would be stored again")
	}
}

func TestProducerCountIsBounded(t *testing.T) {
	const most = 1000
	p := NewState(most)
	for i := range int64(most + 1) {
		p.getOrAdd(i).setTimestamp(i)
	}
	if n := p.entries.len(); n > most || n < most*7/8 || n+int(p.budget.Evicted()) != most+1 {
		t.Fatalf("%d producers, %d forgotten", n, p.budget.Evicted())
	}
	if p.entries.get(0) != nil || p.entries.get(most) == nil {
		t.Fatal("the wrong ones went")
	}
}

func TestSequenceWraps(t *testing.T) {
	b := Batch{lastSeq: 1, offsetDelta: 3}
	if got := b.firstSeq(); got != math.MaxInt32-1 {
		t.Fatal(got)
	}
	if nextSequence(math.MaxInt32) != 0 || nextSequence(-1) != 0 || nextSequence(4) != 5 {
		t.Fatal("next sequence")
	}
}

func TestTransactionV2StartsAtZero(t *testing.T) {
	p := NewState(MaxPerState)
	b := batchSpec{pid: 1, seq: 5, txn: true}.build(t)
	if err := p.Check(b, startsAtZeroVersion); err == nil {
		t.Fatal("accepted")
	}
	if err := p.Check(b, startsAtZeroVersion-1); err != nil {
		t.Fatal(err)
	}
}

// batchSpec describes a batch of an idempotent producer.
type batchSpec struct {
	records int   // default 1
	ts      int64 // default 1,700,000,000,000
	pid     int64
	epoch   int16
	seq     int32
	txn     bool
}

func (s batchSpec) build(t testing.TB) recordbatch.Batch {
	t.Helper()
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{
		Transactional: s.txn, Producer: &recordbatch.Producer{ID: s.pid, Epoch: s.epoch, BaseSequence: s.seq},
	})
	for range max(s.records, 1) {
		b.Append(cmp.Or(s.ts, 1_700_000_000_000), nil, []byte("value"))
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

// Guards of verifications that never succeed count against the budget, and expire.
func TestGuardsAreBounded(t *testing.T) {
	const most = 100
	p := NewState(most)
	first := batchSpec{pid: 0, txn: true}.build(t)
	guard := p.Guard(first, 0)
	for id := range int64(2 * most) {
		p.Guard(batchSpec{pid: id, txn: true}.build(t), id)
	}
	if n := p.budget.Entries(); n > most || n != len(p.guards) {
		t.Errorf("%d guards are counted as %d, want at most %d", len(p.guards), n, most)
	}
	if p.CheckBegin(first, guard) == nil {
		t.Error("an evicted guard is valid, although no marker can end it")
	}
	if p.Expire(2 * most); p.budget.Entries() != 0 {
		t.Errorf("%d guards have not expired", p.budget.Entries())
	}
}

package producer

import (
	"fmt"
	"maps"
	"math"

	"kserver/engine/index"
	"kserver/protocol/recordbatch"
)

// cachedBatches is how many batches per producer are remembered to recognise duplicates. Kafka's
// ProducerStateEntry.NUM_BATCHES_TO_RETAIN; clients keep at most as many in flight.
const cachedBatches = 5

// Batch holds the offsets and sequence numbers of one appended batch.
type Batch struct {
	LastOffset  int64
	Timestamp   int64
	lastSeq     int32
	offsetDelta int32
}

// FirstOffset returns the offset of the batch's first record.
func (b Batch) FirstOffset() int64 { return b.LastOffset - int64(b.offsetDelta) }

// firstSeq returns the batch's first sequence number, allowing for wraparound at 2^31.
func (b Batch) firstSeq() int32 { return recordbatch.AddSequence(b.lastSeq, -b.offsetDelta) }

// entry is the state of one producer id. Kafka's ProducerStateEntry.
type entry struct {
	lastTimestamp int64 // of the last batch (ms); the client chooses it
	// lastActive (ms) is the broker's time of the last append, by which producers expire and are evicted. No snapshot
	// has it: see EstimateActivity.
	lastActive     int64
	txnFirstOffset int64 // of the open transaction, -1 none
	// markedOffset is where the transaction of the last marker began, or that marker's offset if it ended none. A snapshot lacks
	// it, and so stands in with its own last offset.
	markedOffset     int64
	newest           Batch
	older            *[cachedBatches - 1]Batch // the newest first; nil before the second batch
	coordinatorEpoch int32                     // -1 unknown
	epoch            int16                     // -1 unknown
	n                int8                      // number of cached batches of this epoch
}

func (e *entry) lastSeq() int32 {
	if e.n == 0 {
		return recordbatch.NoSequence
	}
	return e.newest.lastSeq
}

// batch returns the i-th newest of the n cached batches.
func (e *entry) batch(i int) Batch {
	if i == 0 {
		return e.newest
	}
	return e.older[i-1]
}

// olderBatches returns the cached batches except the newest.
func (e *entry) olderBatches() []Batch {
	if e.n < 2 {
		return nil
	}
	return e.older[:e.n-1]
}

func (e *entry) addBatch(b Batch) {
	if e.n > 0 {
		if e.older == nil {
			e.older = new([cachedBatches - 1]Batch)
		}
		copy(e.older[1:], e.older[:])
		e.older[0] = e.newest
	}
	e.newest = b
	e.n = min(e.n+1, cachedBatches)
}

// setTimestamp also takes the timestamp for the time of the append, until Touch or EstimateActivity knows better.
func (e *entry) setTimestamp(ms int64) { e.lastTimestamp, e.lastActive = ms, max(ms, 0) }

func (e *entry) setEpoch(epoch int16) {
	if e.epoch != epoch {
		e.epoch, e.n = epoch, 0
	}
}

// State is the idempotence and transaction state of one log up to offset End (exclusive). It
// is guarded by the log's append lock.
//
// States of a producer: unknown -> known (first batch) -> newer epoch (batch or marker) ... -> expired or evicted.
// Edges: update, applyControl, Expire, evictIdle, ForgetBelow, and a producer reset in Apply.
type State struct {
	entries table
	// open maps each producer with an open transaction to the transaction's first offset.
	open map[int64]int64
	// finished is nil until a transaction ends or ForgetBelow applies, to save memory.
	finished *finishedTxns
	// guards holds the TxnGuards of producers that are about to begin a transaction.
	guards     map[int64]*TxnGuard
	End        int64 // the state covers the offsets below End
	SnapshotAt int64 // End of the newest snapshot on disk, or -1; the writer of a snapshot sets it
	budget     *Budget
	counted    int // the size that the budget knows
}

// finishedTxns collects the transactions whose marker was applied, until they are taken.
type finishedTxns struct {
	ended   []EndedTxn         // they hold back the last stable offset until the marker is below the high watermark
	aborted []index.AbortedTxn // for the transaction index
	// forgotten is the cut below which ForgetNow has removed the producers.
	forgotten int64
}

// EndedTxn is an ended transaction whose marker is not yet below the high watermark.
type EndedTxn struct {
	First  int64 // offset of the transaction's first record
	Marker int64 // offset of its marker
}

// Clear resets the state to that of an empty log that starts at offset.
func (p *State) Clear(offset int64) {
	p.entries, p.open, p.finished = table{}, nil, nil
	p.End = offset
	p.recount()
}

// Duplicate returns the original if b is a retry of one of its producer's last batches.
func (p *State) Duplicate(b recordbatch.Batch) (Batch, bool) {
	e := p.entries.get(b.ProducerID())
	if e == nil || e.epoch != b.ProducerEpoch() {
		return Batch{}, false
	}
	first, last := b.BaseSequence(), b.LastSequence()
	for i := range int(e.n) {
		if known := e.batch(i); known.lastSeq == last && known.firstSeq() == first {
			return known, true
		}
	}
	return Batch{}, false
}

// startsAtZeroVersion is the first Produce version of transaction protocol 2 (KIP-890), where a producer id
// that is not known must begin with sequence 0.
const startsAtZeroVersion = 12

// Check validates the epoch, sequence and transaction state of a client's batch, like Kafka's
// ProducerAppendInfo. It changes nothing.
func (p *State) Check(b recordbatch.Batch, produceVersion int16) error {
	id, epoch, seq := b.ProducerID(), b.ProducerEpoch(), b.BaseSequence()
	e := p.entries.get(id)
	if e == nil || e.epoch == recordbatch.NoProducerEpoch {
		if seq != 0 && b.IsTransactional() && produceVersion >= startsAtZeroVersion {
			return fmt.Errorf("%w: producer %d epoch %d starts a transaction with sequence %d instead of 0", ErrOutOfOrderSequence, id, epoch, seq)
		}
		if g := p.guards[id]; g != nil && g.epoch == epoch && seq > g.lowestSeq {
			return fmt.Errorf("%w: producer %d epoch %d sent sequence %d before %d", ErrOutOfOrderSequence, id, epoch, seq, g.lowestSeq)
		}
		return nil
	}
	if err := p.CheckEpoch(b); err != nil {
		return err
	}
	want := int32(0)
	if epoch == e.epoch {
		want = nextSequence(e.lastSeq())
	}
	if seq != want {
		return fmt.Errorf("%w: producer %d epoch %d sent sequence %d after %d", ErrOutOfOrderSequence, id, epoch, seq, e.lastSeq())
	}
	if e.txnFirstOffset >= 0 && !b.IsTransactional() {
		return fmt.Errorf("%w: producer %d has an open transaction from offset %d", ErrInvalidTxnState, id, e.txnFirstOffset)
	}
	return nil
}

// CheckFirst rejects a batch of an unknown producer unless it has sequence 0. Check accepts it, because the producer may have expired.
func (p *State) CheckFirst(b recordbatch.Batch) error {
	if b.BaseSequence() != 0 && p.entries.get(b.ProducerID()) == nil {
		return fmt.Errorf("%w: producer %d begins with sequence %d", ErrNotFirstBatch, b.ProducerID(), b.BaseSequence())
	}
	return nil
}

// CheckEpoch rejects a batch of a fenced producer.
func (p *State) CheckEpoch(b recordbatch.Batch) error {
	if e := p.entries.get(b.ProducerID()); e != nil && b.ProducerEpoch() < e.epoch {
		return fmt.Errorf("%w: producer %d has epoch %d, but its current epoch is %d",
			ErrInvalidProducerEpoch, b.ProducerID(), b.ProducerEpoch(), e.epoch)
	}
	return nil
}

// nextSequence is seq+1, where 2^31-1 is followed by 0.
func nextSequence(seq int32) int32 {
	if seq == math.MaxInt32 {
		return 0
	}
	return seq + 1
}

// Apply updates the state with the log's next batch, whose offsets are final.
func (p *State) Apply(b recordbatch.Batch) {
	switch {
	case b.IsProducerReset():
		p.entries, p.open = table{}, nil
		p.recount()
	case !b.HasProducerID():
	case b.IsControl():
		p.applyControl(b)
	default:
		p.update(b)
	}
	p.End = b.NextOffset()
}

// Touch records that a batch of the producer was appended at the time now (ms).
func (p *State) Touch(producerID, now int64) {
	if e := p.entries.get(producerID); e != nil {
		e.lastActive = now
	}
}

// EstimateActivity takes the place of Touch for a state that was read from a snapshot or replayed. writtenAt returns
// the latest time (ms) at which the batch with an offset may have been appended.
func (p *State) EstimateActivity(now int64, writtenAt func(offset int64) int64) {
	for _, e := range p.entries.all() {
		if e.n > 0 { // the timestamp still counts: a marker has a broker's time, and a crash may set a file's time back
			e.lastActive = max(e.lastActive, writtenAt(e.newest.LastOffset))
		}
		e.lastActive = min(e.lastActive, now)
	}
}

func (p *State) getOrAdd(id int64) *entry {
	e := p.entries.get(id)
	if e == nil {
		p.makeRoom()
		e = &entry{epoch: recordbatch.NoProducerEpoch, coordinatorEpoch: -1, txnFirstOffset: -1}
		p.entries.add(id, e)
		p.recount()
	}
	return e
}

func (p *State) update(b recordbatch.Batch) {
	e := p.getOrAdd(b.ProducerID())
	e.setEpoch(b.ProducerEpoch())
	e.addBatch(Batch{
		LastOffset: b.LastOffset(), Timestamp: b.MaxTimestamp(),
		lastSeq: b.LastSequence(), offsetDelta: b.LastOffsetDelta(),
	})
	e.setTimestamp(b.MaxTimestamp())
	if b.IsTransactional() && e.txnFirstOffset < 0 {
		p.endGuard(b.ProducerID())
		e.txnFirstOffset = b.BaseOffset()
		if p.open == nil {
			p.open = make(map[int64]int64)
		}
		p.open[b.ProducerID()] = b.BaseOffset()
	}
}

// CheckMarker rejects a marker with an outdated producer epoch or coordinator epoch.
func (p *State) CheckMarker(b recordbatch.Batch) error {
	e := p.entries.get(b.ProducerID())
	m, ok := b.TxnMarker()
	if e == nil || !ok {
		return nil
	}
	if b.ProducerEpoch() < e.epoch {
		return fmt.Errorf("%w: marker of producer %d has epoch %d, but its current epoch is %d",
			ErrInvalidProducerEpoch, b.ProducerID(), b.ProducerEpoch(), e.epoch)
	}
	if m.CoordinatorEpoch < e.coordinatorEpoch {
		return fmt.Errorf("%w: marker of producer %d has coordinator epoch %d, but the current coordinator epoch is %d",
			ErrTransactionCoordinatorFenced, b.ProducerID(), m.CoordinatorEpoch, e.coordinatorEpoch)
	}
	return nil
}

func (p *State) applyControl(b recordbatch.Batch) {
	m, ok := b.TxnMarker()
	if !ok {
		return
	}
	p.endGuard(b.ProducerID())
	e := p.getOrAdd(b.ProducerID())
	e.setEpoch(b.ProducerEpoch())
	e.coordinatorEpoch, e.markedOffset = m.CoordinatorEpoch, b.BaseOffset()
	e.setTimestamp(b.MaxTimestamp())
	if e.txnFirstOffset >= 0 {
		if p.finished == nil {
			p.finished = new(finishedTxns)
		}
		p.finished.ended = append(p.finished.ended, EndedTxn{e.txnFirstOffset, b.LastOffset()})
		delete(p.open, b.ProducerID())
		if !m.Commit {
			p.finished.aborted = append(p.finished.aborted, index.AbortedTxn{
				ProducerID: b.ProducerID(), FirstOffset: e.txnFirstOffset, LastOffset: b.LastOffset(),
				LastStableOffset: min(p.FirstOpenOffset(), b.LastOffset()+1),
			})
		}
		e.markedOffset, e.txnFirstOffset = e.txnFirstOffset, -1
	}
}

// FirstOpenOffset is the first offset of the oldest open transaction, MaxInt64 when there is none.
func (p *State) FirstOpenOffset() int64 {
	first := int64(math.MaxInt64)
	for _, offset := range p.open {
		first = min(first, offset)
	}
	return first
}

// Expire drops the producers that were last active before the given time (ms) and have no open
// transaction, and the guards that are as old. Kafka's removeExpiredProducers.
func (p *State) Expire(before int64) {
	for id, e := range p.entries.all() {
		if e.txnFirstOffset < 0 && e.lastActive < before {
			p.entries.remove(id)
		}
	}
	maps.DeleteFunc(p.guards, func(_ int64, g *TxnGuard) bool { return g.lastActive < before })
	p.shrink(p.counted - p.size())
}

// Len returns the number of producers.
func (p *State) Len() int { return p.entries.len() }

// TakeEnded returns the transactions that have ended since the last call. The slice is valid until
// the next Apply.
func (p *State) TakeEnded() []EndedTxn {
	if p.finished == nil {
		return nil
	}
	ended := p.finished.ended
	p.finished.ended = ended[:0]
	return ended
}

// TakeAborted returns the transactions that were aborted since the last call. The slice is valid
// until the next Apply.
func (p *State) TakeAborted() []index.AbortedTxn {
	if p.finished == nil {
		return nil
	}
	aborted := p.finished.aborted
	p.finished.aborted = aborted[:0]
	return aborted
}

// EndReplay is called after the log's batches below end were applied again. It drops the aborted
// transactions, which the transaction indexes already list.
func (p *State) EndReplay(end int64) {
	if p.End = end; p.finished != nil {
		p.finished.aborted = nil
	}
}

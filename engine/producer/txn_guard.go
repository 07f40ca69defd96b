package producer

import (
	"fmt"

	"kserver/protocol/recordbatch"
)

// TxnGuard allows a producer to begin a transaction on one partition (KIP-890; Kafka's
// VerificationGuard). The caller takes the guard, verifies with the transaction coordinator that the
// partition is in the transaction, and then appends. A marker written in between invalidates the
// guard: the verified transaction has ended, and the append would begin a hanging one.
//
// The guard stays if the verification fails, and remembers the lowest sequence that has asked for one.
// An unknown producer may begin with any sequence, so a later batch could otherwise overtake that
// batch, whose retry would then be out of order for ever.
type TxnGuard struct {
	lastActive int64 // ms
	lowestSeq  int32 // in epoch
	epoch      int16
}

// Guard returns the guard for the producer of b at the time now (ms). It returns nil if the producer has
// an open transaction in this epoch. A guard lasts until the transaction begins, a marker arrives, or
// it expires or is evicted.
func (p *State) Guard(b recordbatch.Batch, now int64) *TxnGuard {
	id, epoch, seq := b.ProducerID(), b.ProducerEpoch(), b.BaseSequence()
	if p.inTxn(id, epoch) {
		return nil
	}
	g := p.guards[id]
	if g == nil {
		p.makeRoom()
		if p.guards == nil {
			p.guards = make(map[int64]*TxnGuard)
		}
		g = &TxnGuard{lowestSeq: seq, epoch: epoch}
		p.guards[id] = g
		p.recount()
	}
	if epoch > g.epoch || epoch == g.epoch && seq < g.lowestSeq {
		g.epoch, g.lowestSeq = epoch, seq
	}
	g.lastActive = now
	return g
}

// endGuard invalidates the producer's guard, if it has one.
func (p *State) endGuard(producerID int64) {
	delete(p.guards, producerID)
	p.recount()
}

// inTxn reports whether the producer has an open transaction in this epoch.
func (p *State) inTxn(producerID int64, epoch int16) bool {
	e := p.entries.get(producerID)
	return e != nil && e.txnFirstOffset >= 0 && e.epoch == epoch
}

// CheckBegin rejects a batch that would begin a transaction without a valid guard. g may be nil.
func (p *State) CheckBegin(b recordbatch.Batch, g *TxnGuard) error {
	if !b.IsTransactional() || p.inTxn(b.ProducerID(), b.ProducerEpoch()) {
		return nil
	}
	if g == nil || g != p.guards[b.ProducerID()] {
		return fmt.Errorf("%w: producer %d epoch %d", ErrTxnNotVerified, b.ProducerID(), b.ProducerEpoch())
	}
	return nil
}

// epochBumpVersion is the first transaction version that bumps the producer epoch with each marker.
const epochBumpVersion = 2

// CheckMarkerEpoch rejects a late marker of an earlier transaction (KIP-1228). Since transaction
// version 2, a marker has a higher epoch than its transaction's records. A marker with the current
// epoch is a retry of the previous marker, and is harmless only if no transaction is open.
func (p *State) CheckMarkerEpoch(b recordbatch.Batch, version int16) error {
	if version < epochBumpVersion || !p.inTxn(b.ProducerID(), b.ProducerEpoch()) {
		return nil
	}
	return fmt.Errorf("%w: marker of producer %d epoch %d belongs to an earlier transaction",
		ErrInvalidProducerEpoch, b.ProducerID(), b.ProducerEpoch())
}

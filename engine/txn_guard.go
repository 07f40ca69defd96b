package engine

import (
	"fmt"

	"kserver/protocol/recordbatch"
)

// TxnGuard allows a producer to begin a transaction on one partition (KIP-890; Kafka's
// VerificationGuard). The caller takes the guard, verifies with the transaction coordinator that the
// partition is in the transaction, and then appends. A marker written in between invalidates the
// guard: the verified transaction has ended, and the append would begin a hanging one.
type TxnGuard struct {
	producerID int64
	users      int // reference count
	ended      bool
}

// GuardTxn returns the guard for a producer that is about to begin a transaction; release it with
// UnguardTxn. The guard is nil if the producer has an open transaction in this epoch, which needs no
// verification.
//
// Errors: those of loading the log.
func (l *Log) GuardTxn(producerID int64, epoch int16) (*TxnGuard, error) {
	if err := l.ensureLoaded(); err != nil {
		return nil, err
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	p := l.producers
	if p.inTxn(producerID, epoch) {
		return nil, nil
	}
	g := p.guards[producerID]
	if g == nil {
		if p.guards == nil {
			p.guards = make(map[int64]*TxnGuard)
		}
		g = &TxnGuard{producerID: producerID}
		p.guards[producerID] = g
	}
	g.users++
	return g, nil
}

// UnguardTxn releases a guard returned by GuardTxn. g may be nil.
func (l *Log) UnguardTxn(g *TxnGuard) {
	if g == nil {
		return
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if g.users--; g.users == 0 && !g.ended {
		delete(l.producers.guards, g.producerID)
	}
}

// endGuard invalidates the producer's guard when its marker is applied.
func (p *producerState) endGuard(producerID int64) {
	if g := p.guards[producerID]; g != nil {
		g.ended = true
		delete(p.guards, producerID)
	}
}

// inTxn reports whether the producer has an open transaction in this epoch.
func (p *producerState) inTxn(producerID int64, epoch int16) bool {
	e := p.entries.get(producerID)
	return e != nil && e.txnFirstOffset >= 0 && e.epoch == epoch
}

// checkBegin rejects a batch that would begin an unverified transaction.
func (p *producerState) checkBegin(b recordbatch.Batch, o *AppendOptions) error {
	if !o.CheckTxn || !b.IsTransactional() || p.inTxn(b.ProducerID(), b.ProducerEpoch()) {
		return nil
	}
	if o.TxnGuard == nil || o.TxnGuard.ended {
		return fmt.Errorf("%w: producer %d epoch %d", ErrTxnNotVerified, b.ProducerID(), b.ProducerEpoch())
	}
	return nil
}

// bumpingTransactions is the first transaction version that bumps the producer epoch with each marker.
const bumpingTransactions = 2

// checkMarkerEpoch rejects a late marker of an earlier transaction (KIP-1228). Since transaction
// version 2, a marker has a higher epoch than its transaction's records. A marker with the current
// epoch is a retry of the previous marker, and is harmless only if no transaction is open.
func (p *producerState) checkMarkerEpoch(b recordbatch.Batch, version int16) error {
	if version < bumpingTransactions || !p.inTxn(b.ProducerID(), b.ProducerEpoch()) {
		return nil
	}
	return fmt.Errorf("%w: marker of producer %d epoch %d belongs to the transaction before the open one",
		ErrInvalidProducerEpoch, b.ProducerID(), b.ProducerEpoch())
}

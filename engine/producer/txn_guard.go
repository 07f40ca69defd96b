package producer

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

// Guard returns the producer's guard, which the caller releases with Unguard. It returns nil if the
// producer has an open transaction in this epoch.
func (p *State) Guard(producerID int64, epoch int16) *TxnGuard {
	if p.inTxn(producerID, epoch) {
		return nil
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
	return g
}

// Unguard releases a guard returned by Guard.
func (p *State) Unguard(g *TxnGuard) {
	if g.users--; g.users == 0 && !g.ended {
		delete(p.guards, g.producerID)
	}
}

// endGuard invalidates the producer's guard when its marker is applied.
func (p *State) endGuard(producerID int64) {
	if g := p.guards[producerID]; g != nil {
		g.ended = true
		delete(p.guards, producerID)
	}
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
	if g == nil || g.ended {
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

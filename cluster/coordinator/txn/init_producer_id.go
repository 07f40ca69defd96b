package txn

import "kserver/protocol"

// producer identifies the sender of a request by producer id and epoch.
type producer struct {
	id    int64
	epoch int16
}

// decision is the outcome of applying a rule to a request.
type decision struct {
	code protocol.ErrorCode
	// next is the state to write before responding, or nil if nothing changes.
	next *transaction
	// producer is returned in the response.
	producer producer
	// needsID means that the rule must be applied again with an unused producer id.
	needsID bool
}

func refused(code protocol.ErrorCode) decision {
	return decision{code: code, producer: producer{noProducerID, noEpoch}}
}

var anotherID = decision{needsID: true}

// initProducerID applies InitProducerId to a transactional id; t is nil if the id is unknown. known is
// the client's existing producer id and epoch, or nil for a new producer (KIP-360). freshID is an
// unused producer id, or -1.
func initProducerID(t *transaction, known *producer, timeoutMs int32, freshID int64, version int16, nowMs int64) decision {
	if t == nil {
		if freshID == noProducerID {
			return anotherID
		}
		return initialized(newTransaction(freshID, timeoutMs, nowMs))
	}
	if known != nil && t.isForeign(*known) && t.owner == 0 {
		known = nil // the producer has moved here, and no other has taken its place
	}
	if known != nil && !t.isCurrentProducer(*known) {
		return refused(protocol.ProducerFenced)
	}
	switch {
	case t.state.preparing():
		return refused(protocol.ConcurrentTransactions)
	case t.state == Ongoing:
		if known != nil && known.epoch != t.epoch {
			return refused(protocol.ProducerFenced)
		}
		// Abort the transaction. The producer retries, and then gets the next epoch.
		return decision{code: protocol.ConcurrentTransactions, next: t.fence(version, nowMs), producer: producer{noProducerID, noEpoch}}
	case known != nil && known.epoch != t.epoch && t.epoch <= lastClientEpoch: // a retry: the previous response was lost
		next := t.to(Empty, nowMs)
		next.previousProducerID = t.previousProducerID
		next.timeoutMs, next.startMs = timeoutMs, noTime
		return initialized(next)
	}
	next := t.to(Empty, nowMs)
	next.timeoutMs, next.startMs, next.lastEpoch = timeoutMs, noTime, noEpoch
	if known != nil {
		next.lastEpoch = known.epoch
	}
	next.epoch++
	if t.exhausted() {
		if freshID == noProducerID {
			return anotherID
		}
		next.producerID, next.epoch = freshID, 0
	}
	return initialized(next)
}

func initialized(t *transaction) decision {
	return decision{next: t, producer: producer{t.producerID, t.epoch}}
}

// isCurrentProducer reports whether p is the current producer, with its current or its previous id and epoch.
func (t *transaction) isCurrentProducer(p producer) bool {
	switch {
	case p.id == t.producerID:
		return p.epoch == t.epoch || p.epoch == t.lastEpoch
	case p.id == t.previousProducerID: // the epochs of that id were exhausted
		return p.epoch >= lastClientEpoch && p.epoch == t.lastEpoch
	}
	return false
}

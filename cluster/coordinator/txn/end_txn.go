package txn

import (
	"kserver/internal/planted"
	"kserver/protocol"
)

// endTxn applies EndTxn. version is the client's transaction version, which is 2 for EndTxn v5 and later.
func endTxn(t *transaction, p producer, commit bool, version int16, freshID int64, nowMs int64) decision {
	if t.isForeign(p) {
		return t.foreign.endAgain(p, commit, version)
	}
	if version >= versionBumps {
		return endTxnBumping(t, p, commit, version, freshID, nowMs)
	}
	if code := t.checkProducer(p); code != protocol.None {
		return refused(code)
	}
	switch {
	case t.state == Ongoing:
		next := t.to(prepared(commit), nowMs)
		next.version = version
		return decision{next: next, producer: p}
	case t.state == completed(commit):
		return decision{producer: p}
	case t.state == prepared(commit):
		return refused(protocol.ConcurrentTransactions)
	}
	return refused(protocol.InvalidTxnState)
}

// endTxnBumping is endTxn for transaction version 2, where ending a transaction bumps the epoch. The
// epoch distinguishes a retry, which has the previous epoch, from the end of the next transaction.
//
//	                abort                         commit
//	                retry              current    retry              current
//	Empty           fenced             new abort  fenced             INVALID_TXN_STATE
//	CompleteAbort   success            new abort  fenced             INVALID_TXN_STATE
//	CompleteCommit  INVALID_TXN_STATE  new abort  success            INVALID_TXN_STATE
func endTxnBumping(t *transaction, p producer, commit bool, version int16, freshID int64, nowMs int64) decision {
	if t == nil {
		return refused(protocol.InvalidProducerIDMapping)
	}
	retry := p.id == t.producerID && p.epoch == t.epoch-1 ||
		p.id == t.previousProducerID && p.id != t.producerID && p.epoch == max(lastClientEpoch, t.lastEpoch) && t.epoch == 0
	switch {
	case t.state.preparing():
		// This is a retry, or the end of the next transaction, which is still empty. The client can
		// retry both.
		return refused(protocol.ConcurrentTransactions)
	case p.id != t.producerID && !retry:
		return refused(protocol.InvalidProducerIDMapping)
	case retry && commit && t.state == CompleteAbort: // the transaction has timed out, from which Streams can recover (KAFKA-20785)
		return refused(protocol.ProducerFenced)
	case retry && (t.state == CompleteCommit || t.state == CompleteAbort):
		if t.state != completed(commit) {
			return refused(protocol.InvalidTxnState)
		}
		return t.resume(freshID, nowMs)
	case p.epoch != t.epoch:
		return refused(protocol.ProducerFenced)
	case t.state != Ongoing && commit:
		return refused(protocol.InvalidTxnState)
	}
	return t.prepare(commit, version, freshID, nowMs)
}

// resume returns the producer id and epoch to use after a transaction has ended. If the coordinator
// aborted the transaction in the last epoch, the producer gets its new id here. The abort itself does
// not wait for an id, because that depends on the controller.
func (t *transaction) resume(freshID int64, nowMs int64) decision {
	switch {
	case t.epoch != fencingEpoch:
		return decision{producer: producer{t.producerID, t.epoch}}
	case freshID == noProducerID:
		return anotherID
	}
	next := t.to(t.state, nowMs)
	next.producerID, next.epoch, next.lastEpoch = freshID, 0, min(t.lastEpoch, lastClientEpoch)
	return initialized(next)
}

// prepare moves a version 2 transaction to PrepareCommit or PrepareAbort. The transaction may have no
// partitions.
func (t *transaction) prepare(commit bool, version int16, freshID int64, nowMs int64) decision {
	next := t.to(prepared(commit), nowMs)
	if t.state != Ongoing {
		next.startMs = nowMs
	}
	next.version, next.lastEpoch = version, t.epoch
	if !planted.Is(planted.EpochKept) {
		next.raiseEpoch()
	}
	if !t.exhausted() {
		return decision{next: next, producer: producer{next.producerID, next.epoch}}
	}
	if freshID == noProducerID {
		return anotherID
	}
	next.nextProducerID = freshID
	return decision{next: next, producer: producer{freshID, 0}}
}

// prepared returns the Prepare* state for a commit or an abort; completed returns the Complete* state.
func prepared(commit bool) State {
	if commit {
		return PrepareCommit
	}
	return PrepareAbort
}

func completed(commit bool) State {
	if commit {
		return CompleteCommit
	}
	return CompleteAbort
}

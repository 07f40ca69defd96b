package txn

import (
	"kserver/engine"
	"kserver/internal/planted"
	"kserver/protocol"
)

// checkProducer returns an error code if p is not the current producer of the transactional id.
func (t *transaction) checkProducer(p producer) protocol.ErrorCode {
	switch {
	case t == nil || p.id != t.producerID:
		return protocol.InvalidProducerIDMapping
	case p.epoch != t.epoch:
		return protocol.ProducerFenced
	}
	return protocol.None
}

// addPartitions applies AddPartitionsToTxn and AddOffsetsToTxn. Adding the first partition begins the
// transaction.
func addPartitions(t *transaction, p producer, partitions []engine.TopicPartition, version int16, nowMs int64) decision {
	if t.isNextProducerID(p.id) {
		return refused(protocol.ConcurrentTransactions)
	}
	if code := t.checkProducer(p); code != protocol.None {
		return refused(code)
	}
	if t.state.preparing() && !planted.Is(planted.MarkersNotAwaited) {
		return refused(protocol.ConcurrentTransactions)
	}
	if t.state != Ongoing && t.epoch == fencingEpoch {
		return refused(protocol.ProducerFenced)
	}
	all := with(t.partitions, partitions)
	if t.state == Ongoing && (len(all) == len(t.partitions) || planted.Is(planted.PartitionForgotten)) {
		return decision{}
	}
	next := t.to(Ongoing, nowMs)
	if t.state != Ongoing {
		next.startMs = nowMs
	}
	next.partitions, next.version = all, version
	return decision{next: next}
}

// verifyPartition returns an error code unless tp is part of the producer's ongoing transaction.
func verifyPartition(t *transaction, p producer, tp engine.TopicPartition) protocol.ErrorCode {
	if code := t.checkProducer(p); code != protocol.None {
		return code
	}
	switch {
	case t.state.preparing():
		return protocol.ConcurrentTransactions
	case t.state != Ongoing || !t.has(tp):
		return protocol.TransactionAbortable
	}
	return protocol.None
}

package partlog

import (
	"errors"
	"fmt"

	"kserver/engine/producer"
	"kserver/protocol/recordbatch"
)

// AppendAsLeader validates b, assigns offsets and the leader epoch in place, and appends it with one
// write. The records are durable once DurableEndOffset exceeds LastOffset. b is modified but not
// retained. On error, no part of b is in the log, and unless the error is ErrStorage, b can be appended again.
//
// A batch of OriginClient goes through recordbatch.ValidateProduce and the rules of the idempotent producer;
// batches of the other origin (one or more in b) are only checked for integrity and fencing. Validation and
// decompression run outside the log's lock.
//
// Errors: ErrWouldBlock, ErrFencedEpoch, *recordbatch.InvalidError, ErrOutOfOrderSequence, ErrNotFirstBatch, ErrInvalidProducerEpoch,
// ErrInvalidTxnState, ErrTxnNotVerified, ErrTransactionCoordinatorFenced, ErrUnexpectedOffset, ErrStorage (with ErrDiskFull when
// there was no space), ErrLogClosed, and those of the Inspector.
func (l *Log) AppendAsLeader(b []byte, o AppendOptions) (AppendInfo, error) {
	var header [recordbatch.HeaderSize]byte
	copy(header[:], b)
	a := pendingAppend{AppendOptions: o, log: l, role: leading}
	info, err := a.run(b)
	if err != nil && !errors.Is(err, ErrStorage) {
		copy(b, header[:]) // a second validation would reject the log append time of the first
	}
	return info, err
}

// lead is the part of a leader's append that holds no lock.
func (a *pendingAppend) lead(b []byte, open bool) error {
	l := a.log
	if !open {
		if err := l.dir().WithSlot(l.prepareForAppends); err != nil {
			return err
		}
	}
	a.cfg = l.cfg.Load()
	if err := a.validate(b); err != nil {
		return err
	}
	a.info.Decompressed = a.valid.decompressed
	if !a.Place.MayWait() {
		return a.fastPath()
	}
	// A worker tries the fast path too, so that the event loops can go on appending beside it.
	if l.allowsFastPath(a.Place) {
		if err := a.fastPath(); !errors.Is(err, ErrWouldBlock) {
			return err
		}
	}
	return l.dir().WithSlot(a.slowPath)
}

// assignOffsets gives the batches their offsets and leader epoch, or finds the offsets of a duplicate. appendMu is held.
func (a *pendingAppend) assignOffsets() error {
	l := a.log
	next := l.logEnd.Load()
	if a.AtOffset != nil && *a.AtOffset != next {
		return fmt.Errorf("%w: %s: the log end offset is %d, not %d", ErrUnexpectedOffset, l.tp, next, *a.AtOffset)
	}
	switch dup, found, err := a.checkProducers(); {
	case found:
		a.info.FirstOffset, a.info.LastOffset = dup.FirstOffset(), dup.LastOffset
		a.info.LogAppendTime, a.info.Duplicate = dup.Timestamp, true
		return nil
	case a.valid.rejection != nil:
		return a.valid.rejection
	case err != nil:
		return fmt.Errorf("%s: %w", l.tp, err)
	}
	for _, batch := range a.batches.all() {
		batch.SetBaseOffset(next)
		batch.SetPartitionLeaderEpoch(a.LeaderEpoch)
		next = batch.NextOffset()
	}
	return nil
}

// checkProducers checks the producer epochs, sequences and transaction state of the batches. If a
// client batch is a duplicate, it returns the original's offsets.
func (a *pendingAppend) checkProducers() (dup producer.Batch, found bool, err error) {
	l := a.log
	producers := l.tier.withoutForeign(l.producers)
	for _, batch := range a.batches.all() {
		switch {
		case !batch.HasProducerID():
		case batch.IsControl():
			if err = producers.CheckMarker(batch); err == nil {
				err = producers.CheckMarkerEpoch(batch, a.MarkerVersion)
			}
		case a.Origin == OriginClient:
			producers.ForgetNow(l.tier.foreign())
			dup, found = producers.Duplicate(batch)
			if found {
				return dup, true, nil
			}
			err = producers.Check(batch, a.ProduceVersion)
			if err == nil && a.CheckFirstBatch {
				err = producers.CheckFirst(batch)
			}
			if err == nil && a.CheckTxn {
				err = producers.CheckBegin(batch, a.TxnGuard)
			}
		default:
			err = producers.CheckEpoch(batch)
		}
		if err != nil {
			return dup, false, err
		}
	}
	return dup, false, nil
}

// Validate makes the checks of AppendAsLeader that need only a client's batch and the topic's settings. It leaves b as it is.
func (l *Log) Validate(b []byte, o AppendOptions) (AppendInfo, error) {
	var header [recordbatch.HeaderSize]byte
	copy(header[:], b)
	defer copy(b, header[:])
	a := pendingAppend{AppendOptions: o, log: l, cfg: l.cfg.Load()}
	v, err := a.validateRecords(b, l.env.NowMs())
	return AppendInfo{Decompressed: v.Decompressed}, err
}

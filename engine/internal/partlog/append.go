package partlog

import (
	"errors"
	"fmt"

	"kserver/engine/producer"
	"kserver/protocol/recordbatch"
)

// Origin identifies the source of a batch and determines what AppendAsLeader checks.
type Origin int8

const (
	// OriginClient is a producer: exactly one batch, validated as the topic's settings require.
	OriginClient Origin = iota
	// OriginCoordinator is a part of this broker, such as a group or transaction coordinator. It may write markers.
	OriginCoordinator
)

// AppendOptions are the parameters of a leader append.
type AppendOptions struct {
	LeaderEpoch    int32 // stamped on the batches
	Origin         Origin
	ProduceVersion int16 // of the Produce request; 0 if there was none
	// MaxDecompressed, if not 0, rejects a client batch with ErrCostly if its records decompress to
	// more than this many bytes or need recompression. It is for callers that must return quickly.
	MaxDecompressed int64
	// NoWait rejects an append with ErrWouldBlock unless it only needs a write to the page cache; see
	// writeAtOnce. It is for event loops.
	NoWait bool
	// MayHang lets an append with NoWait write to an isolated directory, because nothing else waits for the caller.
	MayHang bool
	// CheckTxn rejects a batch that would begin a transaction with ErrTxnNotVerified, unless producer.TxnGuard
	// is still valid.
	CheckTxn bool
	TxnGuard *producer.TxnGuard
	// MarkerVersion is the transaction version under which a marker's commit or abort was decided.
	MarkerVersion int16
	// Group, if not nil, defers the request for a commit round to Group.Commit.
	Group *CommitGroup
	// AtOffset, if not nil, rejects the append with ErrUnexpectedOffset unless it is the log end offset.
	AtOffset *int64
	// Inspector, if not nil, may reject a client batch that has passed validation, unless it is a duplicate.
	Inspector Inspector
	// Validation, if not nil, lets a caller repeat a failed append of a client batch without a second validation, unless the topic's
	// settings have changed or the batch had to be rebuilt. The caller must reset it for another batch or Inspector.
	Validation *Validation
}

// AppendInfo is the result of an append.
type AppendInfo struct {
	FirstOffset, LastOffset int64 // inclusive
	// LogAppendTime in ms; -1 unless the topic stamps it. For a duplicate it is the stored batch's largest
	// timestamp, as in Kafka.
	LogAppendTime  int64
	LogStartOffset int64
	LeaderEpoch    int32 // in which the append was made
	// Duplicate means that the batch was already in the log at these offsets. It may not be durable
	// yet, so wait for LastOffset+1 as after any append.
	Duplicate bool
	// Decompressed is the number of bytes that were decompressed to validate the batch.
	Decompressed int64
	// Recompressed means that the topic's compression.type made the log rewrite a client's batch with another codec.
	Recompressed bool
}

// AppendAsLeader validates b, assigns offsets and the leader epoch in place, and appends it with one
// write. The records are durable once DurableEndOffset exceeds LastOffset. b is modified but not
// retained. On error, no part of b is in the log, and unless the error is ErrStorage, b can be appended again.
//
// A batch of OriginClient goes through recordbatch.ValidateProduce and the rules of the idempotent producer;
// batches of the other origin (one or more in b) are only checked for integrity and fencing. Validation and
// decompression run outside the log's lock.
//
// Errors: ErrCostly, ErrWouldBlock, ErrFencedEpoch, *recordbatch.InvalidError, ErrOutOfOrderSequence, ErrInvalidProducerEpoch,
// ErrInvalidTxnState, ErrTxnNotVerified, ErrTransactionCoordinatorFenced, ErrUnexpectedOffset, ErrStorage (with ErrDiskFull when
// there was no space), ErrLogClosed, and those of the Inspector.
func (l *Log) AppendAsLeader(b []byte, o AppendOptions) (AppendInfo, error) {
	var header [recordbatch.HeaderSize]byte
	copy(header[:], b)
	a := leaderAppend{AppendOptions: o, log: l, info: AppendInfo{LogAppendTime: -1}, relaxedEnd: -1}
	info, err := a.run(b)
	if err != nil && !errors.Is(err, ErrStorage) {
		copy(b, header[:]) // a second validation would reject the log append time of the first
	}
	return info, err
}

// leaderAppend carries one call of AppendAsLeader through its steps: validate, tryAppend, and appendBlocking if that would block.
type leaderAppend struct {
	AppendOptions
	log     *Log
	cfg     *LogConfig
	batches checkedBatches
	valid   Validation // only of a client batch
	info    AppendInfo
	// relaxedEnd is the new durable end offset if the topic's flush policy requires no sync, otherwise -1.
	relaxedEnd int64
}

func (a *leaderAppend) run(b []byte) (AppendInfo, error) {
	l := a.log
	d, open := l.dir(), l.isLoaded() && l.dirState() != DirPending
	switch {
	case a.NoWait && !open:
		return AppendInfo{}, l.wouldBlock(blockedByFile)
	case a.NoWait && a.Origin == OriginClient && !a.writesBriefly(): // even a brief holder of appendMu may hang there
		return AppendInfo{}, l.wouldBlock(blockedByIsolation)
	}
	d.Appends.Begin()
	defer d.Appends.End()
	if !open {
		if err := d.WithSlot(l.prepareForAppends); err != nil {
			return AppendInfo{}, err
		}
	}

	a.cfg = l.cfg.Load()
	if err := a.validate(b); err != nil {
		return AppendInfo{}, err
	}
	reason, err := a.tryAppend()
	switch {
	case reason != notBlocked && a.NoWait:
		err = l.wouldBlock(reason)
	case reason != notBlocked:
		err = l.dir().WithSlot(a.appendBlocking)
	}
	if err != nil {
		return AppendInfo{}, err
	}

	if a.relaxedEnd >= 0 {
		l.advanceDurable(a.relaxedEnd)
	}
	a.info.LeaderEpoch, a.info.Decompressed = a.LeaderEpoch, a.valid.decompressed
	return a.info, nil
}

// prepareForAppends loads the log and creates its directory, if that has not been done.
func (l *Log) prepareForAppends() error {
	if err := l.Load(); err != nil {
		return err
	}
	return l.createDir()
}

// tryAppend appends as a brief holder of appendMu, or returns why that would block. A caller that may block tries this too, so
// that the event loops can go on appending beside it.
func (a *leaderAppend) tryAppend() (blockReason, error) {
	l := a.log
	switch d := l.dir(); {
	case d.Isolated() && !a.NoWait:
		return blockedByIsolation, nil
	case d.Isolated() && a.MayHang:
		if !d.TrySlot() {
			return blockedByLock, nil
		}
		defer d.ReleaseSlot()
	}
	if !a.NoWait {
		l.appendMu.LockBriefly()
	} else if !l.appendMu.TryLockBriefly() {
		return blockedByLock, nil
	}
	defer l.appendMu.Unlock()
	// The checks come first, so that a coordinator learns of an error before it queues its batch for a worker.
	if err := a.assignOffsets(); err != nil || a.info.Duplicate {
		return notBlocked, err
	}
	if !a.writesBriefly() {
		return blockedByIsolation, nil
	}
	reason, err := l.writeAtOnce(a.batches, a.cfg, leading)
	if reason == notBlocked && err == nil {
		a.wrote()
	}
	return reason, err
}

// appendBlocking appends as a holder of appendMu that may wait for the disk.
func (a *leaderAppend) appendBlocking() error {
	l := a.log
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if err := a.assignOffsets(); err != nil || a.info.Duplicate {
		return err
	}
	if err := l.writeIfRoom(a.batches, a.cfg, leading); err != nil {
		return err
	}
	a.wrote()
	return nil
}

// assignOffsets checks the append against the state of the log. It then gives the batches their offsets and leader epoch, or
// finds the offsets of a duplicate. appendMu is held.
func (a *leaderAppend) assignOffsets() error {
	l := a.log
	if err := l.usableLocked(); err != nil {
		return err
	}
	if err := l.AsLeader(a.LeaderEpoch).checkFence(); err != nil {
		return err
	}
	next := l.logEnd.Load()
	if a.AtOffset != nil && *a.AtOffset != next {
		return fmt.Errorf("%w: %s: the log end offset is %d, not %d", ErrUnexpectedOffset, l.tp, next, *a.AtOffset)
	}
	a.info.LogStartOffset = l.logStart.Load()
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
	a.info.FirstOffset = next
	for _, batch := range a.batches.all() {
		batch.SetBaseOffset(next)
		batch.SetPartitionLeaderEpoch(a.LeaderEpoch)
		next = batch.NextOffset()
	}
	a.info.LastOffset = next - 1
	return nil
}

// wrote applies the flush policy to the written batches. appendMu is held.
func (a *leaderAppend) wrote() { a.relaxedEnd = a.log.afterWrite(a.cfg, a.info.LastOffset+1, a.Group) }

// checkProducers checks the producer epochs, sequences and transaction state of the batches. If a
// client batch is a duplicate, it returns the original's offsets.
func (a *leaderAppend) checkProducers() (dup producer.Batch, found bool, err error) {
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
			if err = producers.Check(batch, a.ProduceVersion); err == nil && a.CheckTxn {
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
	a := leaderAppend{AppendOptions: o, log: l, cfg: l.cfg.Load()}
	v, err := a.validateRecords(b, l.env.NowMs())
	return AppendInfo{Decompressed: v.Decompressed}, err
}

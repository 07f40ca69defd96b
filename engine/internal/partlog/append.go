package partlog

import (
	"cmp"
	"fmt"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/producer"
)

// Origin identifies the source of a batch and determines what AppendAsLeader checks.
type Origin int8

const (
	// OriginClient is a producer: exactly one batch, validated as the topic's settings require.
	OriginClient Origin = iota
	// OriginCoordinator is a part of this broker, such as a group or transaction coordinator. It may write markers.
	OriginCoordinator
	// originReplication is another log. The batches have their offsets and leader epochs already.
	originReplication
)

// AppendOptions are the parameters of a leader append.
type AppendOptions struct {
	LeaderEpoch    int32 // stamped on the batches
	Origin         Origin
	ProduceVersion int16 // of the Produce request; 0 if there was none
	// Place is where the caller runs. On a loop, the append fails with ErrWouldBlock unless a write to the page cache is enough.
	Place place.Place
	// MaxDecompressed, if not 0, is the caller's budget: a client batch fails with ErrCostly if its records decompress to more
	// bytes, or need recompression.
	MaxDecompressed int64
	// CheckFirstBatch rejects a client batch with ErrNotFirstBatch if the log does not know its producer, and its sequence is not 0.
	CheckFirstBatch bool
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

// pendingAppend carries one append, of a leader or a follower, through its steps:
//
//	run -> lead or replicate, without a lock -> fastPath or slowPath, with appendMu -> check, write, applyFlushPolicy
type pendingAppend struct {
	AppendOptions
	log     *Log
	role    fenceRole
	cfg     *LogConfig
	batches checkedBatches
	valid   Validation // only of a client batch
	info    AppendInfo
	// relaxedEnd is the new durable end offset if the topic's flush policy requires no sync, otherwise 0.
	relaxedEnd int64
}

// run appends b, and counts the reason if that would block.
func (a *pendingAppend) run(b []byte) (AppendInfo, error) {
	a.info = AppendInfo{LogAppendTime: -1, LeaderEpoch: a.LeaderEpoch}
	err := a.append(b)
	if a.relaxedEnd > 0 {
		a.log.advanceDurable(a.relaxedEnd)
	}
	if reason, blocked := err.(blockReason); blocked {
		a.log.env.blockedAppends[reason].Add(1)
	}
	if err != nil {
		return AppendInfo{}, err
	}
	return a.info, nil
}

func (a *pendingAppend) append(b []byte) error {
	l := a.log
	d, open := l.dir(), l.isLoaded() && l.dirState() != DirPending
	switch {
	case a.Place.MayWait():
	case !open:
		return blockedByFile
	case a.Origin != OriginCoordinator && !l.allowsFastPath(a.Place): // even a fast holder of appendMu may hang there
		return blockedByIsolation
	}
	d.Appends.Begin()
	defer d.Appends.End()
	if a.Origin == originReplication {
		return a.replicate(b, open)
	}
	return a.lead(b, open)
}

// fastPath appends if a write to the page cache is enough, and otherwise returns a blockReason. It never waits for the disk.
func (a *pendingAppend) fastPath() error {
	l := a.log
	if d := l.dir(); a.Place == place.InAttempt && d.Isolated() {
		if !d.TrySlot() {
			return blockedByLock
		}
		defer d.ReleaseSlot()
	}
	if !l.appendMu.LockFast(a.Place) {
		return blockedByLock
	}
	defer l.appendMu.Unlock()
	// The checks come first, so that a coordinator learns of an error before it queues its batch for a worker.
	sum, err := a.check()
	if err != nil || a.info.Duplicate {
		return err
	}
	if !l.allowsFastPath(a.Place) {
		return blockedByIsolation
	}
	s := l.activeLocked()
	f := s.AcquireIfOpen() // so that the pool does not close the files after needsDisk
	if f == nil {
		return blockedByFile
	}
	defer s.Release()
	if err := a.needsDisk(f, sum); err != nil {
		return err
	}
	return a.write(sum, true)
}

// slowPath appends on a worker. It may measure the free space, sync, roll, and open or read files.
func (a *pendingAppend) slowPath() error {
	l := a.log
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	sum, err := a.check()
	if err != nil || a.info.Duplicate {
		return err
	}
	if !l.dir().HasRoom(len(a.batches), l.classOf(a.batches, a.role)) {
		return l.dir().RejectAppend(l.tp, nil)
	}
	err = l.syncOutgrown(sum.last)
	if err == nil && l.mustRoll(a.cfg, sum, int64(len(a.batches))) {
		err = l.rollFor(sum)
	}
	if err != nil {
		return l.appendFailed(err)
	}
	return a.write(sum, false)
}

// check verifies that the batches may continue the log, and sets their offsets in a.info. appendMu is held.
func (a *pendingAppend) check() (sum batchSummary, err error) {
	l := a.log
	if err := cmp.Or(l.usableLocked(), Writer{l, a.role, a.LeaderEpoch}.checkFence()); err != nil {
		return sum, err
	}
	a.info.LogStartOffset = l.logStart.Load()
	if a.Origin == originReplication {
		err = a.checkOffsets()
	} else {
		err = a.assignOffsets()
	}
	if err != nil || a.info.Duplicate {
		return sum, err
	}
	sum = a.batches.summary()
	if !ondisk.FitsSegment(sum.first, sum.last) {
		return sum, fmt.Errorf("%w: %s: offsets %d to %d do not fit one segment", ErrUnexpectedOffset, l.tp, sum.first, sum.last)
	}
	a.info.FirstOffset, a.info.LastOffset = sum.first, sum.last
	return sum, nil
}

// prepareForAppends loads the log and creates its directory, if that has not been done.
func (l *Log) prepareForAppends() error {
	if err := l.Load(); err != nil {
		return err
	}
	return l.createDir()
}

package engine

import (
	"errors"
	"fmt"
	"math"
	"sync"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/engine/vfs"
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
	// appendsAtOnce. It is for event loops.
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
}

// An Inspector judges the contents of records.
type Inspector interface {
	// Inspect returns the error that rejects b, or nil. It runs outside the log's lock, and must fail with
	// recordbatch.ErrDecompressedSize if the records decompress to more than limit bytes.
	Inspect(b recordbatch.Batch, limit int64) error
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
	info, err := l.appendAsLeader(b, &o)
	if err != nil && !errors.Is(err, ErrStorage) {
		copy(b, header[:]) // a second validation would reject the log append time of the first
	}
	return info, err
}

func (l *Log) appendAsLeader(b []byte, o *AppendOptions) (AppendInfo, error) {
	d, open := l.dir(), l.isLoaded() && l.dirState() != dirPending
	if o.NoWait && (!open || o.Origin == OriginClient && !l.writesBriefly(o)) { // before a costly validation
		return AppendInfo{}, ErrWouldBlock
	}
	d.Appends.Begin()
	defer d.Appends.End()
	if !open {
		if err := d.InTurn(l.prepareForAppends); err != nil {
			return AppendInfo{}, err
		}
	}
	cfg := l.cfg.Load()
	appendTime := int64(-1)
	var batches checkedBatches
	var valid recordbatch.Validated
	var err error
	if o.Origin == OriginClient {
		now := l.nowMs()
		valid, err = l.validate(b, cfg, now, o)
		batches = checkedBatches(valid.Batch)
		if cfg.LogAppendTime {
			appendTime = now
		}
	} else {
		batches, err = checkWholeBatches(b)
	}
	// The Inspector may have accepted this batch before. If the producer took the retry for rejected, it
	// would use its sequence numbers again, and those records would be dropped as duplicates.
	var rejection error
	if len(valid.Batch) > 0 && valid.Batch.HasProducerID() && isInvalid(err) {
		rejection, err = err, nil
	}
	if err != nil {
		return AppendInfo{}, err
	}
	info, relaxedEnd, err := l.lockAndAppend(batches, cfg, o, rejection)
	if err != nil {
		return AppendInfo{}, err
	}
	info.Decompressed = valid.Decompressed
	info.Recompressed = o.Origin == OriginClient && valid.Batch.Codec() != recordbatch.Batch(b).Codec()
	if !info.Duplicate {
		info.LogAppendTime = appendTime
	}
	if relaxedEnd >= 0 {
		l.advanceDurable(relaxedEnd)
	}
	return info, nil
}

// prepareForAppends loads the log and creates its directory, if that has not been done.
func (l *Log) prepareForAppends() error {
	if err := l.ensureLoaded(); err != nil {
		return err
	}
	return l.createDir()
}

// lockAndAppend takes appendMu in the way that the caller and the directory allow, and calls appendAndUnlock.
func (l *Log) lockAndAppend(
	b checkedBatches, cfg *LogConfig, o *AppendOptions, rejection error,
) (info AppendInfo, relaxedEnd int64, err error) {
	d := l.dir()
	switch {
	case o.NoWait:
		if o.MayHang && d.Isolated() {
			if !d.TryTurn() {
				return info, -1, ErrWouldBlock
			}
			defer d.EndTurn()
		}
		if !l.appendMu.TryLockBriefly() {
			return info, -1, ErrWouldBlock
		}
		return l.appendAndUnlock(b, cfg, o, rejection)
	case !d.Isolated(): // a worker tries the brief way too, so that the event loops can go on appending beside it
		l.appendMu.LockBriefly()
		if info, relaxedEnd, err = l.appendAndUnlock(b, cfg, o, rejection); !errors.Is(err, ErrWouldBlock) {
			return info, relaxedEnd, err
		}
	}
	err = d.InTurn(func() (err error) {
		l.appendMu.Lock()
		info, relaxedEnd, err = l.appendAndUnlock(b, cfg, o, rejection)
		return err
	})
	return info, relaxedEnd, err
}

func isInvalid(err error) bool {
	_, ok := errors.AsType[*recordbatch.InvalidError](err)
	return ok
}

// validateOptions pools the options, which would otherwise be the only allocation of an append.
var validateOptions = sync.Pool{New: func() any { return new(recordbatch.ValidateOptions) }}

// A batch may decompress to the largest of minDecompressedLimit bytes, decompressedFactor times
// max.message.bytes, and maxRatio times its own size. This is far more than real producers need, and
// it limits the cost of a decompression bomb. The minimum is high because the Java producer fills
// batches by estimated compressed size, and can pack tens of MiB of identical records into a few KiB.
const (
	minDecompressedLimit = 64 << 20
	decompressedFactor   = 4
	maxRatio             = 256
)

func maxDecompressed(batch int, cfg *LogConfig) int64 {
	limit := max(minDecompressedLimit, decompressedFactor*int64(cfg.MaxMessageBytes), maxRatio*int64(batch))
	return min(limit, recordbatch.DefaultMaxDecompressed)
}

// costly reports whether validating the client batch b may be slow: it needs recompression, or its
// record count is too high to fit in limit bytes. The real size is known only after decompression.
func costly(b []byte, cfg *LogConfig, limit int64) bool {
	batch, _, err := recordbatch.Next(b)
	if err != nil {
		return false
	}
	if cfg.CompressionType.Target(batch.Codec()) != batch.Codec() {
		return true
	}
	return batch.Codec() != recordbatch.CodecNone && int64(batch.Count()) > limit/recordbatch.MinRecordSize
}

// validate checks a client batch. The result may be a new buffer instead of b. With an error, there is
// a result only if the error is the Inspector's.
func (l *Log) validate(b []byte, cfg *LogConfig, now int64, a *AppendOptions) (recordbatch.Validated, error) {
	limit := maxDecompressed(len(b), cfg)
	quick := a.MaxDecompressed > 0 && a.MaxDecompressed < limit
	if quick {
		limit = a.MaxDecompressed
		if costly(b, cfg, limit) {
			return recordbatch.Validated{}, ErrCostly
		}
	}
	o := validateOptions.Get().(*recordbatch.ValidateOptions)
	defer validateOptions.Put(o)
	*o = l.topicRules(cfg, now)
	o.ProduceVersion, o.MaxDecompressed = a.ProduceVersion, limit
	v, err := recordbatch.ValidateProduce(b, o)
	if err == nil && a.Inspector != nil {
		err = a.Inspector.Inspect(v.Batch, limit)
	}
	if quick && errors.Is(err, recordbatch.ErrDecompressedSize) {
		return recordbatch.Validated{}, ErrCostly
	}
	return v, err
}

// topicRules returns what the topic's settings require of a client batch at the time now (ms).
func (l *Log) topicRules(cfg *LogConfig, now int64) recordbatch.ValidateOptions {
	return recordbatch.ValidateOptions{
		Topic: l.tp.Topic, Partition: l.tp.Partition,
		MaxBatchBytes: cfg.MaxMessageBytes, MaxRecordBytes: cfg.MaxRecordBytes, MaxSegmentBytes: cfg.SegmentBytes,
		NowMs: now, CheckTimestamps: true, BeforeMaxMs: cfg.BeforeMaxMs, AfterMaxMs: cfg.AfterMaxMs,
		LogAppendTime: cfg.LogAppendTime, Compacted: cfg.Compact, HeaderOnly: cfg.HeaderOnly,
		Compression: cfg.CompressionType, Level: cfg.CompressionLevel,
	}
}

// ChecksHeaderOnly reports whether AppendAsLeader would now take the compressed client batch b without
// decompressing it.
func (l *Log) ChecksHeaderOnly(b []byte) bool {
	cfg := l.cfg.Load()
	if !cfg.HeaderOnly {
		return false
	}
	batch, _, err := recordbatch.Next(b)
	o := l.topicRules(cfg, l.nowMs())
	return err == nil && o.SkipsRecords(batch)
}

// appendAndUnlock does the part of a leader's append that needs appendMu, and releases it. A brief holder gets
// ErrWouldBlock only for batches that have passed all checks. relaxedEnd is the new durable end offset if the
// topic's flush policy requires no sync, otherwise -1. rejection, if not nil, is the error unless b is a duplicate.
func (l *Log) appendAndUnlock(
	b checkedBatches, cfg *LogConfig, o *AppendOptions, rejection error,
) (info AppendInfo, relaxedEnd int64, err error) {
	defer l.appendMu.Unlock()
	if err := l.usableLocked(); err != nil {
		return info, -1, err
	}
	if err := l.admit(leading, o.LeaderEpoch); err != nil {
		return info, -1, err
	}
	if o.AtOffset != nil && *o.AtOffset != l.logEnd.Load() {
		return info, -1, fmt.Errorf("%w: %s: the log end offset is %d, not %d", ErrUnexpectedOffset, l.tp, l.logEnd.Load(), *o.AtOffset)
	}
	brief, class := l.appendMu.brief(), l.classOf(b, leading)
	if !brief && !l.dir().HasRoom(len(b), class) {
		return info, -1, l.dir().RejectAppend(l.tp, nil)
	}
	dup, found, err := l.checkProducers(b, o)
	if rejection != nil && !found {
		return info, -1, rejection
	}
	if err != nil {
		return info, -1, fmt.Errorf("%s: %w", l.tp, err)
	}
	if found {
		return AppendInfo{
			FirstOffset: dup.FirstOffset(), LastOffset: dup.LastOffset, LogAppendTime: dup.Timestamp,
			LogStartOffset: l.logStart.Load(), LeaderEpoch: o.LeaderEpoch, Duplicate: true,
		}, -1, nil
	}
	first := l.logEnd.Load()
	next := first
	for _, batch := range b.all() {
		batch.SetBaseOffset(next)
		batch.SetPartitionLeaderEpoch(o.LeaderEpoch)
		next = batch.NextOffset()
	}
	if brief {
		s := l.activeLocked()
		f := s.AcquireIfOpen() // so that the pool does not close the files after the check
		if f == nil {
			return info, -1, ErrWouldBlock
		}
		defer s.Release()
		if !l.writesBriefly(o) || !l.appendsAtOnce(f, b, cfg, class) {
			return info, -1, ErrWouldBlock
		}
	}
	if err := l.write(b, cfg); err != nil {
		return info, -1, err
	}
	info = AppendInfo{
		FirstOffset: first, LastOffset: next - 1, LogAppendTime: -1, LogStartOffset: l.logStart.Load(), LeaderEpoch: o.LeaderEpoch,
	}
	return info, l.afterWrite(cfg, next, o.Group), nil
}

// appendsAtOnce reports whether appending b takes nothing but writes to open files whose last pages are cached:
// no roll, no sync, no open, no read and no query of the free space. f is the file of the active segment. appendMu is held.
func (l *Log) appendsAtOnce(f vfs.File, b checkedBatches, cfg *LogConfig, class disk.Class) bool {
	s, first := l.activeLocked(), recordbatch.Batch(b)
	if n, _ := recordbatch.PeekSize(b); n < len(b) {
		return false
	}
	if first.IsControl() {
		if marker, _ := first.TxnMarker(); !marker.Commit { // an abort goes to the transaction index
			return false
		}
	}
	sum := b.summary()
	return s.AppendsAtOnce(f, l.nowMs()) && !l.mustRoll(cfg, sum, int64(len(b))) && len(l.outgrownBy(sum.last)) == 0 &&
		l.m.fs.HasSpares() && l.dir().KnownToFit(len(b), class)
}

// checkProducers checks the producer epochs, sequences and transaction state of the batches. If a
// client batch is a duplicate, it returns the original's offsets.
func (l *Log) checkProducers(b checkedBatches, o *AppendOptions) (dup producer.Batch, found bool, err error) {
	producers := l.withoutForeign(l.producers)
	for _, batch := range b.all() {
		switch {
		case !batch.HasProducerID():
		case batch.IsControl():
			if err = producers.CheckMarker(batch); err == nil {
				err = producers.CheckMarkerEpoch(batch, o.MarkerVersion)
			}
		case o.Origin == OriginClient:
			producers.ForgetNow(l.foreignEnd())
			if dup, found = producers.Duplicate(batch); found {
				return dup, true, nil
			}
			if err = producers.Check(batch, o.ProduceVersion); err == nil && o.CheckTxn {
				err = producers.CheckBegin(batch, o.TxnGuard)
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

// AppendAsFollower appends batches exactly as the leader wrote them, including offsets and epochs. b
// holds one or more batches; a trailing partial batch is ignored. Offsets may have gaps but must not
// be below the log end offset. leaderEpoch is the epoch of the leader that b was fetched from; no
// batch may have a newer one.
//
// Errors: ErrFencedEpoch, ErrUnexpectedOffset, *recordbatch.InvalidError, ErrStorage, ErrLogClosed. On
// error, no part of b is in the log, unless b reaches 2^31 offsets past the log end: then its first batches may be.
func (l *Log) AppendAsFollower(b []byte, leaderEpoch int32) (AppendInfo, error) {
	return l.appendStored(b, following, leaderEpoch, nil)
}

// AppendRestored is AppendAsFollower for a leader that copies its records from a backup or from another cluster.
func (l *Log) AppendRestored(b []byte, leaderEpoch int32) error {
	_, err := l.appendStored(b, leading, leaderEpoch, nil)
	return err
}

// appendStored implements AppendAsFollower for a log in the given role. g may be nil.
func (l *Log) appendStored(b []byte, role fenceRole, leaderEpoch int32, g *CommitGroup) (AppendInfo, error) {
	appends := &l.dir().Appends
	appends.Begin()
	defer appends.End()
	if err := l.prepareForAppends(); err != nil {
		return AppendInfo{}, err
	}
	batches, err := checkBatches(b)
	if err != nil {
		return AppendInfo{}, err
	}
	if len(batches) == 0 {
		end := l.logEnd.Load()
		return AppendInfo{
			FirstOffset: end, LastOffset: end - 1, LogAppendTime: -1, LogStartOffset: l.logStart.Load(), LeaderEpoch: leaderEpoch,
		}, nil
	}
	appendPart := func(part checkedBatches) (AppendInfo, error) {
		info, relaxedEnd, err := l.appendFollowerLocked(part, role, leaderEpoch, l.cfg.Load(), g)
		if err == nil && relaxedEnd >= 0 {
			l.advanceDurable(relaxedEnd)
		}
		return info, err
	}
	sum := batches.summary()
	if ondisk.FitsSegment(l.logEnd.Load(), sum.last) {
		return appendPart(batches)
	}
	// Together, the batches could leave a gap that only the last of them justifies, and a truncation could remove that one.
	var info AppendInfo
	for _, batch := range batches.all() {
		if info, err = appendPart(checkedBatches(batch)); err != nil {
			break
		}
	}
	info.FirstOffset = sum.first
	return info, err
}

func (l *Log) appendFollowerLocked(
	b checkedBatches, role fenceRole, leaderEpoch int32, cfg *LogConfig, g *CommitGroup,
) (info AppendInfo, relaxedEnd int64, err error) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if err := l.usableLocked(); err != nil {
		return info, -1, err
	}
	if err := l.admit(role, leaderEpoch); err != nil {
		return info, -1, err
	}
	if !l.dir().HasRoom(len(b), l.classOf(b, role)) {
		return info, -1, l.dir().RejectAppend(l.tp, nil)
	}
	next := l.logEnd.Load()
	info = AppendInfo{FirstOffset: -1, LogAppendTime: -1, LogStartOffset: l.logStart.Load(), LeaderEpoch: leaderEpoch}
	for _, batch := range b.all() {
		if batch.BaseOffset() < next {
			return info, -1, fmt.Errorf("%w: %s: batch starts at offset %d, but the log end offset is %d",
				ErrUnexpectedOffset, l.tp, batch.BaseOffset(), next)
		}
		if batch.PartitionLeaderEpoch() > leaderEpoch {
			return info, -1, fmt.Errorf("%w: %s: batch has leader epoch %d, which is newer than the leader's epoch %d",
				ErrFencedEpoch, l.tp, batch.PartitionLeaderEpoch(), leaderEpoch)
		}
		if info.FirstOffset < 0 {
			info.FirstOffset = batch.BaseOffset()
		}
		next = batch.NextOffset()
	}
	info.LastOffset = next - 1
	if err := l.write(b, cfg); err != nil {
		return info, -1, err
	}
	return info, l.afterWrite(cfg, next, g), nil
}

// write appends b, whose offsets are final, to the active segment, rolling first if needed. It updates
// indexes, producer state, epochs and offsets only after the bytes are in the file. appendMu is held; for a
// brief holder, appendsAtOnce has found that no roll or sync is due.
func (l *Log) write(b checkedBatches, cfg *LogConfig) error {
	sum := b.summary()
	if !ondisk.FitsSegment(sum.first, sum.last) {
		return fmt.Errorf("%w: %s: offsets %d to %d do not fit one segment", ErrUnexpectedOffset, l.tp, sum.first, sum.last)
	}
	if err := l.syncOutgrown(sum.last); err != nil {
		return l.appendFailed(err)
	}
	if !l.appendMu.brief() && l.mustRoll(cfg, sum, int64(len(b))) {
		if err := l.rollFor(sum); err != nil {
			return l.appendFailed(err)
		}
	}
	s := l.activeLocked()
	opened := s.File() == nil
	f, err := s.AcquireToWrite()
	if err != nil {
		return l.appendFailed(err)
	}
	defer s.Release()
	// The spares come before an append that ties up another descriptor. A relaxed log does so until it is synced.
	tiesUp := opened || cfg.FlushMessages != 1 && !s.Dirty()
	if err := l.m.fs.KeepSpares(); err != nil && tiesUp && l.spaceClass() != disk.ForMetadata {
		return l.appendFailed(err)
	}
	start := s.Size()
	if n, err := f.WriteAt(b, start); err != nil {
		// Only this request fails, unless its bytes cannot be removed. The removal is synced at once, because the segment may
		// get no later sync: a crash would then bring back a torn batch in the middle of the log.
		if vfs.IsDiskFull(err) && n > 0 {
			if err := s.CutTorn(start); err != nil {
				return l.dir().Fail(fmt.Errorf("removal of a partial append to %s: %w", l.tp, err))
			}
		}
		return l.appendFailed(err)
	}
	now := l.nowMs()
	s.NoteAppend(b, now, sum.maxTimestamp)
	if err := l.noteBatches(s, b, start, cfg, now); err != nil {
		// The batches are written and applied, but an index write failed: the disk is failing.
		return l.dir().Fail(fmt.Errorf("append to %s: %w", l.tp, err))
	}
	l.changed = true
	l.unsnapshotted += int64(len(b))
	l.viewMu.Lock()
	l.publishAppend(s, b, start, sum)
	l.viewMu.Unlock()
	l.dir().appended(len(b), now)
	return nil
}

// noteBatches adds written batches to the indexes, producer state and leader epochs. appendMu is held.
func (l *Log) noteBatches(s *segment.Segment, b checkedBatches, position int64, cfg *LogConfig, nowMs int64) error {
	var firstErr error
	end := l.logEnd.Load()
	for from, batch := range b.all() {
		at := ondisk.BatchInfoOf(batch, position+from, int64(len(batch)))
		if err := s.Index(at, cfg.IndexIntervalBytes); err != nil && firstErr == nil {
			firstErr = err
		}
		l.epochs.assign(batch.PartitionLeaderEpoch(), end)
		end = at.LastOffset + 1
		if l.producers.Apply(batch); batch.HasProducerID() {
			l.producers.Touch(batch.ProducerID(), nowMs)
		}
	}
	for _, t := range l.producers.TakeAborted() {
		if err := s.Txns.Append(t); err != nil && firstErr == nil {
			firstErr = err
		}
		l.noteAborted(t.LastOffset)
	}
	return firstErr
}

// publishAppend makes written batches visible to readers. appendMu and viewMu are held.
func (l *Log) publishAppend(s *segment.Segment, b checkedBatches, position int64, sum batchSummary) {
	for from, batch := range b.all() {
		l.recent.add(newRecentBatch(batch, position+from))
	}
	s.Publish(position + int64(len(b)))
	l.commits.Wrote(s, position)
	l.noteTransactions()
	l.publishOffsets(l.logStart.Load(), l.highWatermark.Load(), sum.last+1)
}

// appendFailed classifies the error of an operation that has left the log unchanged; see disk.Dir.WriteFailed.
func (l *Log) appendFailed(err error) error {
	if vfs.IsDiskFull(err) {
		return l.dir().RejectAppend(l.tp, err)
	}
	return l.dir().WriteFailed(fmt.Errorf("append to %s: %w", l.tp, err))
}

// afterWrite applies the topic's flush policy and requests a commit round if needed, through g, which
// may be nil. It returns the new durable end offset for a relaxed log, otherwise -1. appendMu is held.
func (l *Log) afterWrite(cfg *LogConfig, end int64, g *CommitGroup) (relaxedEnd int64) {
	if cfg.FlushMessages == 1 {
		g.request(l)
		return -1
	}
	if l.m.pool.Crowded() {
		l.m.freeDescriptors()
	}
	if cfg.FlushMessages == math.MaxInt64 && cfg.FlushMs == math.MaxInt64 {
		return end // no sync is planned, so early writeback gains nothing: leave it to the kernel
	}
	if end-l.commits.End() >= cfg.FlushMessages {
		g.request(l)
	} else {
		l.dir().committer.ScheduleWriteback(l.activeLocked(), relaxedWriteback)
		l.scheduleFlush(cfg)
	}
	return end
}

// scheduleFlush enforces flush.ms. A log has at most one timer, and only while it has unflushed data.
func (l *Log) scheduleFlush(cfg *LogConfig) {
	if cfg.FlushMs == math.MaxInt64 || l.flushScheduled.Swap(true) {
		return
	}
	l.m.janitor.After(msDuration(cfg.FlushMs), func() {
		l.flushScheduled.Store(false)
		l.requestCommit()
	})
}

// relaxedWriteback is the threshold for topics that sync only occasionally (flush.messages, flush.ms). Topics that never
// sync leave writeback to the kernel.
const relaxedWriteback = 8 << 20

package partlog

import (
	"cmp"
	"fmt"

	"kserver/engine/internal/ondisk"
)

// AppendAsFollower appends batches exactly as the leader wrote them, including offsets and epochs. b
// holds one or more batches; a trailing partial batch is ignored. Offsets may have gaps but must not
// be below the log end offset. leaderEpoch is the epoch of the leader that b was fetched from; no
// batch may have a newer one.
//
// Errors: ErrFencedEpoch, ErrUnexpectedOffset, *recordbatch.InvalidError, ErrStorage, ErrLogClosed. On
// error, no part of b is in the log, unless b reaches 2^31 offsets past the log end: then its first batches may be.
func (l *Log) AppendAsFollower(b []byte, leaderEpoch int32) (AppendInfo, error) {
	return l.AsFollower(leaderEpoch).append(b, nil)
}

// AppendRestored is AppendAsFollower for a leader that copies its records from a backup or from another cluster.
func (l *Log) AppendRestored(b []byte, leaderEpoch int32) error {
	_, err := l.AsLeader(leaderEpoch).append(b, nil)
	return err
}

// append implements AppendAsFollower and AppendRestored. g may be nil.
func (w Writer) append(b []byte, g *CommitGroup) (AppendInfo, error) {
	l := w.log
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
			FirstOffset: end, LastOffset: end - 1, LogAppendTime: -1, LogStartOffset: l.logStart.Load(), LeaderEpoch: w.epoch,
		}, nil
	}
	appendPart := func(part checkedBatches) (AppendInfo, error) {
		l.appendMu.Lock()
		return w.appendAndUnlock(part, g)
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

// tryAppend implements TryAppendAsFollower.
func (w Writer) tryAppend(b []byte, g *CommitGroup) (AppendInfo, error) {
	l := w.log
	switch {
	case !l.isLoaded() || l.dirState() == DirPending:
		return AppendInfo{}, l.wouldBlock(blockedByFile)
	case l.Isolated():
		return AppendInfo{}, l.wouldBlock(blockedByIsolation)
	}
	batches, err := checkBatches(b)
	if err != nil || len(batches) == 0 {
		return AppendInfo{}, cmp.Or(err, ErrWouldBlock)
	}
	appends := &l.dir().Appends
	appends.Begin()
	defer appends.End()
	if !l.appendMu.TryLockBriefly() {
		return AppendInfo{}, l.wouldBlock(blockedByLock)
	}
	return w.appendAndUnlock(batches, g)
}

// appendAndUnlock appends as either kind of holder of appendMu.
func (w Writer) appendAndUnlock(b checkedBatches, g *CommitGroup) (AppendInfo, error) {
	l, cfg := w.log, w.log.cfg.Load()
	relaxedEnd := int64(-1)
	info, err := w.check(b)
	if err == nil {
		err = w.write(b, cfg)
	}
	if err == nil {
		relaxedEnd = l.afterWrite(cfg, info.LastOffset+1, g)
	}
	l.appendMu.Unlock()
	if relaxedEnd >= 0 {
		l.advanceDurable(relaxedEnd)
	}
	return info, err
}

func (w Writer) write(b checkedBatches, cfg *LogConfig) error {
	l := w.log
	if !l.appendMu.brief() {
		return l.writeIfRoom(b, cfg, w.role)
	}
	reason, err := l.writeAtOnce(b, cfg, w.role)
	if reason != notBlocked {
		return l.wouldBlock(reason)
	}
	return err
}

// check returns the offsets of b if it may continue the log. appendMu is held.
func (w Writer) check(b checkedBatches) (info AppendInfo, _ error) {
	l := w.log
	if err := l.usableLocked(); err != nil {
		return info, err
	}
	if err := w.checkFence(); err != nil {
		return info, err
	}
	next := l.logEnd.Load()
	info = AppendInfo{FirstOffset: -1, LogAppendTime: -1, LogStartOffset: l.logStart.Load(), LeaderEpoch: w.epoch}
	for _, batch := range b.all() {
		if batch.BaseOffset() < next {
			return info, fmt.Errorf("%w: %s: batch starts at offset %d, but the log end offset is %d",
				ErrUnexpectedOffset, l.tp, batch.BaseOffset(), next)
		}
		if batch.PartitionLeaderEpoch() > w.epoch {
			return info, fmt.Errorf("%w: %s: batch has leader epoch %d, which is newer than the leader's epoch %d",
				ErrFencedEpoch, l.tp, batch.PartitionLeaderEpoch(), w.epoch)
		}
		if info.FirstOffset < 0 {
			info.FirstOffset = batch.BaseOffset()
		}
		next = batch.NextOffset()
	}
	info.LastOffset = next - 1
	return info, nil
}

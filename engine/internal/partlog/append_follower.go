package partlog

import (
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
		info, relaxedEnd, err := w.appendPart(part, l.cfg.Load(), g)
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

func (w Writer) appendPart(b checkedBatches, cfg *LogConfig, g *CommitGroup) (info AppendInfo, relaxedEnd int64, err error) {
	l := w.log
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if err := l.usableLocked(); err != nil {
		return info, -1, err
	}
	if err := w.checkFence(); err != nil {
		return info, -1, err
	}
	if !l.dir().HasRoom(len(b), l.classOf(b, w.role)) {
		return info, -1, l.dir().RejectAppend(l.tp, nil)
	}
	next := l.logEnd.Load()
	info = AppendInfo{FirstOffset: -1, LogAppendTime: -1, LogStartOffset: l.logStart.Load(), LeaderEpoch: w.epoch}
	for _, batch := range b.all() {
		if batch.BaseOffset() < next {
			return info, -1, fmt.Errorf("%w: %s: batch starts at offset %d, but the log end offset is %d",
				ErrUnexpectedOffset, l.tp, batch.BaseOffset(), next)
		}
		if batch.PartitionLeaderEpoch() > w.epoch {
			return info, -1, fmt.Errorf("%w: %s: batch has leader epoch %d, which is newer than the leader's epoch %d",
				ErrFencedEpoch, l.tp, batch.PartitionLeaderEpoch(), w.epoch)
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

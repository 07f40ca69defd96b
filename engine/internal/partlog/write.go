package partlog

import (
	"fmt"
	"math"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

// write appends the batches, whose offsets are final, to the active segment. It updates indexes, producer state, epochs and offsets only
// after the bytes are in the file. appendMu is held, and no roll or sync is due.
func (a *pendingAppend) write(sum batchSummary, lastPageCached bool) error {
	l, b, cfg := a.log, a.batches, a.cfg
	s := l.activeLocked()
	opened := s.File() == nil
	f, err := s.AcquireToWrite()
	if err != nil {
		return l.appendFailed(err)
	}
	defer s.Release()
	// The spare descriptors come before an append that ties up another one. A relaxed log does so until it is synced.
	tiesUp := opened || (cfg.FlushMessages != 1 && !s.Dirty())
	if err := l.env.FS.KeepSpares(); err != nil && tiesUp && l.spaceClass() != disk.ForMetadata {
		return l.appendFailed(err)
	}
	start, now := s.Size(), l.env.NowMs()
	if !lastPageCached && !s.Fresh(start, now) { // to append to a page that is missing, the kernel reads it
		ondisk.BeforeRead(f, start, 1)
	}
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
	s.NoteAppend(b, now, sum.maxTimestamp)
	ondisk.MarksOf(f).Wrote(start, start+int64(len(b)), sum.last+1)
	if err := l.noteBatches(s, b, start, cfg, now); err != nil {
		// The batches are written and applied, but an index write failed: the disk is failing.
		return l.dir().Fail(fmt.Errorf("append to %s: %w", l.tp, err))
	}
	l.changed = true
	l.snapshots.appended += int64(len(b))
	l.viewMu.Lock()
	l.publishAppend(s, b, start, sum)
	l.viewMu.Unlock()
	l.dir().Owner.Appended(len(b), now)
	a.applyFlushPolicy(sum.last + 1)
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
		l.producers.Apply(batch)
		if batch.HasProducerID() {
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
	l.unstable.update(l.producers)
	l.publishOffsets(l.logStart.Load(), l.highWatermark.Load(), sum.last+1)
}

// appendFailed classifies the error of an operation that has left the log unchanged; see disk.Dir.WriteFailed.
func (l *Log) appendFailed(err error) error {
	if vfs.IsDiskFull(err) {
		return l.dir().RejectAppend(l.tp, err)
	}
	return l.dir().WriteFailed(fmt.Errorf("append to %s: %w", l.tp, err))
}

// applyFlushPolicy requests a commit round for the records before end, if the topic's settings need one. appendMu is held.
func (a *pendingAppend) applyFlushPolicy(end int64) {
	l, cfg := a.log, a.cfg
	if cfg.FlushMessages == 1 {
		a.Group.request(l)
		return
	}
	a.relaxedEnd = end
	if l.env.Pool.Crowded() {
		l.env.FreeDescriptors()
	}
	switch {
	case cfg.FlushMessages == math.MaxInt64 && cfg.FlushMs == math.MaxInt64:
		// No sync is planned, so early writeback gains nothing: leave it to the kernel.
	case end-l.commits.End() >= cfg.FlushMessages:
		a.Group.request(l)
	default:
		l.dir().Committer.ScheduleWriteback(l.activeLocked(), relaxedWriteback)
		l.scheduleFlush(cfg)
	}
}

// scheduleFlush enforces flush.ms. A log has at most one timer, and only while it has unflushed data.
func (l *Log) scheduleFlush(cfg *LogConfig) {
	if cfg.FlushMs == math.MaxInt64 || l.flushScheduled.Swap(true) {
		return
	}
	l.env.Janitor.After(MsDuration(cfg.FlushMs), func() {
		l.flushScheduled.Store(false)
		l.requestCommit()
	})
}

// relaxedWriteback is the threshold for topics that sync only occasionally (flush.messages, flush.ms). Topics that never
// sync leave writeback to the kernel.
const relaxedWriteback = 8 << 20

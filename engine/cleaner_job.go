package engine

import (
	"errors"
	"fmt"
	"slices"

	"kserver/engine/internal/compact"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
)

// clean compacts a log returned by pick. Errors: errCleaningAborted, ErrCorrupt, ErrStorage and other I/O errors.
func (c *logCleaner) clean(w *compact.Compactor, t logToClean) error {
	l, cfg, settings, now := t.log, t.log.Config(), c.config(), c.m.nowMs()
	job := compact.Job{
		Segments:   slices.DeleteFunc(slices.Clone(l.segmentList()), func(s *segment.Segment) bool { return s.Base >= t.upTo }),
		FirstDirty: t.firstDirty, UpTo: t.upTo, EndsLog: l.lastStable.Load() <= t.upTo, NowMs: now, SkewMs: max(0, now-c.m.reachedMs()),
		SegmentBytes: cfg.SegmentBytes, SegmentIndexBytes: cfg.SegmentIndexBytes, IndexIntervalBytes: cfg.IndexIntervalBytes,
		DeleteRetentionMs: cfg.DeleteRetentionMs,
		MapBytes:          settings.mapBytes(), LoadFactor: settings.LoadFactor, BufferBytes: settings.bufferBytes(),
		Pool: c.m.pool, Logger: c.m.logger.With("topic", l.tp.Topic, "partition", l.tp.Partition), Owner: cleanedLog{l, c, t.aborts},
	}
	if len(job.Segments) == 0 {
		return fmt.Errorf("%w: retention deleted the segments first", errCleaningAborted)
	}
	if err := l.dir().syncRelaxed(false, l); err != nil { // a record may replace a durable one only if it is durable too
		return err
	}
	if err := l.saveEpochs(); err != nil {
		return err
	}
	r, err := w.Run(job)
	if cfg.erasesInTime() && r.RecordsKept < r.RecordsRead {
		l.dir().renewJournal()
	}
	if c.stats.add(&r); errors.Is(err, compact.ErrWrite) {
		err = l.cleanedWriteError(err)
	}
	if err != nil {
		return err
	}
	if err := l.dir().setCleaned(&t, r.End); err != nil {
		return err
	}
	c.noteHeld(l, r.Held)
	c.noteExpiry(l, r.NextExpiryMs)
	job.Logger.Info("compacted a log", "from", t.firstDirty, "to", r.End,
		"bytesRead", r.BytesRead, "bytesWritten", r.BytesWritten, "recordsRead", r.RecordsRead, "recordsKept", r.RecordsKept,
		"recordsWithoutKey", r.RecordsWithoutKey, "mapUtilization", r.MapUtilization, "ms", l.nowMs()-job.NowMs)
	return nil
}

func (s *cleanerCounters) add(r *compact.Result) {
	s.bytesRead.Add(r.BytesRead)
	s.bytesWritten.Add(r.BytesWritten)
	s.recordsRead.Add(r.RecordsRead)
	s.recordsKept.Add(r.RecordsKept)
	s.invalidRecords.Add(r.RecordsWithoutKey)
}

// cleanedLog implements compact.Owner.
type cleanedLog struct {
	*Log
	cleaner *logCleaner
	aborts  int64 // as in logToClean
}

func (l cleanedLog) LastBatches() map[int64]producer.LastBatch { return l.lastOfProducers() }

func (l cleanedLog) FullyReplicated() bool { return l.fullyReplicated() }

func (l cleanedLog) CheckRoom(n int) error { return l.dir().CheckRoom(int64(n), disk.ForUpkeep) }

func (l cleanedLog) Swap(s *segment.Segment, old []*segment.Segment) error {
	return l.swapIn(s, old, l.aborts)
}

// Step throttles I/O, and checks whether the cleaning must stop.
func (l cleanedLog) Step(n int) error {
	if n > 0 {
		l.cleaner.throttle.Wait(l.m.cfg.Clock, n, l.cleaner.stopping)
		l.dir().device.Share(int64(n))
	}
	select {
	case <-l.cleaner.stopping:
		return fmt.Errorf("%w: the cleaner is stopping", errCleaningAborted)
	default:
	}
	if l.cleanAborts.Load() != l.aborts {
		return errCleaningAborted
	}
	return l.dir().Offline()
}

// cleanedWriteError handles a write error during compaction. See disk.Dir.WriteFailed.
func (l *Log) cleanedWriteError(err error) error {
	switch {
	case err == nil, errors.Is(err, errCleaningAborted), errors.Is(err, ErrStorage):
		return err
	case errors.Is(l.Err(), ErrLogClosed): // its directory has been renamed
		return fmt.Errorf("%w: %w", errCleaningAborted, l.Err())
	}
	return l.dir().WriteFailed(fmt.Errorf("compaction of %s: %w", l.tp, err))
}

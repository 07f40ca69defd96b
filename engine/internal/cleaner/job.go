package cleaner

import (
	"errors"
	"fmt"
	"slices"

	"kserver/engine/internal/compact"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/segment"
)

// compact runs the job for a task, and checkpoints its result.
func (c *Cleaner) compact(w *compact.Compactor, t Task) error {
	l, cfg, settings, now := t.log, t.log.Config(), c.config(), c.env.NowMs()
	job := compact.Job{
		Segments:   slices.DeleteFunc(slices.Clone(l.SegmentList()), func(s *segment.Segment) bool { return s.Base >= t.upTo }),
		FirstDirty: t.firstDirty, UpTo: t.upTo, EndsLog: l.LastStableOffset() <= t.upTo, NowMs: now, SkewMs: max(0, now-c.env.ReachedMs()),
		SegmentBytes: cfg.SegmentBytes, SegmentIndexBytes: cfg.SegmentIndexBytes, IndexIntervalBytes: cfg.IndexIntervalBytes,
		DeleteRetentionMs: cfg.DeleteRetentionMs,
		MapBytes:          settings.mapBytes(), LoadFactor: settings.LoadFactor, BufferBytes: settings.bufferBytes(),
		Pool: c.env.Pool, Logger: l.Logger(), Owner: cleanedLog{l, c},
	}
	if len(job.Segments) == 0 {
		return fmt.Errorf("%w: retention deleted the segments first", partlog.ErrCleaningAborted)
	}
	if err := l.Prepare(); err != nil {
		return err
	}
	r, err := w.Run(job)
	if cfg.ErasesInTime() && r.RecordsKept < r.RecordsRead {
		l.Home().RenewJournal()
	}
	c.stats.add(&r)
	if errors.Is(err, compact.ErrWrite) {
		err = l.WriteError(err)
	}
	if err != nil {
		return err
	}
	if err := l.Finish(r.End); err != nil {
		return err
	}
	c.noteHeld(l, r.Held)
	c.noteExpiry(l.Log, r.NextExpiryMs)
	job.Logger.Info("compacted a log", "from", t.firstDirty, "to", r.End,
		"bytesRead", r.BytesRead, "bytesWritten", r.BytesWritten, "recordsRead", r.RecordsRead, "recordsKept", r.RecordsKept,
		"recordsWithoutKey", r.RecordsWithoutKey, "mapUtilization", r.MapUtilization, "ms", c.env.NowMs()-job.NowMs)
	return nil
}

func (s *counters) add(r *compact.Result) {
	s.bytesRead.Add(r.BytesRead)
	s.bytesWritten.Add(r.BytesWritten)
	s.recordsRead.Add(r.RecordsRead)
	s.recordsKept.Add(r.RecordsKept)
	s.invalidRecords.Add(r.RecordsWithoutKey)
}

// cleanedLog implements compact.Owner.
type cleanedLog struct {
	partlog.Cleaning
	cleaner *Cleaner
}

func (l cleanedLog) CheckRoom(n int) error { return l.Home().CheckRoom(int64(n), disk.ForUpkeep) }

// Step throttles I/O, and checks whether the cleaning must stop.
func (l cleanedLog) Step(n int) error {
	if n > 0 {
		l.cleaner.throttle.Wait(l.cleaner.env.Clock, n, l.cleaner.stopping)
		l.Home().Device.Share(int64(n))
	}
	select {
	case <-l.cleaner.stopping:
		return fmt.Errorf("%w: the cleaner is stopping", partlog.ErrCleaningAborted)
	default:
	}
	if l.Aborted() {
		return partlog.ErrCleaningAborted
	}
	return l.Home().Offline()
}

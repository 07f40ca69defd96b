package partlog

import (
	"errors"
	"fmt"
	"hash/fnv"
	"path/filepath"
	"slices"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

// mustRoll reports whether an append of n bytes must not go to the active segment. It corresponds to Kafka's
// LogSegment.shouldRoll. appendMu is held.
func (l *Log) mustRoll(cfg *LogConfig, sum batchSummary, n int64) bool {
	s := l.activeLocked()
	if !ondisk.FitsSegment(s.Base, sum.last) {
		return true
	}
	size := s.Size()
	return size > 0 && (size > int64(cfg.SegmentBytes)-n || s.IndexFull(cfg.SegmentIndexBytes) || l.tooOld(s, cfg, sum.maxTimestamp))
}

// rollFor rolls a new segment for an append. appendMu is held.
func (l *Log) rollFor(sum batchSummary) error {
	// The new segment starts where this one ends, even if the batches leave a gap: recovery relies on
	// contiguous segments to detect loss. The exception is an append that would not fit such a segment.
	// It does not fit the active one either, and that is how ondisk.GapAllowed recognizes the gap.
	base := l.logEnd.Load()
	if !ondisk.FitsSegment(base, sum.last) {
		base = sum.first
	}
	return l.roll(base)
}

// outgrownBy returns the segments that offset is the log's first not to fit, unless they and their successors are known to be on
// disk. appendMu is held.
func (l *Log) outgrownBy(offset int64) (outgrown []*segment.Segment) {
	last := l.logEnd.Load() - 1
	for _, s := range l.segments[segment.IndexOf(l.segments, last-ondisk.MaxRelativeOffset):] {
		if ondisk.FitsSegment(s.Base, offset) {
			break
		}
		if ondisk.FitsSegment(s.Base, last) && (s == l.activeLocked() || s.Bound() >= l.commits.RecoveryPoint()) {
			outgrown = append(outgrown, s)
		}
	}
	return outgrown
}

// syncOutgrown is called before offset appears in a batch or in the name of a segment. Recovery then accepts a gap after the segments
// that it does not fit, so a crash must no longer lose their ends, or the names of their successors. appendMu is held.
func (l *Log) syncOutgrown(offset int64) error {
	outgrown := l.outgrownBy(offset)
	if len(outgrown) == 0 {
		return nil
	}
	for _, s := range outgrown {
		if _, err := s.AcquireToWrite(); err != nil { // the first segment has no file before its first batch
			return err
		}
		err := s.Sync()
		s.Release()
		if err != nil {
			return err
		}
	}
	return l.env.FS.SyncDir(l.path)
}

// tooOld applies segment.ms.
func (l *Log) tooOld(s *segment.Segment, cfg *LogConfig, maxTimestamp int64) bool {
	limit := cfg.SegmentMs
	if cfg.Compact && cfg.MaxCompactionLagMs > 0 {
		limit = min(limit, cfg.MaxCompactionLagMs) // the active segment is not compacted (KIP-354)
	}
	return s.Age(maxTimestamp, l.env.NowMs) > limit-rollJitter(l.tp, min(cfg.SegmentJitterMs, limit), s.Base)
}

// rollJitter returns a value below bound, so that logs created together do not roll at the same time. It
// depends only on the segment's name, so that it needs neither state nor a random source.
func rollJitter(tp TopicPartition, bound, base int64) int64 {
	if bound == 0 {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(tp.String()))
	_, _ = h.Write([]byte(ondisk.OffsetFileName(base)))
	return int64(h.Sum64() % uint64(bound))
}

// roll seals the active segment and makes base the first offset of a new one. An error leaves the log as it
// was. appendMu is held.
func (l *Log) roll(base int64) error {
	old := l.activeLocked()
	if err := l.syncOutgrown(base); err != nil {
		return err
	}
	if err := l.markContiguous(); err != nil {
		return err
	}
	if l.cfg.Load().Compact && l.noGapsFrom.Load() == NoOffset {
		l.markNoGaps(old.Base)
	}
	next, err := l.env.Pool.Create(l.path, base, l.env.NowMs())
	if err != nil {
		return err
	}
	if err := old.Seal(); err != nil {
		next.Abandon()
		// If the file came back after a crash, it would begin inside the segment that stays active.
		if err := errors.Join(l.env.FS.Remove(next.Path()), l.env.FS.SyncDir(l.path)); err != nil {
			return l.dir().Fail(err)
		}
		return err
	}
	l.addSegment(next)
	if l.producers.Len() > 0 || l.producers.SnapshotAt >= 0 {
		// A missing snapshot only makes recovery read more, so a full disk does not fail the roll.
		if err := l.snapshot(); err != nil && !vfs.IsExhausted(err) {
			return err
		}
	}
	return nil
}

// Seal rolls the active segment unless it is empty, so that its records can be uploaded.
//
// Errors: ErrStorage, with ErrDiskFull if there was no space; ErrLogClosed.
func (l *Log) Seal() error {
	if err := l.Load(); err != nil {
		return err
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if err := l.usableLocked(); err != nil || l.activeLocked().Size() == 0 {
		return err
	}
	l.changed = true
	if err := l.roll(l.logEnd.Load()); err != nil {
		return l.dir().ChangeFailed(fmt.Errorf("roll of %s: %w", l.tp, err))
	}
	return nil
}

// markContiguous is called before a segment is created after the active one. It ensures that recovery can
// tell if a crash keeps the new segment, and loses the end or the whole of the active one.
//
// Kafka leaves gaps between segments, so a gap proves a loss only among segments that kserver has rolled.
// A recovery point says that of all later segments. A log without one gets a file that says so.
func (l *Log) markContiguous() error {
	base, unnamed := l.activeLocked().Base, l.commits.HasNewSegments() && len(l.segments) == 1
	if base < l.contiguousFrom {
		if err := vfs.WriteFile(l.env.FS, contiguousPath(l.path, base), nil); err != nil {
			return err
		}
	} else if !unnamed { // the loss of a segment that is not the first shows as a gap
		return nil
	}
	if err := l.env.FS.SyncDir(l.path); err != nil {
		return err
	}
	l.contiguousFrom = min(l.contiguousFrom, base)
	return nil
}

func contiguousPath(dir string, base int64) string {
	return filepath.Join(dir, ondisk.OffsetFileName(base)+ondisk.ContiguousSuffix)
}

// loadContiguous sets contiguousFrom, and removes the files that a recovery point has made unnecessary.
func (l loader) loadContiguous(marks []int64, recoveryPoint int64) {
	l.contiguousFrom = slices.Min(append(marks, NoOffset))
	if recoveryPoint == 0 {
		return
	}
	l.contiguousFrom = 0
	if l.loadState() != unrecovered { // recovery changes as little as it can
		for _, base := range marks {
			_ = l.env.FS.Remove(contiguousPath(l.path, base)) // the next load tries again
		}
	}
}

// addSegment publishes a new active segment. appendMu is held.
func (l *Log) addSegment(s *segment.Segment) {
	l.viewMu.Lock()
	l.activeLocked().SetBound(s.Base)
	l.segments = append(l.segments[:len(l.segments):len(l.segments)], s)
	l.commits.CreatedSegment()
	l.viewMu.Unlock()
}

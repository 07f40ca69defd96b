package partlog

import (
	"fmt"
	"path/filepath"
	"slices"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

// Each of our segments begins where the previous one ends, even after compaction, which keeps the header of a segment's last batch.
// So a gap between two segments means that a file is missing. Kafka does leave such gaps in a compacted log, and any log may once
// have been Kafka's. A compacted log therefore has a mark (ondisk.NoGapsName): the segment from which it was seen to have none.
//
//	set      by a roll, at the active segment, and by checkGaps
//	lowered  by checkGaps, as far as the segments are contiguous
//	raised   durably before retention deletes segments, so that a mark below the first segment shows a loss too
//	removed  by a full truncation, and at startup if Kafka has used the log directory
//
// Otherwise the mark is not synced. A log that loses it accepts the gaps that it has, and gets a new one.

// checkGap distinguishes a compaction gap from a missing segment when neither s nor next has a batch at the offset. It returns
// ErrCorrupt unless a roll has left the gap, or Kafka's compaction may have.
func (r logRead) checkGap(s, next *segment.Segment) error {
	l := r.log
	marked := s.Base >= l.noGapsFrom.Load()
	if s.GapKnown() || (!marked && l.cfg.Load().Compact) {
		return nil
	}
	if !r.here.MayWait() {
		return ErrWouldBlock
	}
	if allowed, err := s.GapAllowed(next); err != nil {
		return err
	} else if allowed {
		s.MarkGapKnown()
		return nil
	}
	end, whole, err := s.Contiguous()
	if err != nil {
		return err
	}
	if neverCompacted := whole && l.dir().CleanedTo(l.tp) == 0; marked || neverCompacted {
		return gapError(s, end, next)
	}
	s.MarkGapKnown()
	return nil
}

func gapError(s *segment.Segment, end int64, next *segment.Segment) error {
	return fmt.Errorf("%w: %s ends at offset %d, the next segment begins at %d, and no batch contains offset %[3]d",
		ErrCorrupt, s.Path(), end, next.Base)
}

// checkGapsSoon looks for missing segments of a log that was just loaded, so that it is repaired before a reader finds them.
func (l *Log) checkGapsSoon() {
	if len(l.segments) > 1 && (l.cfg.Load().Compact || l.noGapsFrom.Load() != NoOffset) {
		l.dir().Upkeep.After(0, func() { _ = l.checkGaps() }) // it reports damage, and a later read gets the other errors
	}
}

// checkGaps returns ErrCorrupt if a segment is missing after the mark, and lowers the mark otherwise. It reads the end of each segment.
func (l *Log) checkGaps() error {
	aborts, mark, segments := l.cleanAborts.Load(), l.noGapsFrom.Load(), l.segmentList()
	first := len(segments) - 1
	for ; first > 0; first-- {
		s, next := segments[first-1], segments[first]
		end, contiguous, err := endsAt(s, next)
		if err != nil {
			return l.readFailed(err)
		}
		if contiguous || next.Base <= l.logStart.Load() {
			continue
		}
		if s.Base < mark {
			break
		}
		err = l.readFailed(gapError(s, end, next))
		l.suspect(max(end, l.logStart.Load()), 1, err)
		return err
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	unchanged := l.usableLocked() == nil && l.cleanAborts.Load() == aborts && slices.Contains(l.segments, segments[first])
	if unchanged && segments[first].Base < mark {
		l.markNoGaps(segments[first].Base)
	}
	return nil
}

// endsAt returns the offset after the last batch of s, and whether next continues there or after a gap that a roll has left.
func endsAt(s, next *segment.Segment) (end int64, contiguous bool, err error) {
	if _, end, err = s.EndBelow(next.Base); err != nil || end == next.Base {
		return end, true, err
	}
	contiguous, err = s.GapAllowed(next)
	return end, contiguous, err
}

// lostStart returns ErrCorrupt if the segments from the checkpointed start up to the first one cannot have been deleted on purpose.
// It must not look at the segments, which a load may be replacing.
func (l *Log) lostStart(start, first int64) error {
	if cfg := l.cfg.Load(); !cfg.Compact || cfg.Delete || max(start, l.noGapsFrom.Load()) >= first {
		return nil
	}
	return fmt.Errorf("%w: the log starts at offset %d, but its first segment begins at %d", ErrCorrupt, start, first)
}

// raiseNoGaps moves the mark to the i-th segment if it is below that, and reports whether it was. appendMu is held.
func (l *Log) raiseNoGaps(i int) bool {
	below := l.usableLocked() == nil && l.noGapsFrom.Load() < l.segments[i].Base
	if below {
		l.markNoGaps(l.segments[i].Base)
	}
	return below
}

// markNoGaps sets or moves the mark. A log whose mark cannot be written has none. appendMu is held.
func (l *Log) markNoGaps(base int64) {
	var err error
	if old := l.noGapsFrom.Load(); old == NoOffset {
		err = vfs.WriteFile(l.env.FS, l.noGapsPath(base), nil)
	} else {
		err = l.env.FS.Rename(l.noGapsPath(old), l.noGapsPath(base))
	}
	if err != nil {
		_ = l.unmarkNoGaps() // that needs no space, and the next write finds a failed disk
		return
	}
	l.noGapsFrom.Store(base)
}

// unmarkNoGaps removes the mark, if there is one. appendMu is held.
func (l *Log) unmarkNoGaps() error {
	if old := l.noGapsFrom.Swap(NoOffset); old != NoOffset {
		if err := l.env.FS.Remove(l.noGapsPath(old)); !vfs.IsNotExist(err) {
			return err
		}
	}
	return nil
}

func (l *Log) noGapsPath(base int64) string { return filepath.Join(l.path, ondisk.NoGapsName(base)) }

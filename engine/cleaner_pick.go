package engine

import (
	"cmp"
	"errors"
	"fmt"

	"kserver/engine/internal/segment"
)

// logToClean is a log and its cleanable range, like Kafka's LogToClean.
type logToClean struct {
	log    *Log
	aborts int64 // Log.cleanAborts when the range was computed
	// firstDirty is the first offset that is not compacted yet. upTo, a segment's base offset, is the
	// first offset that must not be compacted.
	firstDirty, upTo int64
	clean, cleanable int64 // bytes of segments below firstDirty, and from there to upTo
	expired          bool  // see tombstonesExpired
	overdue          bool  // a record has waited for max.compaction.lag.ms
}

// ratio is the share of the bytes that were not compacted yet.
func (t *logToClean) ratio() float64 {
	return float64(t.cleanable) / float64(t.clean+t.cleanable)
}

// due applies min.cleanable.dirty.ratio and max.compaction.lag.ms (KIP-354).
func (t *logToClean) due() bool {
	return t.expired || t.cleanable > 0 && (t.overdue || t.ratio() > t.log.cfg.Load().MinCleanableRatio)
}

// pick chooses the log that needs compaction most, and marks it as in progress.
func (c *logCleaner) pick() (best logToClean, found bool) {
	c.pickMu.Lock()
	defer c.pickMu.Unlock()
	now := c.m.nowMs()
	loads := backgroundLoads
	c.forgetExpiries()
	for _, l := range c.m.Logs() {
		if !c.candidate(l, &loads) {
			continue
		}
		c.m.logBackgroundError(l.sealOverdue(now))
		t, err := l.toClean(now, c.tombstonesExpired(l, now))
		if err != nil {
			if l.cleanAborts.Load() == t.aborts && !errors.Is(err, segment.ErrGone) && !errors.Is(err, ErrStorage) {
				c.done(t, fmt.Errorf("cannot find the range to compact: %w", err))
			}
			continue
		}
		// A later pin has all records in whose favour this range is compacted.
		if t.due() && l.detachPins(noOffset) && (!found || cmp.Or(cmp.Compare(t.ratio(), best.ratio()), best.log.tp.Compare(l.tp)) > 0) {
			best, found = t, true
		}
	}
	if found {
		c.mu.Lock()
		c.inProgress[best.log] = true
		c.mu.Unlock()
	}
	return best, found
}

// candidate reports whether a log is eligible for compaction. loads is the remaining budget of logs to
// load.
func (c *logCleaner) candidate(l *Log, loads *int) bool {
	if !l.cfg.Load().Compact || c.m.mover.copying.Load() == l || l.dir().Offline() != nil {
		return false
	}
	c.mu.Lock()
	busy := c.stopped || c.inProgress[l] || c.uncleanable[l] != nil
	c.mu.Unlock()
	return !busy && l.loadForBackground(loads)
}

// working reports whether a thread is compacting the log. If not, none starts while a move copies it.
func (c *logCleaner) working(l *Log) bool {
	c.pickMu.Lock()
	defer c.pickMu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inProgress[l]
}

// toClean finds the range to compact at the time now (ms). Kafka's LogCleanerManager.cleanableOffsets and
// maxCompactionDelay.
//
// The range ends at a segment boundary. It excludes offsets from the last stable offset on, the active
// segment, and segments with a record newer than min.compaction.lag.ms or LogConfig.CompactionDelayMs.
func (l *Log) toClean(now int64, expired bool) (t logToClean, err error) {
	t = logToClean{log: l, aborts: l.cleanAborts.Load()}
	cfg := l.cfg.Load()
	if cfg.Mirror && l.snapshotUnreplicated() { // a failover may still replace a commit marker by an abort
		return t, nil
	}
	cleaned := l.dir().cleanedTo(l.tp)
	segments := l.segmentList()
	sealed := segments[:len(segments)-1]
	start, end := l.localStart(), l.logEnd.Load()
	if t.firstDirty = cleaned; cleaned < start || cleaned > end {
		t.firstDirty = start
	}
	upTo := min(l.lastStable.Load(), segments[len(segments)-1].Base)
	if s := segments[segment.IndexOf(segments, upTo)]; s.Base < upTo {
		upTo = s.Base
	}
	earliest := int64(noOffset)
	for i, s := range sealed {
		if segments[i+1].Base <= t.firstDirty {
			continue
		}
		if s.Base >= upTo {
			break
		}
		if cfg.CompactionDelayMs > 0 && segments[i+1].FirstWrite() > now-cfg.CompactionDelayMs {
			upTo = s.Base
			break
		}
		if cfg.MinCompactionLagMs > 0 {
			from, err := s.RetentionTimestamp()
			if err != nil {
				return t, err
			}
			if from > l.m.reachedMs()-cfg.MinCompactionLagMs {
				upTo = s.Base
				break
			}
		}
		if cfg.erasesInTime() {
			ts, err := s.FirstTimestamp()
			if err != nil {
				return t, err
			}
			if earliest = min(earliest, s.FirstWrite()); ts > 0 { // a record may have no timestamp, or one in the future
				earliest = min(earliest, ts)
			}
		}
	}
	t.upTo = max(upTo, t.firstDirty)
	t.overdue = earliest < now-cfg.MaxCompactionLagMs
	for i, s := range sealed {
		size := s.Size()
		if s.Base < t.firstDirty {
			t.clean += size
		}
		if t.firstDirty < t.upTo && s.Base < t.upTo && segments[i+1].Base > t.firstDirty {
			t.cleanable += size
		}
	}
	t.expired = expired && t.clean > 0 && t.upTo == upTo
	return t, nil
}

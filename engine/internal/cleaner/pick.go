package cleaner

import (
	"cmp"
	"errors"
	"fmt"

	"kserver/engine/internal/partlog"
	"kserver/engine/internal/segment"
)

// Task is a log and its cleanable range, like Kafka's LogToClean.
type Task struct {
	log partlog.Cleaning
	// firstDirty is the first offset that is not compacted yet. upTo, a segment's base offset, is the
	// first offset that must not be compacted.
	firstDirty, upTo int64
	clean, cleanable int64 // bytes of segments below firstDirty, and from there to upTo
	expired          bool  // see tombstonesExpired
	overdue          bool  // a record has waited for max.compaction.lag.ms
}

// ratio is the share of the bytes that were not compacted yet.
func (t *Task) ratio() float64 {
	return float64(t.cleanable) / float64(t.clean+t.cleanable)
}

// due applies min.cleanable.dirty.ratio and max.compaction.lag.ms (KIP-354).
func (t *Task) due() bool {
	switch {
	case t.expired:
		return true
	case t.cleanable <= 0:
		return false
	}
	return t.overdue || t.ratio() > t.log.SharedConfig().MinCleanableRatio
}

// before orders tasks by their ratios, and then by name.
func (t *Task) before(other *Task) bool {
	return cmp.Or(cmp.Compare(t.ratio(), other.ratio()), other.log.TopicPartition().Compare(t.log.TopicPartition())) > 0
}

// Pick chooses the log that needs compaction most, and marks it as in progress.
func (c *Cleaner) Pick() (best Task, found bool) {
	c.pickMu.Lock()
	defer c.pickMu.Unlock()
	now := c.env.NowMs()
	loads := partlog.BackgroundLoads
	c.forgetExpiries()
	for _, l := range c.host.Logs() {
		if !c.candidate(partlog.ViewOf(l), &loads) {
			continue
		}
		c.env.LogBackgroundError(sealOverdue(partlog.ViewOf(l), now))
		t, err := c.toClean(partlog.BeginCleaning(l), now)
		if err != nil {
			if !t.log.Aborted() && !errors.Is(err, segment.ErrGone) && !errors.Is(err, partlog.ErrStorage) {
				c.done(t, fmt.Errorf("cannot find the range to compact: %w", err))
			}
			continue
		}
		// A later pin has all records in whose favour this range is compacted.
		if t.due() && t.log.DetachPins() && (!found || t.before(&best)) {
			best, found = t, true
		}
	}
	if found {
		c.mu.Lock()
		c.inProgress[best.log.Log.TopicPartition()] = true
		c.mu.Unlock()
	}
	return best, found
}

// candidate reports whether a log is eligible for compaction. loads is the remaining budget of logs to
// load.
func (c *Cleaner) candidate(l partlog.View, loads *int) bool {
	if !l.SharedConfig().Compact || c.host.Moving(l.Log) || l.Home().Offline() != nil {
		return false
	}
	c.mu.Lock()
	busy := c.stopped || c.inProgress[l.Log.TopicPartition()] || c.uncleanable[l.Log] != nil
	c.mu.Unlock()
	return !busy && l.LoadForBackground(loads)
}

// Working reports whether a thread is compacting the log. If not, none starts while a move copies it.
func (c *Cleaner) Working(l *partlog.Log) bool {
	c.pickMu.Lock()
	defer c.pickMu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inProgress[l.TopicPartition()]
}

// toClean finds the range to compact at the time now (ms). Kafka's LogCleanerManager.cleanableOffsets and
// maxCompactionDelay.
//
// The range ends at a segment boundary. It excludes offsets from the last stable offset on, the active
// segment, and segments with a record newer than min.compaction.lag.ms or LogConfig.CompactionDelayMs.
func (c *Cleaner) toClean(l partlog.Cleaning, now int64) (t Task, err error) {
	t = Task{log: l}
	expired := c.tombstonesExpired(l, now)
	cfg := l.SharedConfig()
	if cfg.Mirror && l.SnapshotUnreplicated() { // a failover may still replace a commit marker by an abort
		return t, nil
	}
	cleaned := l.Home().CleanedTo(l.TopicPartition())
	segments := l.SegmentList()
	sealed := segments[:len(segments)-1]
	start, end := l.LocalLogStartOffset(), l.LogEndOffset()
	t.firstDirty = cleaned
	if cleaned < start || cleaned > end {
		t.firstDirty = start
	}
	upTo := min(l.LastStableOffset(), segments[len(segments)-1].Base)
	if s := segments[segment.IndexOf(segments, upTo)]; s.Base < upTo {
		upTo = s.Base
	}
	earliest := int64(partlog.NoOffset)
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
			if from > c.env.ReachedMs()-cfg.MinCompactionLagMs {
				upTo = s.Base
				break
			}
		}
		if cfg.ErasesInTime() {
			ts, err := s.FirstTimestamp()
			if err != nil {
				return t, err
			}
			earliest = min(earliest, s.FirstWrite())
			if ts > 0 { // a record may have no timestamp, or one in the future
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

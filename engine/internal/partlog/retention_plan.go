package partlog

import (
	"kserver/engine/internal/segment"
	"kserver/internal/planted"
)

// SetSourceStart lets retention delete the records of a mirror below offset. It is not stored.
func (l *Log) SetSourceStart(offset int64) { l.tier.ensure().sourceStart.Store(offset) }

// RetentionEnd returns the offset from which records stay, whatever their age and the size of the log.
func (l *Log) RetentionEnd() int64 {
	if !l.cfg.Load().Mirror {
		return NoOffset
	}
	return max(l.logStart.Load(), l.tier.get().sourceStart.Load())
}

// retentionPlan is what retention does to a log.
type retentionPlan struct {
	deletable int   // how many of the oldest segments may be deleted
	end       int64 // the offset after those of them that are past the total limits
	start     int64 // the log start offset without them
	// localEnd is the end of the segments that are past a limit, whether they are uploaded or not.
	localEnd int64
	// seal means that the active segment outlivesTimestamps. Or it is past a local limit, and must be sealed to be uploaded. As in Kafka,
	// that waits until the earlier segments are uploaded: a roll at each check could add segments faster than a slow store takes them.
	seal bool
}

// plan applies the limits to the segments below the offset upTo. The store has the offsets below uploaded. appendMu is held.
func (r retention) plan(uploaded, upTo int64) (plan retentionPlan, err error) {
	l := r.log
	if err := l.usableLocked(); err != nil {
		return plan, err
	}
	cfg, now := l.cfg.Load(), l.env.ReachedMs()
	plan.start = l.logStart.Load()
	maxMs, maxBytes := cfg.RetentionMsAt(now), int64(-1)
	if cfg.Delete {
		maxBytes = cfg.RetentionBytes
	}
	// Records expire in offset order, so an old segment waits for newer timestamps in the remote part.
	if remote := l.tier.remote(); remote != nil && plan.start < remote.end && now-remote.maxTimestamp <= maxMs {
		maxMs = -1
	}
	since := (*segment.Segment).RetentionTimestamp
	if cfg.CountsFromAppend(now) {
		since, plan.seal = r.timestampOrAppend, r.outlivesTimestamps(cfg, now)
	}
	plan.deletable, err = r.pastLimits(0, min(upTo, l.RetentionEnd()), now, maxMs, maxBytes, since)
	if err != nil {
		return plan, err
	}
	if plan.deletable > 0 {
		plan.end = r.segmentEnd(plan.deletable - 1)
		plan.start = max(plan.start, plan.end)
	}
	if !cfg.Tiered {
		return plan, nil
	}
	now = l.env.NowMs() // the store keeps these records, so a doubtful clock need not fill the disk
	since = func(s *segment.Segment) (int64, error) { return s.LocalRetentionTimestamp(now) }
	past, err := r.pastLimits(plan.deletable, upTo, now, cfg.LocalRetentionMs, cfg.LocalRetentionBytes, since)
	if err != nil || past == 0 {
		return plan, err
	}
	plan.localEnd = r.segmentEnd(past - 1)
	for plan.deletable < past && (r.segmentEnd(plan.deletable) <= uploaded || planted.Is(planted.DeletedBeforeUpload)) {
		plan.deletable++
	}
	plan.seal = plan.seal || (past == len(l.segments) && plan.deletable == past-1)
	return plan, nil
}

// pastLimits returns the index of the first segment, from the index from on, that must stay under the
// given limits, or ends after upTo. A negative limit is none. since returns the time from which a
// segment's age counts. appendMu is held.
func (r retention) pastLimits(from int, upTo, now, maxMs, maxBytes int64, since func(*segment.Segment) (int64, error)) (int, error) {
	l := r.log
	var left int64
	for _, s := range l.segments[from:] {
		left += s.Size()
	}
	start, upTo := l.logStart.Load(), min(upTo, l.highWatermark.Load())
	for i := from; i < len(l.segments); i++ {
		s := l.segments[i]
		size, end := s.Size(), r.segmentEnd(i)
		if emptyActive := i+1 == len(l.segments) && size == 0; end > upTo || emptyActive {
			return i, nil
		}
		expired := false
		if maxMs >= 0 {
			ts, err := since(s)
			if err != nil {
				return 0, err
			}
			expired = now-ts > maxMs
		}
		left -= size
		if tooMuch := maxBytes >= 0 && left >= maxBytes; !expired && !tooMuch && end > start {
			return i, nil
		}
	}
	return len(l.segments), nil
}

// segmentEnd returns the offset after the i-th segment. appendMu is held.
func (r retention) segmentEnd(i int) int64 {
	l := r.log
	if i+1 < len(l.segments) {
		return l.segments[i+1].Base
	}
	return l.logEnd.Load()
}

// LocalRetentionEnd returns the offset below which local retention deletes the segments once they are
// uploaded. It is at most LocalLogStartOffset if there are none. It may block on the disk.
func (l *Log) LocalRetentionEnd() int64 {
	if l.awaitLoaded() != nil {
		return 0
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	plan, _ := retention{l}.plan(l.tier.uploaded(), NoOffset) // the next retention check reports the error
	return plan.localEnd
}

package engine

import (
	"errors"
	"maps"
	"math"
	"time"
)

// People rely on max.compaction.lag.ms to erase personal data. In Kafka only new records roll a segment and start a compaction, so
// nothing is erased from an idle log. Here the passing of time does both.

// sealOverdue rolls an active segment whose first record was written too long ago. Record timestamps do not count, or a producer of
// old records would have the whole log compacted without a pause.
func (l *Log) sealOverdue(now int64) error {
	segments := l.segmentList()
	if s := segments[len(segments)-1]; s.Size() == 0 || now-s.FirstWrite() <= l.cfg.Load().MaxCompactionLagMs {
		return nil
	}
	if err := l.Seal(); !errors.Is(err, ErrLogClosed) {
		return err
	}
	return nil
}

// tombstoneExpiry is what the cleaner knows of a log's tombstones, whose keys may be personal data too. Times are in ms.
type tombstoneExpiry struct {
	checked int64 // the last compaction, or before that the last roll or write: a restart must not begin the wait again
	next    int64 // compact.Result.NextExpiryMs, or 0 if it is unknown
}

// tombstonesExpired reports whether a log may have expired tombstones, and was not compacted for max.compaction.lag.ms.
func (c *logCleaner) tombstonesExpired(l *Log, now int64) bool {
	lag := l.cfg.Load().MaxCompactionLagMs
	if lag == math.MaxInt64 || !l.fullyReplicated() { // the tombstones would stay
		return false
	}
	segments := l.segmentList()
	c.mu.Lock()
	defer c.mu.Unlock()
	e, known := c.expiries[l]
	if !known {
		c.expiries[l] = tombstoneExpiry{checked: segments[len(segments)-1].FirstWrite()}
	}
	return known && c.m.reachedMs() >= e.next && now-e.checked > max(lag, c.cfg.Backoff.Milliseconds())
}

func (c *logCleaner) noteExpiry(l *Log, next int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.expiries[l]; known {
		c.expiries[l] = tombstoneExpiry{l.nowMs(), next}
	}
}

// forgetExpiries drops the logs that were deleted.
func (c *logCleaner) forgetExpiries() {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.expiries, func(l *Log, _ tombstoneExpiry) bool { return c.deleted(l) })
}

// renewalInterval is the least time between two renewals of a journal. Each writes all its files once.
const renewalInterval = time.Hour

// journalRenewal returns a function that schedules a renewal of the directory's journal. Erased records stay in its files until they
// are overwritten, which on a quiet node is never.
func (d *logDir) journalRenewal() (schedule func()) {
	var next time.Time // of the last renewal, or of the one that is scheduled
	return d.upkeep.Coalesce(0, func() {
		if now := d.Clock.Now(); !next.After(now) {
			wait := max(0, next.Add(renewalInterval).Sub(now))
			next = now.Add(wait)
			d.upkeep.After(wait, d.committer.Renew)
		}
	})
}

// erasesInTime reports whether the topic is compacted and sets max.compaction.lag.ms.
func (c *LogConfig) erasesInTime() bool { return c.Compact && c.MaxCompactionLagMs < math.MaxInt64 }

package cleaner

import (
	"errors"
	"maps"
	"math"

	"kserver/engine/internal/partlog"
)

// People rely on max.compaction.lag.ms to erase personal data. In Kafka only new records roll a segment and start a compaction, so
// nothing is erased from an idle log. Here the passing of time does both.

// sealOverdue rolls an active segment whose first record was written too long ago. Record timestamps do not count, or a producer of
// old records would have the whole log compacted without a pause.
func sealOverdue(l partlog.View, now int64) error {
	segments := l.SegmentList()
	if s := segments[len(segments)-1]; s.Size() == 0 || now-s.FirstWrite() <= l.SharedConfig().MaxCompactionLagMs {
		return nil
	}
	if err := l.Seal(); !errors.Is(err, partlog.ErrLogClosed) {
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
func (c *Cleaner) tombstonesExpired(l partlog.Cleaning, now int64) bool {
	lag := l.SharedConfig().MaxCompactionLagMs
	if lag == math.MaxInt64 || !l.FullyReplicated() { // the tombstones would stay
		return false
	}
	segments := l.SegmentList()
	c.mu.Lock()
	defer c.mu.Unlock()
	e, known := c.expiries[l.Log]
	if !known {
		c.expiries[l.Log] = tombstoneExpiry{checked: segments[len(segments)-1].FirstWrite()}
	}
	return known && c.env.ReachedMs() >= e.next && now-e.checked > max(lag, c.cfg.Backoff.Milliseconds())
}

func (c *Cleaner) noteExpiry(l *partlog.Log, next int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.expiries[l]; known {
		c.expiries[l] = tombstoneExpiry{c.env.NowMs(), next}
	}
}

// forgetExpiries drops the logs that were deleted.
func (c *Cleaner) forgetExpiries() {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.expiries, func(l *partlog.Log, _ tombstoneExpiry) bool { return deleted(l) })
}

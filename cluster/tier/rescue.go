package tier

import (
	"errors"
	"slices"
	"time"

	"kserver/cluster/tier/backup"
	"kserver/engine"
)

// A deletion takes effect at once, and does not wait for the store. The leader pins the records that the store lacks just before,
// and uploads them before its manifest follows the log start. So a copy can bring back all that was deleted. Like the last upload
// of a deleted topic, this yields to a nearly full disk, and ends with the task, or if it fails for backup.DeletionTimeout.

// rescue is a pin whose records are uploaded without waiting for a recovery point.
type rescue struct {
	*engine.Pinned
	began time.Time
}

var errUndecided = errors.New("a transaction stays open")

// beforeDeletion is called before the log start rises to an offset.
func (t *task) beforeDeletion(offset int64) {
	if !t.current() || offset <= max(t.stored.Load(), t.raised.Load()) {
		return
	}
	retention, _, knownAt := t.m.points.retentionFor(t)
	keepsNothing := !knownAt.IsZero() && retention == 0
	if !keepsNothing && !t.settings.Load().CopyDisabled && !t.replica.Leadership().Rehearsal && !t.replica.Restoring() {
		t.rescueBelow(offset)
	}
}

// rescueBelow begins the upload of at least the records below an offset.
func (t *task) rescueBelow(offset int64) {
	end := t.log.LastStableOffset() // unlike offset, it is the end of a batch
	if end < offset || end > t.log.FirstOpenTxnOffset() {
		end = t.log.HighWatermark()
	}
	t.shareMu.Lock()
	covered := slices.ContainsFunc(t.rescues, func(r *rescue) bool { return r.End >= offset })
	if !covered && t.ctx.Err() == nil {
		t.rescues = append(t.rescues, &rescue{engine.UploadsOf(t.log).PinTo(end), t.now()})
	}
	t.shareMu.Unlock()
	t.wake()
}

// firstRescue returns the oldest rescue, or nil.
func (t *task) firstRescue() *rescue {
	t.shareMu.Lock()
	defer t.shareMu.Unlock()
	if len(t.rescues) == 0 {
		return nil
	}
	return t.rescues[0]
}

// endRescue ends the oldest rescue. Only a step, or the release of the task, calls it.
func (t *task) endRescue() {
	t.shareMu.Lock()
	defer t.shareMu.Unlock()
	t.rescues[0].Release()
	t.rescues = slices.Delete(t.rescues, 0, 1)
}

// giveUpRescue is endRescue for records that the store lacks.
func (t *task) giveUpRescue(cause error) {
	if r := t.firstRescue(); r.Start < t.log.LogStartOffset() && t.m.warnings.Allow(OpRetention, t.now()) {
		t.logger().Error("gave up the upload of deleted records: a restore will lack them", "below", r.End, "err", cause)
	}
	t.endRescue()
}

// giveUpOldRescues ends the rescues whose time is over.
func (t *task) giveUpOldRescues(cause error) {
	for r := t.firstRescue(); r != nil && t.now().Sub(r.began) >= backup.DeletionTimeout; r = t.firstRescue() {
		t.giveUpRescue(cause)
	}
}

// uploadRescue uploads the next part of the oldest rescue, or gives it up.
func (l *leader) uploadRescue(r *rescue, from int64) (time.Duration, error) {
	if wait := l.quotaWait(); wait > 0 {
		return wait, nil
	}
	sealed, err := r.Open(from)
	delay := min(minBackoff, l.m.cfg.Interval)
	if sealed != nil {
		defer sealed.Range.Release()
		delay, err = l.uploadSealed(from, sealed)
	} else if err == nil {
		l.giveUpOldRescues(errUndecided)
	}
	_, damaged := errors.AsType[*damageError](err) // a deletion is the way past damage
	gone := errors.Is(err, engine.ErrOffsetOutOfRange) || (err != nil && r.Err() != nil)
	if gone || damaged || errors.Is(err, engine.ErrCorrupt) {
		l.giveUpRescue(err)
		return 0, nil
	}
	return delay, err
}

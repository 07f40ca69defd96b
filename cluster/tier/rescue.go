package tier

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"kserver/cluster/tier/backup"
	"kserver/engine"
	"kserver/internal/clock"
)

// A deletion takes effect at once, and does not wait for the store. The leader pins the records that the store lacks just before,
// and uploads them before its manifest follows the log start. So a copy can bring back all that was deleted. Like the last upload
// of a deleted topic, this yields to a nearly full disk, and ends with the task, or if it fails for backup.DeletionTimeout.
//
// For a compacted partition the upload is a snapshot, which even a former leader completes. It is taken only if the deletion passes
// the end of the last snapshot, so ordinary retention causes none. One is also taken when the topic begins to compact more.

// rescue is a pin whose records are uploaded without waiting for a recovery point.
type rescue struct {
	*engine.Pinned
	began time.Time
	// keep is true for a snapshot that stays in the store as a whole, because compaction is about to remove some of its records.
	keep bool
}

// maxShutdownWait is how long a shutdown waits for rescues, and shutdownPoll how often it looks.
const (
	maxShutdownWait = 10 * time.Second
	shutdownPoll    = 20 * time.Millisecond
)

var errUndecided = errors.New("a transaction stays open")

// beforeDeletion is called before the log start rises to an offset.
func (t *task) beforeDeletion(offset int64) {
	if offset > max(t.stored.Load(), t.raised.Load()) && t.mayRescue() {
		t.rescueBelow(offset)
	}
}

// beforeCompaction is called when new settings let compaction remove more. It does not block.
func (s *snapshotter) beforeCompaction() {
	pin := func() {
		if s.mayRescue() {
			s.addRescue(math.MaxInt64, engine.UploadsOf(s.log).Pin, true)
		}
	}
	if s.replica.Loaded() {
		pin()
		return
	}
	s.m.readers.post(func() {
		if s.ctx.Err() == nil && s.replica.Activate() == nil { // the steps report an error
			pin()
		}
	})
}

// mayRescue reports whether the task leads, and the store would keep the records.
func (t *task) mayRescue() bool {
	retention, _, knownAt := t.m.points.retentionFor(t)
	keepsNothing := !knownAt.IsZero() && retention == 0
	disabled := t.enabled && t.settings.Load().CopyDisabled
	return t.ctx.Err() == nil && t.hasRole() && !keepsNothing && !disabled && !t.replica.Leadership().Rehearsal && !t.replica.Restoring()
}

// rescueBelow begins the upload of at least the records below an offset.
func (t *task) rescueBelow(offset int64) {
	uploads := engine.UploadsOf(t.log)
	if !t.enabled { // like the snapshot of a point, so that the later of the two never ends earlier
		t.addRescue(offset, uploads.Pin, false)
		return
	}
	end := t.log.LastStableOffset() // unlike offset, it is the end of a batch
	if end < offset || end > t.log.FirstOpenTxnOffset() {
		end = t.log.HighWatermark()
	}
	t.addRescue(offset, func() *engine.Pinned { return uploads.PinTo(end) }, false)
}

// addRescue pins the log, unless a rescue has the records below an offset.
func (t *task) addRescue(offset int64, pin func() *engine.Pinned, keep bool) {
	t.shareMu.Lock()
	covered := slices.ContainsFunc(t.rescues, func(r *rescue) bool { return r.End >= offset })
	if !covered && t.ctx.Err() == nil {
		t.rescues = append(t.rescues, &rescue{pin(), t.now(), keep})
	}
	t.shareMu.Unlock()
	t.wake()
}

// AwaitRescues waits for the uploads of deleted records that have begun, before a broker gives up its partitions. An upload
// that has failed may succeed in its next try, so it is awaited too. Most of ctx's time is left to the rest of the shutdown.
func (m *Manager) AwaitRescues(ctx context.Context) {
	limit := maxShutdownWait
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/3)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for t, r := range m.lastRescues() { // the order has no effect
		for r.Err() == nil && ctx.Err() == nil {
			_ = clock.Wait(ctx, shutdownPoll)
		}
		if r.Err() == nil && m.warnings.Allow(OpRetention, t.now()) {
			t.logger().Warn("stopping before deleted records are uploaded: a restore may lack them", "below", r.End)
		}
	}
}

// lastRescues returns the newest rescue of each task that has one.
func (m *Manager) lastRescues() map[*task]*rescue {
	last := map[*task]*rescue{}
	note := func(t *task) {
		t.shareMu.Lock()
		defer t.shareMu.Unlock()
		if n := len(t.rescues); n > 0 {
			last[t] = t.rescues[n-1]
		}
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, p := range m.byID { // the order has no effect
		note(p.task)
	}
	for _, s := range m.snapshotters {
		note(s.task)
	}
	return last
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
	r := t.firstRescue()
	removed := r.keep || r.Start < t.log.LogStartOffset()
	if removed && t.m.warnings.Allow(OpRetention, t.now()) {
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

// owed returns the share or the rescue that was pinned first, or nil.
func (s *snapshotter) owed() *share {
	for r := s.firstRescue(); r != nil && r.Err() != nil; r = s.firstRescue() {
		if s.stored.Load() < r.End {
			s.giveUpRescue(r.Err())
		} else {
			s.endRescue()
		}
	}
	cut := s.unsettled()
	r := s.firstRescue()
	cut = cmp.Or(cut, s.unsettled()) // it may have come just before r
	switch {
	case r == nil || s.m.points.awaitsPredecessor(s.task):
		return cut
	case cut != nil && cmp.Or(cmp.Compare(cut.pinned.End, r.End), cmp.Compare(cut.pinned.Start, r.Start)) <= 0:
		return cut
	}
	return &share{task: s.task, pinned: r.Pinned, pinnedAt: r.began, rescue: r}
}

package commit

import (
	"cmp"
	"slices"
	"time"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/parallel"
	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// round is one commit round. It makes the writes of its logs durable, and invalidates the journal entries of the
// logs in invalidations.
type round struct {
	c             *Committer
	logs          []*State
	invalidations []invalidation
	asked, began  time.Time // when the first log was enqueued, and when the queue was taken
	dropsJournal  bool      // the journal was broken when the round began
	spent         bool      // the budget has taken commits out of the journal
	threads       int       // goroutines that share the work on the logs

	parts   []part // one for each log
	syncing time.Time
	files   int // written or synced

	// The journal frame that is due, if frame is not nil.
	writer   journal.Writer
	frame    *journal.Frame
	file     vfs.File
	position int64
	written  bool
	writeErr error
	waiting  bool // written, but not the oldest; guarded by Committer.mu
}

// prepare captures the writes of the logs, and builds the first frame.
func (r *round) prepare() {
	j := r.c.journal
	ready := j.ready.Load() // before the capture; see Suspend
	r.dropsJournal, r.spent = j.broken.Load(), false
	r.parts, r.files = slices.Grow(r.parts[:0], len(r.logs))[:len(r.logs)], 0
	for i, l := range r.logs {
		r.parts[i].log = l
	}
	parallel.Each(r.threads, r.parts, (*part).begin)
	for i := range r.parts {
		r.parts[i].journaled = r.parts[i].empty()
	}
	if planted.Is(planted.AckBeforeSync) {
		r.acknowledgeTooSoon()
	}
	var waited time.Duration
	if len(r.logs) > 0 {
		waited = r.c.dir.Clock.Now().Sub(r.asked)
	}
	r.syncing = r.c.cfg.Device.Begin(waited)
	r.choose(ready)
	r.pack()
}

// mayBeOverlapped reports whether the round needs nothing but its first frame. Any other round may change what the
// next one has to capture.
func (r *round) mayBeOverlapped() bool {
	return r.frame != nil && len(r.invalidations) == 0 && !r.anyPart(func(m *part) bool { return !m.journaled })
}

// anyPart reports whether a part matches. It copies none, because a truncation may write to part.end meanwhile.
func (r *round) anyPart(matches func(*part) bool) bool {
	for i := range r.parts {
		if matches(&r.parts[i]) {
			return true
		}
	}
	return false
}

// finish does the rest of the round. Only the write of its first frame overlaps earlier rounds.
func (r *round) finish() {
	c, d := r.c, r.c.dir
	err := r.writeFrames()
	c.awaitEarlier(r)
	err = cmp.Or(err, r.syncSegments(cmp.Or(err, d.Offline()) == nil))
	bytes := int64(0)
	for i := range r.parts {
		err, bytes = cmp.Or(err, r.parts[i].failure()), bytes+r.parts[i].bytes()
	}
	c.cfg.Device.End(r.syncing, bytes)
	if err = cmp.Or(err, d.Offline()); err != nil { // an earlier round may have failed
		err = d.Fail(err)
		for i := range r.parts { // no rollback is needed, because the directory is offline
			r.parts[i].abort()
		}
	} else {
		parallel.Each(r.threads, r.parts, (*part).complete)
	}
	for i := range r.parts {
		clear(r.parts[i].ranges)
		clear(r.parts[i].segments)
		r.parts[i].log = nil
	}
	if err == nil && (len(r.invalidations) > 0 || r.dropsJournal) {
		if err = r.invalidate(); err != nil {
			err = d.Fail(err)
		}
	}
	completeInvalidations(r.invalidations, err)
	c.retire(r)
}

// writeFrames writes the chosen commits to the journal.
func (r *round) writeFrames() error {
	for ; r.frame != nil; r.pack() {
		if !r.written {
			r.write()
		}
		r.c.awaitEarlier(r)
		if err := r.confirm(); err != nil {
			return err
		}
	}
	return nil
}

// syncSegments makes the commits that are not in the journal durable in their segments. Without sync, it only takes
// what part.release gives back.
func (r *round) syncSegments(sync bool) (err error) {
	c := r.c
	targets, names, fresh := c.targets[:0], 0, false
	for i := range r.parts {
		m := &r.parts[i]
		if m.journaled {
			continue
		}
		m.direct()
		targets = m.targets(targets)
		fresh = fresh || m.syncParent
		if m.syncNames {
			names++
		}
	}
	if fresh {
		targets = append(targets, disk.SyncTarget{Dir: c.dir.Path})
	}
	switch {
	case !sync || len(targets) == 0:
	case planted.Is(planted.MixedRoundUnsynced) && r.files > 0:
	case names > disk.BulkSyncs: // thousands of new partitions at once
		err = c.dir.FS.SyncAll(c.dir.Path)
	case r.spent:
		err = c.dir.Sync(max(spentSyncThreads, c.cfg.SyncThreads), targets...)
	default:
		if err = c.syncer.syncRound(targets); err != nil && planted.Is(planted.SyncRetried) {
			err = c.syncer.syncRound(targets)
		}
	}
	for i := range r.parts {
		for _, s := range r.parts[i].segments {
			s.EndSync(err)
		}
	}
	r.files += len(targets)
	clear(targets)
	c.targets = targets
	return err
}

// acknowledgeTooSoon is for planted bugs.
func (r *round) acknowledgeTooSoon() {
	for _, m := range r.parts {
		m.log.end.Store(max(m.log.End(), m.end))
		m.log.owner.Committed()
	}
}

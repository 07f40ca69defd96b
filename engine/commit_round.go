package engine

import (
	"cmp"
	"slices"
	"time"

	"kserver/engine/internal/parallel"
	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// round is one commit round. It makes the writes of its logs durable, and invalidates the journal entries of the
// logs in invalidations.
type round struct {
	c             *committer
	logs          []*Log
	invalidations []invalidation
	asked, began  time.Time // when the first log was enqueued, and when the queue was taken
	dropsJournal  bool      // the journal was broken when the round began
	threads       int       // goroutines that share the work on the logs

	commits []commit // one for each log
	syncing time.Time
	files   int // written or synced

	// The journal frame that is due, if frame is not nil.
	writer   journal.Writer
	frame    *journal.Frame
	file     vfs.File
	position int64
	written  bool
	writeErr error
}

// prepare captures the writes of the logs, and builds the first frame.
func (r *round) prepare() {
	j := r.c.dir.journal
	ready := j.ready.Load() // before the capture; see suspendJournal
	r.dropsJournal = j.broken.Load()
	r.commits, r.files = slices.Grow(r.commits[:0], len(r.logs))[:len(r.logs)], 0
	for i, l := range r.logs {
		r.commits[i].log = l
	}
	parallel.Each(r.threads, r.commits, (*commit).begin)
	for i := range r.commits {
		m := &r.commits[i]
		if m.journaled = m.empty(); planted.Is(planted.AckBeforeSync) {
			m.log.advanceDurable(m.end)
		}
	}
	var waited time.Duration
	if len(r.logs) > 0 {
		waited = r.c.dir.m.cfg.Clock.Now().Sub(r.asked)
	}
	r.syncing = r.c.device.Begin(waited)
	r.choose(ready)
	r.pack()
}

// mayBeOverlapped reports whether the round needs nothing but its first frame. Any other round may change what the
// next one has to capture.
func (r *round) mayBeOverlapped() bool {
	return r.frame != nil && len(r.invalidations) == 0 && !slices.ContainsFunc(r.commits, func(m commit) bool { return !m.journaled })
}

// finish does the rest of the round. Only the write of its first frame overlaps earlier rounds.
func (r *round) finish() {
	c, d := r.c, r.c.dir
	err := r.writeFrames()
	c.awaitEarlier(r)
	err = cmp.Or(err, r.syncSegments(cmp.Or(err, d.offline()) == nil))
	bytes := int64(0)
	for i := range r.commits {
		err, bytes = cmp.Or(err, r.commits[i].failure()), bytes+r.commits[i].bytes()
	}
	c.device.End(r.syncing, bytes)
	if err = cmp.Or(err, d.offline()); err != nil { // an earlier round may have failed
		err = d.fail(err)
		for i := range r.commits { // no rollback is needed, because the directory is offline
			r.commits[i].abort()
		}
	} else {
		parallel.Each(r.threads, r.commits, (*commit).complete)
	}
	for i := range r.commits {
		clear(r.commits[i].ranges)
		clear(r.commits[i].segments)
		r.commits[i].log = nil
	}
	if err == nil && (len(r.invalidations) > 0 || r.dropsJournal) {
		if err = r.invalidate(); err != nil {
			err = d.fail(err)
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
// what commit.release gives back.
func (r *round) syncSegments(sync bool) (err error) {
	c := r.c
	targets, names, fresh := c.targets[:0], 0, false
	for i := range r.commits {
		m := &r.commits[i]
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
		targets = append(targets, syncTarget{dir: c.dir.path})
	}
	switch {
	case !sync || len(targets) == 0:
	case names > bulkSyncs: // thousands of new partitions at once
		err = c.dir.m.fs.SyncAll(c.dir.path)
	default:
		if err = c.syncer.syncRound(targets); err != nil && planted.Is(planted.SyncRetried) {
			err = c.syncer.syncRound(targets)
		}
	}
	for i := range r.commits {
		for _, s := range r.commits[i].segments {
			s.EndSync(err)
		}
	}
	r.files += len(targets)
	clear(targets)
	c.targets = targets
	return err
}

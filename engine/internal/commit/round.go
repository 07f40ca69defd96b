package commit

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/parallel"
	"kserver/engine/internal/segment"
	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// round is one commit round. It makes the writes of its logs durable, and invalidates the journal entries of the
// logs in invalidations. Its steps are
//
//	prepare -> for each frame: pack, write, confirm -> sync the other commits' segments -> finish
//
// Only a round that needs nothing but one frame writes it while earlier rounds run. A replay stops at the first missing frame, so
// rounds finish in order.
type round struct {
	c    *Committer
	logs []*State
	progress

	parts    []part // one for each log
	writer   journal.Writer
	segments []segmentSync     // that the round must sync
	names    []disk.SyncTarget // likewise

	inFlight atomic.Int32 // operations that an event loop has submitted
	refused  atomic.Bool  // the kernel has not run one of them
	wrote    func(ran bool, err error)
}

// progress is the part of a round that is reset for each use.
type progress struct {
	invalidations []invalidation
	began         time.Time
	threads       int     // goroutines that share the work on the logs
	by            *helper // the event loop whose operations are in flight

	// Guarded by Committer.mu.
	overlaps bool // see mayBeOverlapped
	due      bool // see Committer.pause
	mustWait bool // no event loop can do the next step

	journalReady bool // when the round began
	dropsJournal bool // the journal was broken then
	prepared     bool
	listed       bool      // segments and names are set
	syncing      time.Time // when they were set, if there are any
	files        int       // written or synced
	err          error

	// The journal frame that is due, if frame is not nil.
	frame    *journal.Frame
	file     vfs.File
	position int64
	writing  time.Time
	written  bool
	writeErr error
}

// segmentSync is the sync of a pinned segment.
type segmentSync struct {
	*segment.Segment
	done bool
	err  error
}

func newRound(c *Committer) *round {
	r := &round{c: c}
	r.wrote = func(ran bool, err error) {
		if ran {
			r.noteWritten(err)
		}
		r.operationEnded(ran)
	}
	return r
}

// start does the steps that need not wait for earlier rounds. With leavesInFlight, the thread does not wait for the frame either.
func (r *round) start(h *helper, leavesInFlight bool) {
	c, j := r.c, r.c.journal
	r.journalReady, r.dropsJournal = j.ready.Load(), j.broken.Load() // before the capture; see Suspend
	r.parts = slices.Grow(r.parts[:0], len(r.logs))[:len(r.logs)]
	for i, l := range r.logs {
		r.parts[i].log, r.parts[i].captured = l, false
	}
	packed := r.prepare(h == nil) && r.pack(false)
	if !packed || !leavesInFlight || !r.mayBeOverlapped() {
		c.pause(r, !packed)
		return
	}
	c.allowOverlap(r)
	if h != nil && r.submitFrame(h) {
		return
	}
	c.loop.Go(func() {
		r.write()
		r.pauseAfterWrite()
		c.finishDue()
		c.passOn()
	})
}

func (r *round) pauseAfterWrite() {
	if planted.Is(planted.RoundsUnordered) && r.written {
		r.acknowledgeTooSoon()
	}
	r.c.pause(r, false)
}

// operationEnded is called for each submitted operation, on any goroutine. The last one calls the event loop back.
func (r *round) operationEnded(ran bool) {
	if !ran {
		r.refused.Store(true)
	}
	if r.inFlight.Add(-1) == 0 {
		c, h := r.c, r.by
		r.pauseAfterWrite()
		c.call(h)
	}
}

// prepare captures the writes of the logs, and chooses those for the journal. Without wait, it returns false if a log is busy.
func (r *round) prepare(wait bool) bool {
	if r.prepared {
		return true
	}
	if wait {
		parallel.Each(r.threads, r.parts, func(m *part) { m.begin(true) })
	} else if r.anyPart(func(m *part) bool { return !m.begin(false) }) {
		return false
	}
	if planted.Is(planted.AckBeforeSync) {
		r.acknowledgeTooSoon()
	}
	r.c.cfg.Device.Begin()
	r.prepared = true
	r.choose()
	return true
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

// proceed does the remaining steps of the oldest round. An event loop stops when it has submitted one, or would have to wait.
func (r *round) proceed(h *helper) {
	wait := h == nil
	r.prepare(true) // an event loop gets no round that has failed to
	for r.err == nil {
		switch {
		case r.frame == nil && !r.pack(wait):
			r.c.pause(r, true)
			return
		case r.frame == nil:
			r.syncAndFinish(h)
			return
		case r.written:
			r.err, r.frame = r.confirm(), nil
		case wait:
			r.write()
		default:
			if !r.submitFrame(h) {
				r.c.pause(r, true)
			}
			return
		}
	}
	r.syncAndFinish(h)
}

func (r *round) syncAndFinish(h *helper) {
	unsynced := r.listSyncs()
	switch {
	case h == nil && unsynced:
		r.err = r.sync()
	case h == nil:
	case unsynced && r.submitSyncs(h):
		return
	case unsynced || r.err != nil || len(r.invalidations) > 0 || r.dropsJournal || r.threads > 1:
		r.c.pause(r, true)
		return
	}
	r.finish()
}

// finish tells the logs the result.
func (r *round) finish() {
	c, d := r.c, r.c.dir
	err, bytes, synced := r.err, int64(0), int64(0)
	for i := range r.parts {
		m := &r.parts[i]
		if err, bytes = cmp.Or(err, m.failure()), bytes+m.bytes(); !m.journaled {
			synced += m.bytes()
		}
	}
	if err == nil && synced > 0 {
		c.cfg.Device.Synced(d.Clock.Now().Sub(r.syncing), synced)
	}
	c.cfg.Device.End(bytes)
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
	clear(r.segments)
	if err == nil && (len(r.invalidations) > 0 || r.dropsJournal) {
		if err = r.invalidate(); err != nil {
			err = d.Fail(err)
		}
	}
	completeInvalidations(r.invalidations, err)
	c.retire(r)
}

// acknowledgeTooSoon is for planted bugs.
func (r *round) acknowledgeTooSoon() {
	for _, m := range r.parts {
		m.log.end.Store(max(m.log.End(), m.end))
		m.log.owner.Committed()
	}
}

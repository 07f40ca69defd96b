package commit

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/parallel"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// round is one commit round. It makes the writes of its logs durable, and invalidates the journal entries of the
// logs in invalidations. Its steps are
//
//	prepare -> for each frame: pack, write, confirm -> sync the other parts' segments -> end
//
// Only a round that needs nothing but one frame writes it while earlier rounds run. A replay stops at the first missing frame, so
// rounds end in order. A step that needs more than its thread's place allows returns place.ErrWouldBlock, and a worker repeats it.
type round struct {
	c    *Committer
	logs []*State
	progress

	parts    []part // one for each log
	writer   journal.Writer
	segments []segmentSync     // that the round must sync
	names    []disk.SyncTarget // likewise

	inFlight atomic.Int32              // operations that have begun, and for which no thread waits
	refused  atomic.Bool               // the kernel has not run one of them
	by       *thread                   // the event loop that has submitted the frame
	wrote    func(ran bool, err error) // is frameEnded, bound once to save an allocation
}

// progress is the part of a round that is reset for each use.
type progress struct {
	invalidations []invalidation
	began         time.Time
	threads       int // goroutines that share the work on the logs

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

// begin prepares the round and packs its first frame. Earlier rounds may still run.
func (r *round) begin(here place.Place) error {
	j := r.c.journal
	r.journalReady, r.dropsJournal = j.ready.Load(), j.broken.Load() // before the capture; see Suspend
	r.parts = slices.Grow(r.parts[:0], len(r.logs))[:len(r.logs)]
	for i, l := range r.logs {
		r.parts[i].log, r.parts[i].captured = l, false
	}
	if err := r.prepare(here); err != nil {
		return err
	}
	return r.pack(place.OnLoop) // as if on a loop, because only the oldest round may wait for room in the journal
}

// prepare captures the writes of the logs, and chooses those for the journal.
func (r *round) prepare(here place.Place) error {
	if r.prepared {
		return nil
	}
	if here.MayWait() {
		parallel.Each(r.threads, r.parts, func(p *part) { _ = p.capture(place.OnWorker) }) // it fails only on a loop
	} else if r.anyPart(func(p *part) bool { return p.capture(here) != nil }) {
		return place.ErrWouldBlock
	}
	if planted.Is(planted.AckBeforeSync) {
		r.acknowledgeTooSoon()
	}
	r.c.cfg.Device.Begin()
	r.prepared = true
	r.choose()
	return nil
}

// needsOnlyFrame reports whether the round needs nothing but its first frame. Any other round may change what the
// next one has to capture.
func (r *round) needsOnlyFrame() bool {
	return r.frame != nil && len(r.invalidations) == 0 && !r.anyPart(func(p *part) bool { return !p.journaled })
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

// proceed does the remaining steps of the oldest round. A loop stops early, without an error, when it has submitted operations.
func (r *round) proceed(t *thread) (ended bool, _ error) {
	if err := r.prepare(t.place); err != nil {
		return false, err
	}
	for r.err == nil {
		if r.frame == nil {
			if err := r.pack(t.place); err != nil {
				return false, err
			}
		}
		switch {
		case r.frame == nil: // all frames are durable
			return r.syncAndEnd(t)
		case r.written:
			r.err, r.frame = r.confirm(), nil
		case t.place.MayWait():
			r.write()
		default:
			return false, r.submitFrame(t)
		}
	}
	return r.syncAndEnd(t)
}

func (r *round) syncAndEnd(t *thread) (ended bool, _ error) {
	unsynced := r.listSyncs()
	endNeedsWorker := r.err != nil || len(r.invalidations) > 0 || r.dropsJournal || r.threads > 1
	switch {
	case unsynced && t.place.MayWait():
		r.err = r.sync()
	case unsynced:
		return false, r.submitSyncs(t)
	case endNeedsWorker && !t.place.MayWait():
		return false, place.ErrWouldBlock
	}
	r.end()
	return true, nil
}

// end tells the logs the result, and counts the round.
func (r *round) end() {
	c, d := r.c, r.c.dir
	err, bytes, synced := r.err, int64(0), int64(0)
	for i := range r.parts {
		p := &r.parts[i]
		if err, bytes = cmp.Or(err, p.failure()), bytes+p.bytes(); !p.journaled {
			synced += p.bytes()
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
	c.rounds.Add(1)
	c.logs.Add(uint64(len(r.logs)))
	c.files.Add(uint64(r.files))
	c.took.Observe(d.Clock.Now().Sub(r.began))
	if len(r.logs) > 0 {
		d.Commits.End()
	}
	clear(r.logs)
}

// acknowledgeTooSoon is for planted bugs.
func (r *round) acknowledgeTooSoon() {
	for _, p := range r.parts {
		p.log.end.Store(max(p.log.End(), p.end))
		p.log.owner.Committed()
	}
}

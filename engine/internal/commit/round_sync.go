package commit

import (
	"cmp"
	"fmt"
	"slices"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/place"
	"kserver/internal/planted"
)

// This file has the steps of a round that make the parts outside the journal durable in their segments.

// listSyncs collects what the round must sync, and reports whether any of it is still to do.
func (r *round) listSyncs() (unsynced bool) {
	if !r.listed {
		r.listed, r.segments, r.names = true, r.segments[:0], r.names[:0]
		for i := range r.parts {
			r.addSyncs(&r.parts[i])
		}
		if r.anyPart(func(p *part) bool { return !p.journaled && p.syncParent }) {
			r.names = append(r.names, disk.SyncTarget{Dir: r.c.dir.Path})
		}
		if planted.Is(planted.MixedRoundUnsynced) && r.files > 0 {
			r.segments, r.names = nil, nil
		}
		r.files += len(r.segments) + len(r.names)
		if len(r.segments) > 0 {
			r.syncing = r.c.dir.Clock.Now()
		}
	}
	r.segments = slices.DeleteFunc(r.segments, func(s segmentSync) bool {
		if s.err != nil {
			r.err = cmp.Or(r.err, fmt.Errorf("sync of %s: %w", s.Path(), s.err))
		}
		return s.done
	})
	r.err = cmp.Or(r.err, r.c.dir.Offline())
	return r.err == nil && len(r.segments)+len(r.names) > 0
}

func (r *round) addSyncs(p *part) {
	if p.journaled {
		return
	}
	if p.direct(); p.err != nil {
		return
	}
	for _, s := range p.segments {
		r.segments = append(r.segments, segmentSync{Segment: s})
	}
	r.names = disk.NamesTargets(r.names, p.dir, p.syncNames, p.syncParent)
}

// sync does those syncs together, so that they share the writes to the file system's own journal.
func (r *round) sync() (err error) {
	c := r.c
	targets := c.targets[:0]
	for _, s := range r.segments {
		f, failed := s.BeginSync()
		targets, err = append(targets, disk.SyncTarget{File: f}), cmp.Or(err, failed)
	}
	targets = append(targets, r.names...)
	switch {
	case err != nil:
	case len(r.names) > 2*disk.BulkSyncs: // thousands of new partitions at once
		err = c.dir.FS.SyncAll(c.dir.Path)
	default:
		if err = c.dir.Sync(c.cfg.SyncThreads, targets...); err != nil && planted.Is(planted.SyncRetried) {
			err = c.dir.Sync(c.cfg.SyncThreads, targets...)
		}
	}
	for _, s := range r.segments {
		s.EndSync(err)
	}
	clear(targets)
	c.targets = targets
	return err
}

// submitSyncs starts the syncs on an event loop. It would block if they are many, a directory must be opened, or a segment is busy.
func (r *round) submitSyncs(t *thread) error {
	if len(r.names) > 0 || len(r.segments) > maxSubmittedSyncs {
		return place.ErrWouldBlock
	}
	if busy := slices.IndexFunc(r.segments, func(s segmentSync) bool { return !s.TryBeginSync() }); busy >= 0 {
		for _, s := range r.segments[:busy] {
			s.EndSync(nil)
		}
		return place.ErrWouldBlock
	}
	r.inFlight.Store(int32(len(r.segments)))
	for i := range r.segments {
		s := &r.segments[i]
		t.loop.Submit(s.File(), nil, 0, func(ran bool, err error) {
			s.EndSync(err)
			s.done, s.err = ran, err
			r.c.completed(t, r, ran)
		})
	}
	return nil
}

// maxSubmittedSyncs is the most syncs that an event loop submits. The hand-off costs a larger round little, and on a full volume its
// goroutines commit a tenth more.
const maxSubmittedSyncs = 12

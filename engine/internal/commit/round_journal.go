package commit

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"kserver/diskpolicy"
	"kserver/engine/internal/parallel"
	"kserver/engine/internal/place"
	"kserver/engine/journal"
	"kserver/internal/planted"
)

// This file has the steps of a round that use the journal: choose, then pack, write and confirm for each frame.

// copyBytesPerAppend is how many bytes can be copied into a frame in about the time that the rest of a
// round spends on one append.
const copyBytesPerAppend = 8 << 10

// syncsSaved returns how many syncs the round saves by journaling the part, or 0 if it should not be journaled.
func (p *part) syncsSaved(j *commitJournal, policy diskpolicy.Policy, syncsAnyway bool) (syncs int) {
	if p.err != nil || len(p.ranges) == 0 || p.suspended || len(filepath.Base(p.dir)) > journal.MaxNameBytes ||
		j.onOtherDevice() && p.log.owner.NeedsOwnDevice() {
		return 0
	}
	if syncs = p.syncs(); !policy.WorthJournaling(syncs, p.bytes(), syncsAnyway) {
		return 0
	}
	return syncs
}

// choose selects the parts that go to the journal. If that is not ready, they count toward Config.JournalAfter.
func (r *round) choose() {
	j, ready := r.c.journal, r.journalReady
	if !j.enabled() {
		return
	}
	policy, saved, bytes := j.policy(), 0, int64(0)
	syncsAnyway := r.anyPart(func(p *part) bool { return !p.journaled && p.syncsSaved(j, policy, false) == 0 })
	for i := range r.parts {
		p := &r.parts[i]
		if n := p.syncsSaved(j, policy, syncsAnyway); n > 0 {
			p.wanted, saved, bytes = true, saved+n, bytes+p.bytes()
		}
	}
	if ready && !j.onOtherDevice() { // otherwise no device writes a byte twice
		spent, spentBytes := r.spend()
		saved, bytes = saved-spent, bytes-spentBytes
	}
	worth := policy.WorthAFrame(saved, bytes)
	if worth && !ready {
		r.c.keeper.missed(saved)
	}
	if !worth || !ready {
		r.unchoose()
	}
}

// spend takes the largest parts out of those that are chosen for the journal, as many as the device has spare syncs. It returns the
// syncs that the round no longer saves, and their bytes.
func (r *round) spend() (syncs int, bytes int64) {
	cfg := &r.c.cfg
	allowed := cfg.Device.SpareSyncs(r.began)
	if allowed <= 0 && cfg.MixRounds == nil {
		return 0, 0
	}
	parts, sizes := make([]*part, 0, len(r.parts)), make([]int64, 0, len(r.parts))
	for i := range r.parts {
		if p := &r.parts[i]; p.wanted && p.syncs() == 1 {
			parts = append(parts, p)
		}
	}
	slices.SortStableFunc(parts, func(a, b *part) int { return cmp.Compare(b.bytes(), a.bytes()) })
	for _, p := range parts[:min(allowed, len(parts))] {
		sizes = append(sizes, p.bytes())
	}
	if syncs = diskpolicy.WorthSyncing(sizes); cfg.MixRounds != nil {
		syncs = cfg.MixRounds(len(parts))
	}
	for _, p := range parts[:syncs] {
		p.wanted, bytes = false, bytes+p.bytes()
	}
	if syncs > 0 {
		cfg.Device.SpentSyncs(r.began)
		r.c.journal.bypassed.Add(uint64(syncs))
	}
	return syncs, bytes
}

func (r *round) unchoose() {
	for i := range r.parts {
		r.parts[i].wanted = false
	}
}

// pack builds the next frame from the chosen parts that are in none yet, and reserves room for it. r.frame is nil if
// none is left. It would block if the journal needs work first.
func (r *round) pack(here place.Place) (err error) {
	j, w := r.c.journal, &r.writer
	r.frame = nil
	w.Begin()
	for i := range r.parts {
		p := &r.parts[i]
		switch {
		case !p.wanted:
		case w.Fits(filepath.Base(p.dir), len(p.ranges), p.bytes(), j.maxFrame()):
			p.wanted, p.packed = false, true
			p.addTo(w)
		case w.Empty(): // it fits in no frame
			p.wanted = false
			j.refused.Add(1)
		}
	}
	switch {
	case w.Empty(), !j.broken.Load() && r.reserve(here):
	case !here.MayWait():
		err = place.ErrWouldBlock
	default:
		j.refused.Add(1)
		r.c.keeper.missed(1)
		r.unchoose()
	}
	for i := range r.parts {
		if p := &r.parts[i]; p.packed {
			p.packed, p.wanted = false, err != nil
			if r.frame != nil {
				p.journaled, p.seq = true, r.frame.Seq
			}
		}
	}
	return err
}

// addTo adds the captured ranges to a frame.
func (p *part) addTo(w *journal.Writer) {
	id, _ := p.log.owner.TopicID() // zeros if it is not known
	for _, r := range p.ranges {
		if r.from < r.to {
			w.Add(filepath.Base(p.dir), id, r.s.Base, r.s, r.from, r.to)
		}
	}
}

// reserve gives the writer's frame a number and a position, and sets r.frame. A worker that finds the keeper behind does some of its work.
// That slows the producers to what the device takes, at a fraction of the cost of a sync for each partition.
func (r *round) reserve(here place.Place) bool {
	c, frame := r.c, r.writer.Frame()
	if c.journal.flushIsLate() {
		if !here.MayWait() {
			return false
		}
		c.keeper.makeRoom()
	}
	for {
		var ok bool
		if r.file, r.position, ok = c.journal.reserve(frame); ok {
			r.frame, r.written = frame, false
			return true
		}
		if !here.MayWait() || !c.keeper.makeRoom() {
			return false
		}
	}
}

// copyThreads returns how many goroutines copy the bytes of the frame.
func (r *round) copyThreads() int {
	return r.c.cfg.Threads(len(r.frame.Entries) + int(r.frame.PayloadBytes/copyBytesPerAppend))
}

// write stores the frame with one durable write.
func (r *round) write() {
	r.writing = r.c.dir.Clock.Now()
	r.noteWritten(r.writer.Write(r.frame, r.file, r.position, r.copyThreads()))
}

// submitFrame starts that write on an event loop. It would block if the frame is too large for one thread, or cannot be built.
func (r *round) submitFrame(t *thread) error {
	if r.copyThreads() > 1 {
		return place.ErrWouldBlock
	}
	r.writing = r.c.dir.Clock.Now()
	encoded, err := r.writer.Encode(r.frame, 1)
	if err != nil {
		return place.ErrWouldBlock // the worker's write reports the error
	}
	r.by = t
	r.inFlight.Store(1)
	t.loop.Submit(r.file, encoded, r.position, r.wrote)
	return nil
}

func (r *round) frameEnded(ran bool, err error) {
	if ran {
		r.noteWritten(err)
	}
	r.c.completed(r.by, r, ran)
}

func (r *round) noteWritten(err error) {
	r.written, r.writeErr = true, err
	if err == nil {
		r.c.journal.device.Wrote(r.c.dir.Clock.Now().Sub(r.writing), r.frame.Size())
	}
}

// confirm counts the written frame as durable. The earlier rounds must have finished. If the journal has broken, the
// frame's parts are left to their segments' syncs.
func (r *round) confirm() error {
	c, j := r.c, r.c.journal
	if err := c.dir.Offline(); err != nil { // an earlier frame may be missing
		return err
	}
	if r.writeErr != nil && !j.giveUp(r.writeErr, j.onOtherDevice() && !errors.Is(r.writeErr, journal.ErrSegmentRead)) {
		return fmt.Errorf("commit journal: %w", r.writeErr)
	}
	if j.broken.Load() && (r.writeErr != nil || !planted.Is(planted.GapIgnored)) { // also by an earlier frame, at which a replay would stop
		for i := range r.parts {
			if p := &r.parts[i]; p.seq > 0 {
				p.journaled, p.seq = false, 0
			}
		}
		return nil
	}
	// Do this before j.confirm: a flush that sees the frame must also see these logs.
	parallel.Each(r.threads, r.parts, (*part).noteJournaled)
	j.confirm(r.frame)
	r.files++
	if j.due() != nothingDue {
		c.keeper.loop.Wake()
	}
	return nil
}

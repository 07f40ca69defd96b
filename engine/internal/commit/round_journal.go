package commit

import (
	"errors"
	"fmt"
	"path/filepath"

	"kserver/engine/internal/parallel"
	"kserver/engine/journal"
	"kserver/internal/planted"
)

// This file is the part of a round that uses the journal: choose, then pack, write and confirm for each frame.

// copyBytesPerAppend is how many bytes can be copied into a frame in about the time that the rest of a
// round spends on one append.
const copyBytesPerAppend = 8 << 10

// syncsSaved returns how many syncs the round saves by journaling the commit, or 0 if it should not be journaled.
func (c *part) syncsSaved(j *commitJournal, p policy, syncsAnyway bool) (syncs int) {
	if c.err != nil || len(c.ranges) == 0 || c.suspended || len(filepath.Base(c.dir)) > journal.MaxNameBytes ||
		j.isAway() && c.log.owner.NeedsOwnDevice() {
		return 0
	}
	if syncs = c.syncs(); !p.worthJournaling(syncs, c.bytes(), syncsAnyway) {
		return 0
	}
	return syncs
}

// choose selects the commits that go to the journal. If that is not ready, they count toward Config.JournalAfter.
func (r *round) choose(ready bool) {
	j := r.c.journal
	if !j.enabled() {
		return
	}
	p, saved, bytes := j.policy(), 0, int64(0)
	syncsAnyway := r.anyPart(func(m *part) bool { return !m.journaled && m.syncsSaved(j, p, false) == 0 })
	for i := range r.parts {
		m := &r.parts[i]
		if n := m.syncsSaved(j, p, syncsAnyway); n > 0 {
			m.wanted, saved, bytes = true, saved+n, bytes+m.bytes()
		}
	}
	if !j.isAway() { // otherwise no device writes a byte twice
		r.c.spender.sample(r.c.cfg.Traffic, r.began)
	}
	if ready {
		spent, spentBytes := r.spend()
		saved, bytes = saved-spent, bytes-spentBytes
	}
	worth := p.worthAFrame(saved, bytes)
	if worth && !ready {
		r.c.keeper.missed(saved)
	}
	if !worth || !ready {
		r.unchoose()
	}
}

func (r *round) unchoose() {
	for i := range r.parts {
		r.parts[i].wanted = false
	}
}

// pack builds the next frame from the chosen commits that are in none yet, and gives it a place. r.frame is nil if none is left.
func (r *round) pack() {
	j, w := r.c.journal, &r.writer
	r.frame = nil
	w.Begin()
	for i := range r.parts {
		m := &r.parts[i]
		switch {
		case !m.wanted:
		case w.Fits(filepath.Base(m.dir), len(m.ranges), m.bytes(), j.maxFrame()):
			m.wanted, m.packed = false, true
			m.addTo(w)
		case w.Empty(): // it fits in no frame
			m.wanted = false
			j.refused.Add(1)
		}
	}
	placed := !w.Empty() && !j.broken.Load() && r.place()
	if !placed && !w.Empty() {
		j.refused.Add(1)
		r.c.keeper.missed(1)
		r.unchoose()
	}
	for i := range r.parts {
		if m := &r.parts[i]; m.packed {
			if m.packed = false; placed {
				m.journaled, m.seq = true, r.frame.Seq
			}
		}
	}
}

// addTo adds the captured ranges to a frame.
func (c *part) addTo(w *journal.Writer) {
	id, _ := c.log.owner.TopicID() // zeros if it is not known
	for _, r := range c.ranges {
		if r.from < r.to {
			w.Add(filepath.Base(c.dir), id, r.s.Base, r.s, r.from, r.to)
		}
	}
}

// place gives the writer's frame a number and a position. A round that finds the keeper behind does some of its work.
// That slows the producers to what the device takes, at a fraction of the cost of a sync for each partition.
func (r *round) place() bool {
	c, frame := r.c, r.writer.Frame()
	if c.journal.flushIsLate() {
		c.keeper.makeRoom()
	}
	for {
		var ok bool
		if r.file, r.position, ok = c.journal.reserve(frame); ok {
			r.frame, r.written = frame, false
			return true
		}
		if r.c.awaitEarlier(r); !c.keeper.makeRoom() {
			return false
		}
	}
}

// write stores the frame with one durable write.
func (r *round) write() {
	c, frame := r.c, r.frame
	began := c.dir.Clock.Now()
	threads := c.cfg.Threads(len(frame.Entries) + int(frame.PayloadBytes/copyBytesPerAppend))
	r.writeErr, r.written = r.writer.Write(frame, r.file, r.position, threads), true
	took := c.dir.Clock.Now().Sub(began)
	r.c.journal.observe(func(p policy) policy { return p.afterFrame(took, frame.Size()) })
}

// confirm counts the written frame as durable. The earlier rounds must have finished. If the journal has broken, the
// frame's commits are left to syncSegments.
func (r *round) confirm() error {
	c, j := r.c, r.c.journal
	if err := c.dir.Offline(); err != nil { // an earlier frame may be missing
		return err
	}
	if r.writeErr != nil && !j.giveUp(r.writeErr, j.isAway() && !errors.Is(r.writeErr, journal.ErrSegmentRead)) {
		return fmt.Errorf("commit journal: %w", r.writeErr)
	}
	if j.broken.Load() && (r.writeErr != nil || !planted.Is(planted.GapIgnored)) { // also by an earlier frame, at which a replay would stop
		for i := range r.parts {
			if m := &r.parts[i]; m.seq > 0 {
				m.journaled, m.seq = false, 0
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

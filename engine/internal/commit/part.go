package commit

import (
	"errors"
	"fmt"
	"slices"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
)

// part is one log's part of a commit round.
type part struct {
	log        *State
	captured   bool
	end        int64              // the offset that the round makes durable; guarded by log.mu, because a truncation lowers it
	earlier    *part              // the log's part of the previous round, while that runs; guarded by log.mu
	ranges     []dirtyRange       // what was written since the last round
	dir        string             // the partition's directory
	syncNames  bool               // the segments' directory entries are not durable
	syncParent bool               // partition.metadata and the entry of dir are not durable
	suspended  bool               // the log is leaving the journal, or stays out of it
	wanted     bool               // chosen for the journal, and not in a frame yet
	packed     bool               // in the frame that is being built
	journaled  bool               // in a frame, or empty: the segments are not synced
	seq        uint64             // of its journal frame, until that is durable
	segments   []*segment.Segment // to be synced: pinned; only if not journaled
	err        error
}

// dirtyRange is a byte range of a pinned segment.
type dirtyRange struct {
	s        *segment.Segment
	from, to int64 // positions
}

// capture takes everything written to p.log so far. The captured segments stay pinned until complete
// or release. Errors: that of Owner.Freeze.
func (p *part) capture(here place.Place) error {
	if p.captured {
		return nil
	}
	l := p.log
	at, err := l.owner.Freeze(here)
	if err != nil {
		return err
	}
	*p = part{log: l, captured: true, end: at.End, ranges: p.ranges[:0], segments: p.segments[:0], dir: at.Dir}
	l.capture(p)
	l.owner.Thaw()
	p.suspended = l.suspensions.Load() > 0 // after the capture; see Suspend
	if at.Deleted {                        // no waiters remain, and the files may be gone
		p.syncNames, p.syncParent = false, false
		p.err = ondisk.ErrLogClosed
	}
	p.journaled = p.empty()
	return nil
}

// bytes is how much was written since the last round.
func (p *part) bytes() (n int64) {
	for _, r := range p.ranges {
		n += r.to - r.from
	}
	return n
}

// syncs is how many syncs it takes to make that durable without the journal.
func (p *part) syncs() int {
	n := len(p.ranges)
	if p.syncNames {
		n++
	}
	if p.syncParent {
		n++
	}
	return n
}

// empty reports whether the previous round already covered everything. This happens when an append
// between the start of a round and capture requests another round. The segments then need no sync,
// unless the log is leaving the journal.
func (p *part) empty() bool {
	return len(p.ranges) == 0 && !p.syncNames && !p.syncParent && !p.suspended
}

// direct makes the part sync the segments instead of using the journal. It includes the segments
// that were durable only in the journal, so that the whole log becomes durable in its own files.
func (p *part) direct() {
	for _, r := range p.ranges {
		p.segments = append(p.segments, r.s)
	}
	l := p.log
	l.mu.Lock()
	for _, s := range l.journalOnly.segments {
		if slices.Contains(p.segments, s) {
			continue
		}
		if _, err := s.Acquire(); err == nil {
			p.segments = append(p.segments, s)
		} else if !errors.Is(err, segment.ErrGone) {
			p.err = err
		}
	}
	if p.err == nil {
		p.syncNames = p.syncNames || l.journalOnly.names > 0
		p.syncParent = p.syncParent || l.journalOnly.parent > 0
	}
	l.mu.Unlock()
}

// failure returns the error with which this part fails its round, or nil. A deleted log is no error.
func (p *part) failure() error {
	if p.err == nil || errors.Is(p.err, ondisk.ErrLogClosed) {
		return nil
	}
	return fmt.Errorf("commit of %s: %w", p.log.owner.TopicPartition(), p.err)
}

// complete ends the part after a successful round: it releases the captured segments and advances the
// durable end offset. Only now do the captured directory entries count as synced.
func (p *part) complete() {
	if p.err != nil { // the log was deleted
		p.abort()
		return
	}
	p.release()
	by := p.log.committer.Load()
	p.log.finish(p, by.journal)
	p.log.owner.Committed()
	for _, r := range p.ranges {
		if p.journaled { // start writeback between rounds, while the device is idle
			by.ScheduleWriteback(r.s, by.journal.policy().WritebackBytes(r.to-r.from))
		} else {
			r.s.MarkWrittenBack(r.to)
		}
	}
}

// abort ends a part that has made nothing durable.
func (p *part) abort() {
	p.release()
	p.log.mu.Lock()
	p.log.leave(p)
	p.log.mu.Unlock()
}

func (p *part) release() {
	if p.journaled {
		for _, r := range p.ranges {
			r.s.Release()
		}
		return
	}
	for _, s := range p.segments {
		s.Release()
	}
}

// noteJournaled records that the next journal flush must sync the part's data, if its frame has just become durable.
func (p *part) noteJournaled() {
	l, seq := p.log, p.seq
	if seq == 0 {
		return
	}
	p.seq = 0
	l.mu.Lock()
	defer l.mu.Unlock()
	only := l.journalOnly
	if len(only.segments) == 0 {
		only.from = l.End()
	}
	for _, r := range p.ranges {
		only.add(r.s, seq, l.committer.Load().journal)
	}
	if p.syncNames {
		only.names = seq
	}
	if p.syncParent {
		only.parent = seq
	}
	only.newest = seq
	if !only.listed {
		only.listed = true
		l.committer.Load().journal.noteUnsynced(l)
	}
}

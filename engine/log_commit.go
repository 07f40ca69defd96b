package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"kserver/engine/internal/segment"
	"kserver/internal/planted"
)

// commit is one log's part of a commit round.
type commit struct {
	log        *Log
	end        int64              // the offset that the round makes durable; guarded by log.viewMu, because a truncation lowers it
	earlier    *commit            // the log's part of the previous round, while that runs; guarded by log.viewMu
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

// begin captures everything written to c.log so far. The captured segments stay pinned until complete
// or release.
func (c *commit) begin() {
	l := c.log
	l.appendMu.LockBriefly()
	gone := l.access == accessDeleted
	*c = commit{log: l, end: l.logEnd.Load(), ranges: c.ranges[:0], segments: c.segments[:0], dir: l.path}
	l.viewMu.Lock()
	l.commits.capture(c)
	l.viewMu.Unlock()
	l.appendMu.Unlock()
	c.suspended = l.journalSuspensions.Load() > 0 // after the capture; see suspendJournal
	if gone {                                     // no waiters remain, and the files may be gone
		c.syncNames, c.syncParent = false, false
		c.err = ErrLogClosed
	}
}

// bytes is how much was written since the last round.
func (c *commit) bytes() (n int64) {
	for _, r := range c.ranges {
		n += r.to - r.from
	}
	return n
}

// empty reports whether the previous round already covered everything. This happens when an append
// between the start of a round and begin requests another round. The segments then need no sync,
// unless the log is leaving the journal.
func (c *commit) empty() bool {
	return len(c.ranges) == 0 && !c.syncNames && !c.syncParent && !c.suspended
}

// direct makes the commit sync the segments instead of using the journal. It includes the segments
// that were durable only in the journal, so that the whole log becomes durable in its own files.
func (c *commit) direct() {
	for _, r := range c.ranges {
		c.segments = append(c.segments, r.s)
	}
	l := c.log
	l.viewMu.Lock()
	for _, s := range l.commits.journalOnly.segments {
		if slices.Contains(c.segments, s) {
			continue
		}
		if _, err := s.Acquire(); err == nil {
			c.segments = append(c.segments, s)
		} else if !errors.Is(err, segment.ErrGone) {
			c.err = err
		}
	}
	if c.err == nil {
		c.syncNames = c.syncNames || l.commits.journalOnly.names > 0
		c.syncParent = c.syncParent || l.commits.journalOnly.parent > 0
	}
	l.viewMu.Unlock()
}

// targets appends the sync targets that the round needs for this log. The caller ends the sync of each segment.
func (c *commit) targets(t []syncTarget) []syncTarget {
	for _, s := range c.segments {
		f, err := s.BeginSync()
		if c.err = cmp.Or(c.err, err); c.err == nil {
			t = append(t, syncTarget{file: f})
		}
	}
	return namesTargets(t, c.dir, c.syncNames, c.syncParent)
}

// failure returns the error with which this commit fails its round, or nil. A deleted log is no error.
func (c *commit) failure() error {
	if c.err == nil || errors.Is(c.err, ErrLogClosed) {
		return nil
	}
	return fmt.Errorf("commit of %s: %w", c.log.tp, c.err)
}

// complete ends the commit after a successful round: it releases the captured segments and advances the
// durable end offset. Only now do the captured directory entries count as synced.
func (c *commit) complete() {
	if c.err != nil { // the log was deleted
		c.abort()
		return
	}
	c.release()
	l := c.log
	l.viewMu.Lock()
	end := l.commits.finish(c)
	l.viewMu.Unlock()
	l.advanceDurable(end)
	for _, r := range c.ranges {
		if c.journaled { // start writeback between rounds, while the device is idle
			l.dir().keeper.scheduleWriteback(r.s, l.dir().journal.policy().writebackBytes(r.to-r.from))
		} else {
			r.s.MarkWrittenBack(r.to)
		}
	}
}

// abort ends a commit that has made nothing durable.
func (c *commit) abort() {
	c.release()
	c.log.viewMu.Lock()
	c.log.commits.leave(c)
	c.log.viewMu.Unlock()
}

func (c *commit) release() {
	if c.journaled {
		for _, r := range c.ranges {
			r.s.Release()
		}
		return
	}
	for _, s := range c.segments {
		s.Release()
	}
}

// noteJournaled records that the next journal flush must sync the commit's data, if its frame has just become durable.
func (c *commit) noteJournaled() {
	l, seq := c.log, c.seq
	if seq == 0 {
		return
	}
	c.seq = 0
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	only := &l.commits.journalOnly
	if len(only.segments) == 0 {
		only.from = l.commits.end
	}
	for _, r := range c.ranges {
		only.add(r.s, seq, l.dir().journal)
	}
	if c.syncNames {
		only.names = seq
	}
	if c.syncParent {
		only.parent = seq
	}
	only.newest = seq
	if !only.listed {
		only.listed = true
		l.dir().journal.noteUnsynced(l)
	}
}

// suspendJournal syncs the log's journaled data to its segments, invalidates its journal entries, and
// keeps the log out of the journal until resume is called. Callers must truncate, delete or replace
// segment data only in that interval, or a journal replay would restore the old bytes. It may wait for a
// commit round, so the caller must hold no log lock.
//
// Errors: ErrStorage, ErrLogClosed.
func (l *Log) suspendJournal() (resume func(), err error) { return l.dir().suspendJournal([]*Log{l}) }

// suspendJournal is like Log.suspendJournal for several logs, in one round.
func (d *logDir) suspendJournal(logs []*Log) (resume func(), err error) {
	for _, l := range logs {
		l.journalSuspensions.Add(1)
	}
	resume = func() {
		for _, l := range logs {
			l.journalSuspensions.Add(-1)
		}
	}
	held := slices.DeleteFunc(slices.Clone(logs), func(l *Log) bool { return !d.journal.mayHold(l) })
	if len(held) == 0 || !d.journal.ready.Load() || planted.Is(planted.JournalNotSuspended) {
		return resume, nil // a round loads ready before it captures a log, so any later one sees the raised journalSuspensions
	}
	if err := d.committer.invalidate(held); err != nil {
		resume()
		return nil, err
	}
	return resume, nil
}

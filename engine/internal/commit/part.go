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

// capture takes everything written to c.log so far. The captured segments stay pinned until complete
// or release. Errors: that of Owner.Freeze.
func (c *part) capture(here place.Place) error {
	if c.captured {
		return nil
	}
	l := c.log
	at, err := l.owner.Freeze(here)
	if err != nil {
		return err
	}
	*c = part{log: l, captured: true, end: at.End, ranges: c.ranges[:0], segments: c.segments[:0], dir: at.Dir}
	l.capture(c)
	l.owner.Thaw()
	c.suspended = l.suspensions.Load() > 0 // after the capture; see Suspend
	if at.Deleted {                        // no waiters remain, and the files may be gone
		c.syncNames, c.syncParent = false, false
		c.err = ondisk.ErrLogClosed
	}
	c.journaled = c.empty()
	return nil
}

// bytes is how much was written since the last round.
func (c *part) bytes() (n int64) {
	for _, r := range c.ranges {
		n += r.to - r.from
	}
	return n
}

// syncs is how many syncs it takes to make that durable without the journal.
func (c *part) syncs() int {
	n := len(c.ranges)
	if c.syncNames {
		n++
	}
	if c.syncParent {
		n++
	}
	return n
}

// empty reports whether the previous round already covered everything. This happens when an append
// between the start of a round and capture requests another round. The segments then need no sync,
// unless the log is leaving the journal.
func (c *part) empty() bool {
	return len(c.ranges) == 0 && !c.syncNames && !c.syncParent && !c.suspended
}

// direct makes the commit sync the segments instead of using the journal. It includes the segments
// that were durable only in the journal, so that the whole log becomes durable in its own files.
func (c *part) direct() {
	for _, r := range c.ranges {
		c.segments = append(c.segments, r.s)
	}
	l := c.log
	l.mu.Lock()
	for _, s := range l.journalOnly.segments {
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
		c.syncNames = c.syncNames || l.journalOnly.names > 0
		c.syncParent = c.syncParent || l.journalOnly.parent > 0
	}
	l.mu.Unlock()
}

// failure returns the error with which this commit fails its round, or nil. A deleted log is no error.
func (c *part) failure() error {
	if c.err == nil || errors.Is(c.err, ondisk.ErrLogClosed) {
		return nil
	}
	return fmt.Errorf("commit of %s: %w", c.log.owner.TopicPartition(), c.err)
}

// complete ends the commit after a successful round: it releases the captured segments and advances the
// durable end offset. Only now do the captured directory entries count as synced.
func (c *part) complete() {
	if c.err != nil { // the log was deleted
		c.abort()
		return
	}
	c.release()
	by := c.log.committer.Load()
	c.log.finish(c, by.journal)
	c.log.owner.Committed()
	for _, r := range c.ranges {
		if c.journaled { // start writeback between rounds, while the device is idle
			by.ScheduleWriteback(r.s, by.journal.policy().WritebackBytes(r.to-r.from))
		} else {
			r.s.MarkWrittenBack(r.to)
		}
	}
}

// abort ends a commit that has made nothing durable.
func (c *part) abort() {
	c.release()
	c.log.mu.Lock()
	c.log.leave(c)
	c.log.mu.Unlock()
}

func (c *part) release() {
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
func (c *part) noteJournaled() {
	l, seq := c.log, c.seq
	if seq == 0 {
		return
	}
	c.seq = 0
	l.mu.Lock()
	defer l.mu.Unlock()
	only := l.journalOnly
	if len(only.segments) == 0 {
		only.from = l.End()
	}
	for _, r := range c.ranges {
		only.add(r.s, seq, l.committer.Load().journal)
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
		l.committer.Load().journal.noteUnsynced(l)
	}
}

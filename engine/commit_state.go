package engine

import (
	"errors"
	"slices"

	"kserver/engine/internal/segment"
)

// commitState tracks which parts of a log are durable, and where. Guarded by Log.viewMu.
//
//	written --capture--> in a round --finish--> durable in the segments, or only in the journal
//
// Several rounds may have captured the log. They finish in the order in which they did so.
type commitState struct {
	end         int64              // the offset up to which the records are durable
	dirty       []*segment.Segment // with bytes written since they were last captured
	journalOnly journalOnlyData
	newest      *commit // of the rounds that have captured the log, and have not finished; see commit.earlier
	dirtyNames  bool    // segments were created since the partition's directory was last synced
	freshDir    bool    // the directory's entry and partition.metadata are not durable yet
}

// wrote notes that bytes were appended to a segment at a position.
func (s *commitState) wrote(seg *segment.Segment, position int64) {
	s.dirtyNames = s.dirtyNames || position == 0 // the append may have created the file
	if seg.MarkDirty() {
		s.dirty = append(s.dirty, seg)
	}
}

// capture hands everything that is not durable to the commit c, and pins its segments.
func (s *commitState) capture(c *commit) {
	for _, seg := range s.dirty {
		// A dirty segment is open, so this does not wait for the disk.
		if _, err := seg.Acquire(); err == nil {
			c.ranges = append(c.ranges, dirtyRange{seg, s.captured(seg), seg.Size()})
		} else if !errors.Is(err, segment.ErrGone) { // a segment that was deleted meanwhile needs no sync
			c.err = err
		}
		seg.MarkCaptured()
	}
	clear(s.dirty)
	c.syncNames, c.syncParent = s.dirtyNames, s.freshDir
	s.dirty, s.newest, c.earlier = s.dirty[:0], c, s.newest
	s.dirtyNames, s.freshDir = false, false
}

// captured returns the position up to which a segment is durable, or in a round.
func (s *commitState) captured(seg *segment.Segment) int64 {
	position := seg.Committed()
	for c := s.newest; c != nil; c = c.earlier {
		for _, r := range c.ranges {
			if r.s == seg {
				position = max(position, r.to)
			}
		}
	}
	return position
}

// leave notes that a round is over, whether it has succeeded or not.
func (s *commitState) leave(c *commit) {
	for link := &s.newest; *link != nil; link = &(*link).earlier {
		if *link == c {
			*link = nil // it is the oldest
			return
		}
	}
}

// recoveryPoint returns the offset up to which the records are durable in their segments, without the journal.
func (s *commitState) recoveryPoint() int64 {
	if len(s.journalOnly.segments) > 0 {
		return min(s.end, s.journalOnly.from)
	}
	return s.end
}

// finish notes that what c has captured is durable. It returns the offset up to which that holds.
func (s *commitState) finish(c *commit) (end int64) {
	for _, r := range c.ranges {
		r.s.Commit(r.to)
	}
	if !c.journaled {
		for _, seg := range c.segments {
			s.journalOnly.remove(seg, c.log.dir().journal)
		}
		s.journalOnly.names, s.journalOnly.parent = 0, 0
	}
	s.leave(c)
	s.end = max(s.end, c.end)
	return c.end
}

// truncated notes that the log now ends at end, whatever a round in progress has captured.
func (s *commitState) truncated(end int64) {
	s.end = min(s.end, end)
	for c := s.newest; c != nil; c = c.earlier {
		c.end = min(c.end, end)
	}
}

// reset notes that the whole log, which ends at end, is durable in its own files.
func (s *commitState) reset(end int64) { *s = commitState{end: end} }

// synced notes that the log is durable up to end, with the given ranges, without a commit round.
func (s *commitState) synced(ranges []dirtyRange, end int64) {
	for _, r := range ranges {
		r.s.Commit(r.to)
		if r.to == r.s.Size() {
			r.s.MarkCaptured()
		}
	}
	s.dirty = slices.DeleteFunc(s.dirty, func(seg *segment.Segment) bool { return !seg.Dirty() })
	s.end = max(s.end, end)
}

// journalOnlyData tracks the parts of a log that are durable only in the commit journal.
type journalOnlyData struct {
	segments []*segment.Segment // no duplicates; their files stay open
	from     int64              // the records below this offset are durable in their segments; valid while there are segments
	// names is the newest journal frame that was written instead of syncing the partition directory.
	// parent is the same for partition.metadata and the directory's own entry. Each is 0 once the real
	// sync is done.
	names, parent uint64
	newest        uint64 // the newest frame with data of this log
	listed        bool   // the log is listed for the next journal flush
}

func (b *journalOnlyData) add(s *segment.Segment, seq uint64, j *commitJournal) {
	if s.MarkJournaled(seq) {
		b.segments = append(b.segments, s)
		j.openSegments.Add(1)
	}
}

func (b *journalOnlyData) remove(s *segment.Segment, j *commitJournal) {
	if i := slices.Index(b.segments, s); i >= 0 {
		b.segments = slices.Delete(b.segments, i, i+1)
		s.MarkFlushed()
		j.openSegments.Add(-1)
	}
}

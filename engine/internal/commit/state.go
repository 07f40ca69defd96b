package commit

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"kserver/engine/internal/segment"
)

// State tracks which parts of a log are durable, and where. It is safe for concurrent use.
//
//	written --capture--> in a round --finish--> durable in the segments, or only in the journal
//
// Several rounds may have captured the log. They finish in the order in which they did so.
type State struct {
	owner       Owner
	committer   atomic.Pointer[Committer]
	suspensions atomic.Int32 // callers that keep the log out of the journal; see Suspend
	queued      bool         // the log waits for a round; guarded by Committer.mu

	mu          sync.Mutex         // guards what follows; never held during I/O
	end         atomic.Int64       // see End
	dirty       []*segment.Segment // with bytes written since they were last captured
	journalOnly *journalOnlyData   // nil until the first capture: most logs of a large node are idle
	newest      *part              // of the rounds that have captured the log, and have not finished; see part.earlier
	dirtyNames  bool               // segments were created since the partition's directory was last synced
	freshDir    bool               // the directory's entry and partition.metadata are not durable yet
}

// Init must be called before any other method.
func (s *State) Init(owner Owner, c *Committer) {
	s.owner = owner
	s.committer.Store(c)
}

// End returns the offset up to which the records are durable.
func (s *State) End() int64 { return s.end.Load() }

// CreatedDir notes that the partition's directory or its partition.metadata is new.
func (s *State) CreatedDir() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.freshDir = true
}

// CreatedSegment notes that the partition's directory has a new entry.
func (s *State) CreatedSegment() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirtyNames = true
}

// HasNewSegments reports whether there are such entries that no round has captured.
func (s *State) HasNewSegments() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dirtyNames
}

// Trim frees memory that only speeds up appends.
func (s *State) Trim() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.dirty) == 0 {
		s.dirty = nil
	}
}

// Wrote notes that bytes were appended to a segment at a position.
func (s *State) Wrote(seg *segment.Segment, position int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirtyNames = s.dirtyNames || position == 0 // the append may have created the file
	if seg.MarkDirty() {
		s.dirty = append(s.dirty, seg)
	}
}

// capture hands everything that is not durable to the part p, and pins its segments.
func (s *State) capture(p *part) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, seg := range s.dirty {
		// A dirty segment is open, so this does not wait for the disk.
		if _, err := seg.Acquire(); err == nil {
			p.ranges = append(p.ranges, dirtyRange{seg, s.captured(seg), seg.Size()})
		} else if !errors.Is(err, segment.ErrGone) { // a segment that was deleted meanwhile needs no sync
			p.err = err
		}
		seg.MarkCaptured()
	}
	clear(s.dirty)
	if s.journalOnly == nil {
		s.journalOnly = new(journalOnlyData)
	}
	p.syncNames, p.syncParent = s.dirtyNames, s.freshDir
	s.dirty, s.newest, p.earlier = s.dirty[:0], p, s.newest
	s.dirtyNames, s.freshDir = false, false
}

// captured returns the position up to which a segment is durable, or in a round.
func (s *State) captured(seg *segment.Segment) int64 {
	position := seg.Committed()
	for p := s.newest; p != nil; p = p.earlier {
		for _, r := range p.ranges {
			if r.s == seg {
				position = max(position, r.to)
			}
		}
	}
	return position
}

// leave notes that a round is over, whether it has succeeded or not.
func (s *State) leave(p *part) {
	for link := &s.newest; *link != nil; link = &(*link).earlier {
		if *link == p {
			*link = nil // it is the oldest
			return
		}
	}
}

// RecoveryPoint returns the offset up to which the records are durable in their segments, without the journal.
func (s *State) RecoveryPoint() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.journalOnly != nil && len(s.journalOnly.segments) > 0 {
		return min(s.End(), s.journalOnly.from)
	}
	return s.End()
}

// finish notes that what p has captured is durable.
func (s *State) finish(p *part, j *commitJournal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range p.ranges {
		r.s.Commit(r.to)
	}
	if !p.journaled {
		for _, seg := range p.segments {
			s.journalOnly.remove(seg, j)
		}
		s.journalOnly.names, s.journalOnly.parent = 0, 0
	}
	s.leave(p)
	s.end.Store(max(s.End(), p.end))
}

// Truncated notes that the log now ends at end, whatever a round in progress has captured.
func (s *State) Truncated(end int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end.Store(min(s.End(), end))
	for p := s.newest; p != nil; p = p.earlier {
		p.end = min(p.end, end)
	}
}

// SetEnd notes that the log ends at end, and is durable, because it was just loaded or emptied.
func (s *State) SetEnd(end int64) { s.end.Store(end) }

// Reset notes that the whole log, which ends at end, is durable in its own files. It is in no round and not in the journal.
func (s *State) Reset(end int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirty, s.journalOnly, s.dirtyNames, s.freshDir = nil, new(journalOnlyData), false, false
	s.end.Store(end)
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

package commit

import (
	"errors"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
)

// flush is one log's part of a commit journal flush.
type flush struct {
	log        *State
	upTo       int64              // the offset that was durable when the flush began
	segments   []*segment.Segment // pinned
	seqs       []uint64           // the newest journal frame of each segment
	gone       []*segment.Segment // deleted, nothing to sync
	dir        string             // the partition's directory
	syncNames  bool               // sync dir
	syncParent bool               // sync partition.metadata, and the log directory once for all logs
	names      [2]uint64          // journalOnly.names and parent when the flush began
	err        error
}

// flushWork returns the syncs that a flush of the log needs, the bytes that they have to write, and the segment with most of them.
func (s *State) flushWork() (syncs int, bytes int64, behind *segment.Segment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	only := s.journalOnly
	for _, seg := range only.segments {
		if n := seg.AwaitsWriteback(); n > 0 {
			if bytes += n; behind == nil || n > behind.AwaitsWriteback() {
				behind = seg
			}
		}
	}
	return len(only.segments) + int(min(only.names, 1)+min(only.parent, 1)), bytes, behind
}

// beginFlush captures the parts of the log that are durable only in the journal.
func (s *State) beginFlush() (f flush) {
	at, _ := s.owner.Freeze(place.OnWorker)
	defer s.owner.Thaw()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.journalOnly.listed = false
	f = flush{log: s, upTo: s.End(), dir: at.Dir, names: [2]uint64{s.journalOnly.names, s.journalOnly.parent}}
	if !at.Deleted {
		f.syncNames, f.syncParent = f.names[0] > 0, f.names[1] > 0
	}
	for _, seg := range s.journalOnly.segments {
		_, err := seg.Acquire() // its descriptor is open, so this does not wait for the disk
		switch {
		case err == nil:
			f.segments, f.seqs = append(f.segments, seg), append(f.seqs, seg.Frame())
		case errors.Is(err, segment.ErrGone):
			f.gone = append(f.gone, seg)
		default:
			f.err = err
		}
	}
	return f
}

// targets appends this log's sync targets.
func (f *flush) targets(t []disk.SyncTarget) []disk.SyncTarget {
	for _, seg := range f.segments {
		t = append(t, disk.SyncTarget{File: seg})
	}
	return disk.NamesTargets(t, f.dir, f.syncNames, f.syncParent)
}

// end releases the captured segments. If the flush succeeded, it also removes what was synced from
// State.journalOnly, except for parts that were journaled again meanwhile.
func (f *flush) end(err error) {
	s := f.log
	if err == nil {
		s.mu.Lock()
		s.journalOnly.from = max(s.journalOnly.from, min(f.upTo, s.End()))
		for i, seg := range f.segments {
			if seg.Frame() == f.seqs[i] {
				s.journalOnly.remove(seg, s.committer.Load().journal)
			}
		}
		for _, seg := range f.gone {
			s.journalOnly.remove(seg, s.committer.Load().journal)
		}
		if s.journalOnly.names == f.names[0] {
			s.journalOnly.names = 0
		}
		if s.journalOnly.parent == f.names[1] {
			s.journalOnly.parent = 0
		}
		s.mu.Unlock()
	}
	for _, seg := range f.segments {
		seg.Release()
	}
}

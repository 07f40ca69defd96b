package engine

import (
	"errors"
	"path/filepath"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/internal/planted"
)

// flush is one log's part of a commit journal flush.
type flush struct {
	log        *Log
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
func (l *Log) flushWork() (syncs int, bytes int64, behind *segment.Segment) {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	only := &l.commits.journalOnly
	for _, s := range only.segments {
		if n := s.AwaitsWriteback(); n > 0 {
			if bytes += n; behind == nil || n > behind.AwaitsWriteback() {
				behind = s
			}
		}
	}
	return len(only.segments) + int(min(only.names, 1)+min(only.parent, 1)), bytes, behind
}

// beginFlush captures the parts of the log that are durable only in the journal.
func (l *Log) beginFlush() (f flush) {
	l.appendMu.LockBriefly()
	defer l.appendMu.Unlock()
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	l.commits.journalOnly.listed = false
	f = flush{log: l, upTo: l.commits.end, dir: l.path, names: [2]uint64{l.commits.journalOnly.names, l.commits.journalOnly.parent}}
	if l.access != accessDeleted {
		f.syncNames, f.syncParent = f.names[0] > 0, f.names[1] > 0
	}
	for _, s := range l.commits.journalOnly.segments {
		_, err := s.Acquire() // its descriptor is open, so this does not wait for the disk
		switch {
		case err == nil:
			f.segments, f.seqs = append(f.segments, s), append(f.seqs, s.Frame())
		case errors.Is(err, segment.ErrGone):
			f.gone = append(f.gone, s)
		default:
			f.err = err
		}
	}
	return f
}

// targets appends this log's sync targets.
func (f *flush) targets(t []syncTarget) []syncTarget {
	for _, s := range f.segments {
		t = append(t, syncTarget{segment: s})
	}
	return namesTargets(t, f.dir, f.syncNames, f.syncParent)
}

// namesTargets appends the sync targets for a partition's directory and its partition.metadata.
func namesTargets(t []syncTarget, dir string, names, parent bool) []syncTarget {
	if names && !planted.Is(planted.NoDirSync) {
		t = append(t, syncTarget{dir: dir, optional: true}) // a delete may have renamed it
	}
	if parent {
		t = append(t, syncTarget{path: filepath.Join(dir, ondisk.PartitionMetadataFile), optional: true})
	}
	return t
}

// end releases the captured segments. If the flush succeeded, it also removes what was synced from
// commitState.journalOnly, except for parts that were journaled again meanwhile.
func (f *flush) end(err error) {
	l := f.log
	if err == nil {
		l.viewMu.Lock()
		l.commits.journalOnly.from = max(l.commits.journalOnly.from, min(f.upTo, l.commits.end))
		for i, s := range f.segments {
			if s.Frame() == f.seqs[i] {
				l.commits.journalOnly.remove(s, l.dir().journal)
			}
		}
		for _, s := range f.gone {
			l.commits.journalOnly.remove(s, l.dir().journal)
		}
		if l.commits.journalOnly.names == f.names[0] {
			l.commits.journalOnly.names = 0
		}
		if l.commits.journalOnly.parent == f.names[1] {
			l.commits.journalOnly.parent = 0
		}
		l.viewMu.Unlock()
	}
	for _, s := range f.segments {
		s.Release()
	}
}

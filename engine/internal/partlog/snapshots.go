package partlog

import (
	"path/filepath"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/engine/vfs"
)

// snapshots keeps track of the producer snapshots in a log's directory. Guarded by Log.appendMu.
type snapshots struct {
	offsets  []int64 // of the files, sorted
	appended int64   // bytes appended to the log since the newest
}

// SnapshotPath returns the path of the snapshot that covers the offsets below end.
func SnapshotPath(dir string, end int64) string {
	return filepath.Join(dir, ondisk.OffsetFileName(end)+ondisk.SnapshotSuffix)
}

// A checkpoint writes a producer snapshot once the appended bytes reach snapshotBytes or
// snapshotFactor times the snapshot's size, whichever is larger. This way, loading a log does not read
// the headers of a whole segment.
const (
	snapshotBytes  = 8 << 20
	snapshotFactor = 8
)

// due reports whether the next checkpoint should write a snapshot of p.
func (s *snapshots) due(p *producer.State) bool {
	return s.appended >= max(snapshotBytes, snapshotFactor*p.SnapshotSize())
}

// write stores p, which is the state at the end of segments. It does not sync: the checksum detects a torn file, and the state
// can be rebuilt from the log.
func (s *snapshots) write(fsys vfs.FS, dir string, p *producer.State, segments []*segment.Segment) error {
	at := p.End
	if err := vfs.WriteFile(fsys, SnapshotPath(dir, at), p.EncodeSnapshot()); err != nil {
		return err
	}
	p.SnapshotAt, s.appended = at, 0
	if n := len(s.offsets); n == 0 || s.offsets[n-1] < at {
		s.offsets = append(s.offsets, at)
	}
	return s.prune(fsys, dir, segments)
}

// keptSnapshots is how many of the newest snapshots are kept, in addition to those at segment base
// offsets. The second newest is needed if a crash cuts the log back below the newest.
const keptSnapshots = 2

// prune removes the snapshots that neither begin a segment nor are among the newest.
func (s *snapshots) prune(fsys vfs.FS, dir string, segments []*segment.Segment) error {
	bases := make(map[int64]bool, len(segments))
	for _, seg := range segments {
		bases[seg.Base] = true
	}
	kept := s.offsets[:0]
	for i, at := range s.offsets {
		if bases[at] || i >= len(s.offsets)-keptSnapshots {
			kept = append(kept, at)
			continue
		}
		if err := fsys.Remove(SnapshotPath(dir, at)); err != nil && !vfs.IsNotExist(err) {
			return err
		}
	}
	s.offsets = kept
	return nil
}

// removeAll removes every snapshot.
func (s *snapshots) removeAll(fsys vfs.FS, dir string) error {
	for _, at := range s.offsets {
		if err := fsys.Remove(SnapshotPath(dir, at)); err != nil && !vfs.IsNotExist(err) {
			return err
		}
	}
	s.offsets = nil
	return nil
}

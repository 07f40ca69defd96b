package engine

import "math"

// UsesFiles reports whether the segments keep at least n files open even after the idle ones above
// MaxOpenFiles are closed. Each Range that has not been released keeps the files of its segment open.
// n must exceed MaxOpenFiles. UsesFiles does not wait for the disk, and takes no lock
// while the open files are within MaxOpenFiles.
func (m *LogManager) UsesFiles(n int) bool { return m.pool.Uses(n) }

// OpenFiles is how many segment and index files are open.
func (m *LogManager) OpenFiles() int { return m.pool.OpenFiles() }

// FileNeed says which segment files a read keeps open.
type FileNeed uint8

const (
	// NoFiles means that the files are in use by a commit or by other reads, or that there is nothing to read.
	NoFiles FileNeed = iota
	// TailFiles means that the read is near the log end, and keeps another file open.
	TailFiles
	// ColdFiles means that the read keeps files open for older records, or loads the log.
	ColdFiles
)

// FilesFor predicts which files a read at offset opens. It does no I/O, and takes only locks of this log.
// It returns NoFiles while the open files are within MaxOpenFiles, where they need no rationing.
func (l *Log) FilesFor(offset int64) FileNeed {
	if !l.m.pool.Crowded() {
		return NoFiles
	}
	if !l.isLoaded() {
		return ColdFiles
	}
	p, empty, err := logRead{log: l, offset: offset, upTo: math.MaxInt64}.findPositions()
	if empty || err != nil {
		return NoFiles
	}
	recent := p.start >= 0 // a recent batch is found without the index
	switch use := p.segment.Use(); {
	case recent && (use.Pinned || p.segment.Dirty()), use.Pinned && use.IndexOpen:
		return NoFiles
	case recent, use.LogOpen && p.next == nil && use.Written:
		return TailFiles
	}
	return ColdFiles
}

// journalCrowded reports whether the directory's journal must be flushed because it keeps so many segments open. Such a segment needs
// only its log file, so the indexes give way. A directory may exceed an equal share while the others leave theirs unused.
func (d *logDir) journalCrowded(segments int) bool {
	cfg, all := &d.m.cfg, 0
	each := cfg.MaxOpenFiles - cfg.MaxOpenFiles/8
	together := max(each, cfg.MaxJournaledFiles)
	for _, other := range d.m.dirs {
		all += other.committer.Journaled()
	}
	crowded := segments > each || all > together && segments > together/len(cfg.Dirs)
	if crowded {
		d.crowding.Do(func() {
			d.Logger.Warn("more partitions are written than files may stay open, so commits need more syncs: "+
				"raise the limit of open files or log.max.open.files", "dir", d.Path, "segments", segments)
		})
	}
	return crowded
}

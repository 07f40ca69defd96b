package partlog

import "math"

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
	if !l.env.Pool.Crowded() {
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

package partlog

import (
	"path/filepath"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// Tail returns the log end offset and the latest leader epoch, or -1 if there is no epoch. At startup
// a follower sends both values for each of possibly thousands of logs, so Tail reads no segments of a
// cleanly closed log. Any other log is loaded.
//
// Errors: the same as Load.
func (l *Log) Tail() (end int64, epoch int32, err error) {
	if end, epoch, ok := l.cleanTail(); ok {
		return end, epoch, nil
	}
	if err := l.Load(); err != nil {
		return 0, -1, err
	}
	return l.logEnd.Load(), l.epochs.latest(), nil
}

// cleanTail returns the tail of a log that has not been used since a clean shutdown: its recovery
// point is its end offset, and the leader epoch file is current.
func (l *Log) cleanTail() (end int64, epoch int32, ok bool) {
	if l.loadState() != unloaded || l.dirState() != DirPresent || l.Err() != nil {
		return 0, -1, false
	}
	end = l.dir().Checkpointed(l.tp).RecoveryPoint
	if end == 0 {
		return 0, -1, false
	}
	b, err := vfs.ReadFile(l.env.FS, filepath.Join(l.dir().Path, l.tp.String(), ondisk.LeaderEpochFile), ondisk.MaxCheckpointBytes)
	var epochs leaderEpochs
	if err != nil || epochs.parse(b) != nil {
		return 0, -1, false
	}
	epochs.fitEnd(end)
	return end, epochs.latest(), !l.isLoaded() // if it was loaded meanwhile, the values may be stale
}

package engine

import (
	"errors"
	"fmt"
	"strings"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

// adoptID checks that an existing log belongs to the topic, and writes partition.metadata if needed.
func (l *Log) adoptID(topicID [16]byte, cfg LogConfig) error {
	if err := l.dir().Offline(); err != nil {
		return err
	}
	if l.dirState() == dirAbsent {
		return l.Err()
	}
	id, ok := l.TopicID()
	if ok && id != topicID {
		return fmt.Errorf("%w: %s has topic id %s, not %s", ErrTopicIDMismatch, l.tp, ondisk.UUIDText(id), ondisk.UUIDText(topicID))
	}
	l.SetConfig(cfg)
	if !ok {
		l.appendMu.Lock()
		defer l.appendMu.Unlock()
		// If space or permission is lacking, the next startup writes the file: the cluster metadata
		// has the id.
		err := ondisk.WriteTopicID(l.m.fs, l.path, topicID)
		if disk.IsFailure(err) {
			return l.dir().Fail(err)
		}
		l.topicID.Store(&topicID)
		if err == nil {
			l.commits.CreatedDir()
		}
	}
	return nil
}

// quiesce stops all changes to the log, and takes it out of the commit journal, so that no replay writes
// its bytes to another log of that name. resume undoes this, unless the log was retired.
func (l *Log) quiesce() (resume func(), err error) {
	l.fence.value.Store(rejectAll)
	l.AwaitChanges()
	if err := l.Load(); err != nil && !errors.Is(l.Err(), ErrCorrupt) {
		return nil, err
	}
	resumeJournal := func() {}
	if l.isLoaded() {
		if resumeJournal, err = l.suspendJournal(); err != nil {
			return nil, err
		}
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if err := l.usableLocked(); err != nil {
		resumeJournal()
		return nil, err
	}
	l.setAccess(accessQuiesced)
	l.cleanAborts.Add(1)
	return func() {
		l.appendMu.Lock()
		if l.access == accessQuiesced {
			l.setAccess(accessOpen)
		}
		l.appendMu.Unlock()
		resumeJournal()
	}, nil
}

// beginRetiring stops all changes to a log that is about to be deleted or set aside. From then on it stays in its directory.
// It runs as a change of the log directory.
func (l *Log) beginRetiring() {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.setAccess(accessRetiring)
	l.cleanAborts.Add(1)
	l.producers.Release()
	if l.dirState() == dirPending {
		l.setDirState(dirAbsent)
	}
}

// renameDir closes the files of a retiring log and renames its directory. It may be called again after an error.
func (l *Log) renameDir(to string) error {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.setAccess(accessDeleted)
	for _, s := range l.segments {
		s.Abandon()
	}
	if l.dirState() == dirAbsent {
		return nil
	}
	fsys := l.m.fs
	err := fsys.Rename(l.path, to)
	if vfs.IsDiskFull(err) && strings.HasSuffix(to, ondisk.DeleteDirSuffix) { // only this deletion may be able to free space
		if err = removeSegments(fsys, l.path); err == nil {
			err = fsys.Rename(l.path, to)
		}
	}
	if err == nil {
		l.path = to
	}
	return err
}

// close stops all changes to the log for a shutdown, and returns its segments. It waits for a load that is under way.
func (l *Log) close() []*segment.Segment {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.setAccess(accessClosed)
	return l.segments
}

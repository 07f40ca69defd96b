package partlog

import (
	"errors"
	"fmt"
	"strings"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

// Control is what a log's owner does to it: creation, maintenance, replacement and shutdown.
type Control struct{ View }

// ControlOf returns the Control of a log.
func ControlOf(l *Log) Control { return Control{View{l}} }

// createDir creates the log's directory if a full or hung disk has prevented that so far.
func (l *Log) createDir() error {
	if l.dirState() != DirPending {
		return nil
	}
	return l.dir().Change(ControlOf(l).MakeDir)
}

// MakeDir creates the log's directory with partition.metadata. It runs as a change of the log directory.
func (l Control) MakeDir() error {
	if l.dirState() != DirPending { // created meanwhile, or deleted
		return nil
	}
	if err := l.dir().Owner.ClaimName(l.Log); err != nil {
		return err
	}
	err := l.env.FS.MkdirAll(l.path)
	if err == nil {
		err = ondisk.WriteTopicID(l.env.FS, l.path, *l.topicID.Load())
	}
	if err != nil {
		return l.appendFailed(fmt.Errorf("create %s: %w", l.tp, err))
	}
	l.commits.CreatedDir()
	l.setDirState(DirPresent)
	return nil
}

// AdoptID checks that an existing log belongs to the topic, and writes partition.metadata if needed.
func (l Control) AdoptID(topicID [16]byte, cfg LogConfig) error {
	if err := l.dir().Offline(); err != nil {
		return err
	}
	if l.dirState() == DirAbsent {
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
		err := ondisk.WriteTopicID(l.env.FS, l.path, topicID)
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

// Fail makes all operations of the log fail with err, unless it has failed already. No lock of the log is held.
func (l Control) Fail(err error) { l.fail(err) }

// Stay keeps the log in its directory until release is called. Calls may nest.
func (l Control) Stay() (release func()) { return l.stay() }

// MarkTailCut makes TailCut return true.
func (l Control) MarkTailCut() { l.tailCut.Store(true) }

// ApplyRetention deletes the segments of a loaded log that exceed its topic's retention settings.
func (l Control) ApplyRetention() error { return retention{l.Log}.apply() }

// ExpireProducers drops the producers idle since before (ms).
func (l Control) ExpireProducers(before int64) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.producers.Expire(before)
}

// SyncAll makes all records of a loaded log durable, regardless of flush.messages.
func (l Control) SyncAll() error {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if err := l.syncUncommitted(); err != nil {
		return l.dir().ChangeFailed(fmt.Errorf("sync of %s: %w", l.tp, err))
	}
	return nil
}

// Quiesce stops all changes to the log, and takes it out of the commit journal, so that no replay writes
// its bytes to another log of that name. resume undoes this, unless the log was retired.
func (l Control) Quiesce() (resume func(), err error) {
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

// SyncAsClosed makes a loaded and quiesced log as durable as a clean shutdown does, and returns its checkpoint entries. With them,
// recovery validates nothing, and so does not truncate the log at its damage.
func (l Control) SyncAsClosed() (ondisk.LogOffsets, error) {
	if err := l.SyncAll(); err != nil {
		return ondisk.LogOffsets{}, err
	}
	defer holdFiles(l.Log)()
	var work checkpointWork
	c, err := work.add(l.Log, true)
	if err == nil {
		err = work.finish(l.dir())
	}
	if err != nil {
		return c, l.dir().WriteFailed(fmt.Errorf("checkpoint of %s: %w", l.tp, err))
	}
	c.RecoveryPoint = l.logEnd.Load()
	return c, nil
}

// BeginRetiring stops all changes to a log that is about to be deleted or set aside. From then on it stays in its directory.
// It runs as a change of the log directory.
func (l Control) BeginRetiring() {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.setAccess(accessRetiring)
	l.cleanAborts.Add(1)
	l.producers.Release()
	if l.dirState() == DirPending {
		l.setDirState(DirAbsent)
	}
}

// RenameDir closes the files of a retiring log and renames its directory. It may be called again after an error.
func (l Control) RenameDir(to string) error {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.setAccess(accessDeleted)
	for _, s := range l.segments {
		s.Abandon()
	}
	if l.dirState() == DirAbsent {
		return nil
	}
	fsys := l.env.FS
	err := fsys.Rename(l.path, to)
	if vfs.IsDiskFull(err) && strings.HasSuffix(to, ondisk.DeleteDirSuffix) { // only this deletion may be able to free space
		if err = RemoveSegments(fsys, l.path); err == nil {
			err = fsys.Rename(l.path, to)
		}
	}
	if err == nil {
		l.path = to
	}
	return err
}

// stopChanges stops all changes to the log for a shutdown, and returns its segments. It waits for a load that is under way.
func (l Control) stopChanges() []*segment.Segment {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.setAccess(accessClosed)
	return l.segments
}

// BeginClose stops all changes to the log, and asks for a last commit round.
func (l Control) BeginClose() {
	l.stopChanges()
	if l.isLoaded() {
		l.requestCommit()
	}
}

// Close makes all operations fail, and closes the log's files. A file pinned by Ranges is closed when the last one is released.
func (l Control) Close() {
	l.fail(fmt.Errorf("%w: %s", ErrLogClosed, l.tp))
	for _, s := range l.stopChanges() {
		s.Abandon()
	}
}

package engine

import (
	"path/filepath"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// holdFiles takes the filesMu of loaded logs, in the order of their names. A log may appear twice.
func holdFiles(logs ...*Log) (release func()) {
	held := make(map[*Log]bool, len(logs))
	for _, l := range sortedLogs(logs) {
		if !held[l] {
			held[l] = true
			l.filesMu.Lock()
		}
	}
	return func() {
		for l := range held {
			l.filesMu.Unlock()
		}
	}
}

// tryHoldFiles takes filesMu if it is free, or if the caller may wait. releaseFiles releases it.
func (l *Log) tryHoldFiles(wait bool) bool {
	if wait {
		l.filesMu.Lock()
	}
	return wait || l.filesMu.TryLock()
}

func (l *Log) releaseFiles() { l.filesMu.Unlock() }

// prepareCheckpoint returns the log's checkpoint entries and adds to work the files that must be
// durable first. With final set it also writes what a clean startup reads instead of scanning the log:
// the active segment's indexes and the producer snapshot.
func (l *Log) prepareCheckpoint(final bool, work *checkpointWork) (c ondisk.LogOffsets, err error) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if final && l.access != accessDeleted && l.dirState() != dirPending {
		if err := l.writeForCleanStart(work); err != nil {
			return c, err
		}
	}
	return l.prepareCheckpointLocked(work)
}

// prepareCheckpointLocked is prepareCheckpoint without the work of a final checkpoint. appendMu is
// held.
func (l *Log) prepareCheckpointLocked(work *checkpointWork) (c ondisk.LogOffsets, err error) {
	l.viewMu.Lock()
	c = ondisk.LogOffsets{RecoveryPoint: l.commits.RecoveryPoint(), LogStart: l.orderedStart(), HighWatermark: l.highWatermark.Load()}
	l.viewMu.Unlock()
	if planted.Is(planted.CheckpointAhead) {
		c.RecoveryPoint = l.logEnd.Load()
	}
	if end := l.logEnd.Load(); end != l.checkpointEnd {
		l.checkpointEnd = end
	} else {
		l.trim()
	}
	if l.access == accessDeleted || l.dirState() == dirPending {
		return c, nil
	}
	if l.snapshotDue() {
		if err := l.snapshot(); err != nil {
			return c, err
		}
	}
	for _, s := range l.segments {
		paths, err := s.IndexesToSync()
		if err != nil {
			return c, err
		}
		for _, path := range paths {
			work.files = append(work.files, disk.SyncTarget{Path: path, Optional: true})
		}
		unsynced, err := s.Txns.ToSync()
		if err != nil {
			return c, err
		}
		if unsynced {
			l.txnChecksumsStale, work.redo = true, append(work.redo, s.Txns.SyncFailed)
			work.files = append(work.files, disk.SyncTarget{Path: s.Txns.Path(), Optional: true}, disk.SyncTarget{Dir: l.path, Optional: true})
		}
	}
	if l.txnChecksumsStale {
		if err := l.writeTxnChecksums(work); err != nil {
			return c, err
		}
		l.txnChecksumsStale = false
	}
	return c, l.writeEpochs(work)
}

// writeEpochs writes the leader epochs under a temporary name, if they have changed. appendMu is held.
func (l *Log) writeEpochs(work *checkpointWork) error {
	if b := l.epochs.take(); b != nil {
		path := filepath.Join(l.path, ondisk.LeaderEpochFile)
		if err := vfs.WriteFile(l.m.fs, path+ondisk.TmpSuffix, b); err != nil {
			l.epochs.failed()
			return err
		}
		work.replace(l, path, l.epochs.failed)
	}
	return nil
}

// saveEpochs makes the leader epochs durable, before compaction or retention removes the batches from which recovery
// would rebuild them.
func (l *Log) saveEpochs() error {
	l.filesMu.Lock()
	defer l.filesMu.Unlock()
	var work checkpointWork
	l.appendMu.Lock()
	err := l.usableLocked()
	if err == nil {
		err = l.cleanedWriteError(l.writeEpochs(&work))
	}
	l.appendMu.Unlock()
	if err != nil {
		return err
	}
	return l.cleanedWriteError(work.finish(l.dir()))
}

// trim frees the caches that only speed up appends and tail reads. appendMu is held.
func (l *Log) trim() {
	l.viewMu.Lock()
	l.recent = recentBatches{}
	l.viewMu.Unlock()
	l.commits.Trim()
	for _, s := range l.segments {
		s.Trim()
	}
}

// maxUnsnapshotted is the size of a log that costs no more to read than a snapshot.
const maxUnsnapshotted = 4 << 10

// writeForCleanStart writes the files a clean start relies on. appendMu is held.
func (l *Log) writeForCleanStart(work *checkpointWork) error {
	if active := l.activeLocked(); l.changed && active.Size() > 0 {
		if err := active.Seal(); err != nil {
			return err
		}
	}
	// Without a snapshot, the next load reads all batch headers, also to find that there is no producer.
	p := l.producers
	if needed := p.Len() > 0 && l.changed; p.SnapshotAt != p.End && (needed || l.Size() > maxUnsnapshotted && !l.DiskFull()) {
		if err := l.snapshot(); err == nil {
			l.changed, work.files = true, append(work.files, disk.SyncTarget{Path: l.snapshotPath(p.End)})
		} else if needed || !vfs.IsExhausted(err) {
			return err
		}
	}
	l.unsnapshotted = 0
	if l.changed {
		work.files = append(work.files, disk.SyncTarget{Dir: l.path})
	}
	return nil
}

// commitFile gives a file that was written with ondisk.TmpSuffix its name, unless the log was deleted: the path may then belong
// to a new log.
func (l *Log) commitFile(path string) error {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if l.access == accessDeleted {
		return nil
	}
	return l.m.fs.Rename(path+ondisk.TmpSuffix, path)
}

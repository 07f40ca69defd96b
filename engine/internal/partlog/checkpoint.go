package partlog

import (
	"path/filepath"
	"slices"

	"kserver/diskpolicy"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// holdFiles takes the filesMu of loaded logs, in the order of their names. A log may appear twice.
func holdFiles(logs ...*Log) (release func()) {
	held := make(map[*Log]bool, len(logs))
	for _, l := range SortLogs(logs) {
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

// checkpointWork collects what a checkpoint has to make durable.
type checkpointWork struct {
	files   []disk.SyncTarget
	renames []pendingRename
	redo    []func() // called if the work fails, so that the next checkpoint repeats it
	all     bool     // sync the whole file system once
	inSteps bool     // avoid that: it would write all cached records at once, and commits would wait
}

// add returns the log's checkpoint entries and adds the files that must be
// durable first. With final set it also writes what a clean startup reads instead of scanning the log:
// the active segment's indexes and the producer snapshot.
func (w *checkpointWork) add(l *Log, final bool) (c ondisk.LogOffsets, err error) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if final && l.access != accessDeleted && l.dirState() != DirPending {
		if err := w.writeForCleanStart(l); err != nil {
			return c, err
		}
	}
	return w.addLocked(l)
}

// addLocked is add without the work of a final checkpoint. appendMu is held.
func (w *checkpointWork) addLocked(l *Log) (c ondisk.LogOffsets, err error) {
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
	if l.access == accessDeleted || l.dirState() == DirPending {
		return c, nil
	}
	if l.snapshots.due(l.producers) {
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
			w.files = append(w.files, disk.SyncTarget{Path: path, Optional: true})
		}
		unsynced, err := s.Txns.ToSync()
		if err != nil {
			return c, err
		}
		if unsynced {
			l.txnChecksumsStale, w.redo = true, append(w.redo, s.Txns.SyncFailed)
			w.files = append(w.files, disk.SyncTarget{Path: s.Txns.Path(), Optional: true}, disk.SyncTarget{Dir: l.path, Optional: true})
		}
	}
	if l.txnChecksumsStale {
		if err := w.writeTxnChecksums(l); err != nil {
			return c, err
		}
		l.txnChecksumsStale = false
	}
	return c, w.writeEpochs(l)
}

// writeEpochs writes the leader epochs under a temporary name, if they have changed. appendMu is held.
func (w *checkpointWork) writeEpochs(l *Log) error {
	if b := l.epochs.take(); b != nil {
		path := filepath.Join(l.path, ondisk.LeaderEpochFile)
		if err := vfs.WriteFile(l.env.FS, path+ondisk.TmpSuffix, b); err != nil {
			l.epochs.failed()
			return err
		}
		w.replace(l, path, l.epochs.failed)
	}
	return nil
}

// maxUnsnapshotted is the size of a log that costs no more to read than a snapshot.
const maxUnsnapshotted = 4 << 10

// writeForCleanStart writes the files a clean start relies on. appendMu is held.
func (w *checkpointWork) writeForCleanStart(l *Log) error {
	if active := l.activeLocked(); l.changed && active.Size() > 0 {
		if err := active.Seal(); err != nil {
			return err
		}
	}
	// Without a snapshot, the next load reads all batch headers, also to find that there is no producer.
	p := l.producers
	needed := p.Len() > 0 && l.changed
	worthwhile := l.Size() > maxUnsnapshotted && !l.dir().Full()
	if p.SnapshotAt != p.End && (needed || worthwhile) {
		if err := l.snapshot(); err == nil {
			l.changed, w.files = true, append(w.files, disk.SyncTarget{Path: SnapshotPath(l.path, p.End)})
		} else if needed || !vfs.IsExhausted(err) {
			return err
		}
	}
	l.snapshots.appended = 0
	if l.changed {
		w.files = append(w.files, disk.SyncTarget{Dir: l.path})
	}
	return nil
}

// pendingRename is a file of a log that was written as path+ondisk.TmpSuffix.
type pendingRename struct {
	log  *Log
	path string
}

// replace schedules a pendingRename.
func (w *checkpointWork) replace(l *Log, path string, redo func()) {
	w.files = append(w.files, disk.SyncTarget{Path: path + ondisk.TmpSuffix, Optional: true})
	w.renames, w.redo = append(w.renames, pendingRename{l, path}), append(w.redo, redo)
}

// finish syncs the files, renames the temporary files, and syncs their directories. It ignores files
// of logs that were deleted meanwhile. The filesMu of its logs are held, and no appendMu.
func (w *checkpointWork) finish(d *Dir) error {
	err := w.sync(d)
	if err == nil {
		err = w.rename()
	}
	if err == nil {
		err = w.sync(d)
	}
	if err != nil {
		for _, redo := range w.redo {
			redo()
		}
	}
	return err
}

// rename gives the temporary files their final names and queues their directories for a sync.
func (w *checkpointWork) rename() error {
	for _, r := range w.renames {
		if err := r.commit(); err != nil && !vfs.IsNotExist(err) {
			return err
		}
		w.files = append(w.files, disk.SyncTarget{Dir: filepath.Dir(r.path), Optional: true})
	}
	w.renames = nil
	return nil
}

// commit gives the file its name, unless the log was deleted: the path may then belong
// to a new log.
func (r pendingRename) commit() error {
	l := r.log
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if l.access == accessDeleted {
		return nil
	}
	return l.env.FS.Rename(r.path+ondisk.TmpSuffix, r.path)
}

func (w *checkpointWork) sync(d *Dir) error {
	files, all := w.files, w.all
	w.files, w.all = nil, false
	many := !w.inSteps && len(files) > disk.BulkSyncs
	if all || many {
		return d.FS.SyncAll(d.Path)
	}
	for step := range slices.Chunk(files, diskpolicy.MinStepSyncs) {
		if err := d.Sync(len(step), step...); err != nil {
			return err
		}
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
		err = cleaningFailed(l, work.writeEpochs(l))
	}
	l.appendMu.Unlock()
	if err != nil {
		return err
	}
	return cleaningFailed(l, work.finish(l.dir()))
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

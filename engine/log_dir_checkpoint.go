package engine

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"kserver/engine/internal/commit"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// Checkpoint writes the recovery points, log start offsets and high watermarks of all directories.
func (m *LogManager) Checkpoint() (err error) {
	for _, d := range m.dirs {
		err = errors.Join(err, d.flushAndCheckpoint())
	}
	return err
}

// flushAndCheckpoint flushes the journal first, so that the next start has little to replay.
func (d *logDir) flushAndCheckpoint() error {
	if d.Offline() != nil {
		return nil
	}
	return cmp.Or(d.committer.Flush(), d.checkpoint(false))
}

// checkpoint writes each log's recovery point, log start offset and high watermark, after syncing the
// files that recovery depends on. With final set, appends have stopped, and it also writes the files
// that a clean startup needs.
//
// Below the recovery point, recovery trusts the indexes of sealed segments and the leader epoch file.
// A few such files are synced individually; many are covered by one file system sync, unless the journal is in use.
func (d *logDir) checkpoint(final bool) error {
	if err := d.Offline(); err != nil {
		return err
	}
	if err := d.syncRelaxed(false, d.relaxedLogs()...); err != nil {
		return err
	}
	c := checkpointer{d: d, final: final, logs: sortedLogs(slices.DeleteFunc(d.logs(), func(l *Log) bool { return !l.isLoaded() }))}
	for more := true; more; more = len(c.logs) > 0 {
		if err := c.step(); err != nil {
			return err
		}
	}
	return d.WriteFailed(cmp.Or(d.checkpoints.Write(d.present), c.skipped))
}

// checkpointer is a checkpoint in progress. It may have thousands of files to sync, so it takes a few logs at a time, and
// nothing but a change of their files waits for it.
type checkpointer struct {
	d       *logDir
	final   bool
	logs    []*Log // that are left
	skipped error  // why a log keeps its old entries
}

// step syncs the files of the next logs, and stages their entries. It goes against the order of holdFiles, or a truncation of many
// logs would follow it through all steps. So it must not wait for a log while it holds another.
func (c *checkpointer) step() error {
	d := c.d
	work := checkpointWork{inSteps: d.committer.Journaling(), all: c.final && d.recoverer.unsynced.Load()}
	entries := map[*Log]ondisk.LogOffsets{}
	for first := true; len(c.logs) > 0 && (!work.inSteps || len(work.files) < disk.BulkSyncs); first = false {
		l := c.logs[len(c.logs)-1]
		if !l.tryHoldFiles(first) {
			break
		}
		defer l.releaseFiles()
		if c.logs = c.logs[:len(c.logs)-1]; l.dir() != d {
			continue
		}
		switch o, err := l.prepareCheckpoint(c.final, &work); {
		case err == nil:
			entries[l] = o
		case vfs.IsExhausted(err):
			c.skipped = cmp.Or(c.skipped, fmt.Errorf("checkpoint of %s: %w", l.tp, err))
		default:
			return d.Fail(fmt.Errorf("checkpoint of %s: %w", l.tp, err))
		}
	}
	if err := work.finish(d); err != nil {
		return d.WriteFailed(err)
	}
	d.checkpoints.Stage(d.replacing(entries))
	return d.Offline() // another goroutine may have taken the report of a failed write
}

// checkpointWork collects what a checkpoint has to make durable.
type checkpointWork struct {
	files   []disk.SyncTarget
	renames []pendingRename
	redo    []func() // called if the work fails, so that the next checkpoint repeats it
	all     bool     // sync the whole file system once
	inSteps bool     // avoid that: it would write all journaled segments at once, and commits would wait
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
func (w *checkpointWork) finish(d *logDir) error {
	err := w.sync(d)
	if err == nil {
		err = w.rename(d)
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
func (w *checkpointWork) rename(d *logDir) error {
	for _, r := range w.renames {
		if r.log.Err() != nil { // the path may belong to a new log
			continue
		}
		if err := d.FS.Rename(r.path+ondisk.TmpSuffix, r.path); err != nil && !vfs.IsNotExist(err) {
			return err
		}
		w.files = append(w.files, disk.SyncTarget{Dir: filepath.Dir(r.path), Optional: true})
	}
	w.renames = nil
	return nil
}

func (w *checkpointWork) sync(d *logDir) error {
	files, all := w.files, w.all
	w.files, w.all = nil, false
	if all || !w.inSteps && len(files) > disk.BulkSyncs {
		return d.FS.SyncAll(d.Path)
	}
	for step := range slices.Chunk(files, commit.MinStepSyncs) {
		if err := d.Sync(len(step), step...); err != nil {
			return err
		}
	}
	return nil
}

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
	if p := l.producers; p.SnapshotAt != p.End && (p.Len() > 0 && l.changed || l.Size() > maxUnsnapshotted) {
		l.changed = true
		if err := l.snapshot(); err != nil {
			return err
		}
		work.files = append(work.files, disk.SyncTarget{Path: filepath.Join(l.path, ondisk.OffsetFileName(p.End)+ondisk.SnapshotSuffix)})
	}
	l.unsnapshotted = 0
	if l.changed {
		work.files = append(work.files, disk.SyncTarget{Dir: l.path})
	}
	return nil
}

// holdFiles takes the filesMu of loaded logs, which it sorts.
func holdFiles(logs ...*Log) (release func()) {
	for _, l := range sortedLogs(logs) {
		l.filesMu.Lock()
	}
	return func() {
		for _, l := range logs {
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

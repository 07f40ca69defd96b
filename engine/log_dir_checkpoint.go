package engine

import (
	"fmt"
	"maps"
	"path/filepath"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// checkpoint writes each log's recovery point, log start offset and high watermark, after syncing the
// files that recovery depends on. With final set, appends have stopped, and it also writes the files
// that a clean startup needs.
//
// Below the recovery point, recovery trusts the indexes of sealed segments and the leader epoch file.
// A few such files are synced individually; many are covered by one file system sync.
func (d *logDir) checkpoint(final bool) error {
	if err := d.offline(); err != nil {
		return err
	}
	if err := d.flushJournal(final); err != nil { // so that the next start has little to replay
		return err
	}
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	recovery := maps.Clone(d.recovery)
	starts, watermarks := maps.Clone(d.starts), maps.Clone(d.watermarks)
	live := maps.Clone(d.arriving)
	var work checkpointWork
	for _, l := range sortedLogs(d.logs()) {
		live[l.tp] = true
		if !l.isLoaded() {
			continue // keep its existing entries
		}
		c, err := l.prepareCheckpoint(final, &work)
		if err != nil {
			return d.checkpointFailed(fmt.Errorf("checkpoint of %s: %w", l.tp, err))
		}
		c.put(l.tp, recovery, starts, watermarks)
	}
	if final && d.recoverer.unsynced.Load() {
		work.all = true
	}
	if err := work.finish(d); err != nil {
		return d.checkpointFailed(err)
	}
	for _, m := range []map[TopicPartition]int64{recovery, starts, watermarks} {
		maps.DeleteFunc(m, func(tp TopicPartition, _ int64) bool { return !live[tp] })
	}
	return d.writeCheckpointsLocked(recovery, starts, watermarks)
}

// checkpointFailed handles a checkpoint error. After a full disk the checkpoint is retried later; any
// other error takes the directory offline.
func (d *logDir) checkpointFailed(err error) error {
	if vfs.IsDiskFull(err) {
		return fmt.Errorf("%w: %w: %w", ErrStorage, ErrDiskFull, err)
	}
	return d.fail(err)
}

// checkpointWork collects what a checkpoint has to make durable.
type checkpointWork struct {
	files   []syncTarget
	renames []tempFile
	all     bool // sync the whole file system once
}

func (w *checkpointWork) add(other *checkpointWork) {
	w.files, w.renames = append(w.files, other.files...), append(w.renames, other.renames...)
}

// tempFile is a file of a partition that was written under a temporary name.
type tempFile struct {
	path   string // the final path
	dir    string
	failed func() // called if the rename fails: the file must be rewritten
}

// replace schedules the rename of path+ondisk.TmpSuffix to path.
func (w *checkpointWork) replace(path, dir string, failed func()) {
	w.files = append(w.files, syncTarget{path: path + ondisk.TmpSuffix, optional: true})
	w.renames = append(w.renames, tempFile{path, dir, failed})
}

// bulkSyncs is the number of files above which one file system sync is cheaper than syncing each file.
const bulkSyncs = 32

// finish syncs the files, renames the temporary files, and syncs their directories. It ignores files
// of logs that were deleted meanwhile. checkpointMu is held.
func (w *checkpointWork) finish(d *logDir) error {
	if err := w.sync(d); err != nil {
		return err
	}
	if err := w.rename(d); err != nil {
		return err
	}
	return w.sync(d)
}

// rename gives the temporary files their final names and queues their directories for a sync.
// checkpointMu is held.
func (w *checkpointWork) rename(d *logDir) error {
	for _, t := range w.renames {
		if err := d.m.cfg.FS.Rename(t.path+ondisk.TmpSuffix, t.path); err != nil && !vfs.IsNotExist(err) {
			t.failed()
			return err
		}
		w.files = append(w.files, syncTarget{dir: t.dir, optional: true})
	}
	w.renames = nil
	return nil
}

func (w *checkpointWork) sync(d *logDir) error {
	if w.all || len(w.files) > bulkSyncs {
		w.files, w.all = nil, false
		return d.m.cfg.FS.SyncAll(d.path)
	}
	return w.syncEach(d)
}

// syncEach syncs the files one by one, regardless of their number.
func (w *checkpointWork) syncEach(d *logDir) error {
	files := w.files
	w.files = nil
	for i := range files {
		if err := files[i].sync(d.m.cfg.FS); err != nil {
			return err
		}
	}
	return nil
}

// prepareCheckpoint returns the log's checkpoint entries and adds to work the files that must be
// durable first. With final set it also writes what a clean startup reads instead of scanning the log:
// the active segment's indexes and the producer snapshot.
func (l *Log) prepareCheckpoint(final bool, work *checkpointWork) (c checkpointedOffsets, err error) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if final && l.changed && l.access != accessDeleted && l.dirState() != dirPending {
		if err := l.writeForCleanStart(work); err != nil {
			return c, err
		}
	}
	return l.prepareCheckpointLocked(work)
}

// prepareCheckpointLocked is prepareCheckpoint without the work of a final checkpoint. appendMu is
// held.
func (l *Log) prepareCheckpointLocked(work *checkpointWork) (c checkpointedOffsets, err error) {
	l.viewMu.Lock()
	c = checkpointedOffsets{l.commits.end, l.orderedStart(), l.highWatermark.Load()}
	l.viewMu.Unlock()
	if planted.Is(planted.CheckpointAhead) {
		c.recoveryPoint = l.logEnd.Load()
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
	newSums := l.txnChecksumsStale
	for _, s := range l.segments {
		if s.indexUnsynced {
			if err := s.flushPinned(); err != nil {
				return c, err
			}
			work.files = append(work.files, syncTarget{path: s.prefix() + index.OffsetCodec.Suffix, optional: true},
				syncTarget{path: s.prefix() + index.TimeCodec.Suffix, optional: true})
			s.indexUnsynced = false
		}
		unsynced, err := s.txns.toSync(l.m.cfg.FS)
		if err != nil {
			return c, err
		}
		newSums = newSums || unsynced
		if unsynced {
			work.files = append(work.files, syncTarget{path: s.txns.path(), optional: true}, syncTarget{dir: l.path, optional: true})
		}
	}
	if newSums {
		l.txnChecksumsStale = true
		if err := l.writeTxnChecksums(work); err != nil {
			return c, err
		}
		l.txnChecksumsStale = false
	}
	if b := l.epochs.take(); b != nil {
		path := filepath.Join(l.path, ondisk.LeaderEpochFile)
		if err := vfs.WriteFile(l.m.cfg.FS, path+ondisk.TmpSuffix, b); err != nil {
			l.epochs.failed()
			return c, err
		}
		work.replace(path, l.path, l.epochs.failed)
	}
	return c, nil
}

// trim frees the caches that only speed up appends and tail reads. appendMu is held.
func (l *Log) trim() {
	l.viewMu.Lock()
	l.recent = recentBatches{}
	if len(l.commits.dirty) == 0 {
		l.commits.dirty = nil
	}
	l.viewMu.Unlock()
	for _, s := range l.segments {
		s.offsets.Trim()
		s.times.Trim()
	}
}

// writeForCleanStart writes the files a clean start relies on. appendMu is held.
func (l *Log) writeForCleanStart(work *checkpointWork) error {
	if active := l.activeLocked(); active.size.Load() > 0 {
		if err := l.sealActive(active); err != nil {
			return err
		}
	}
	if p := l.producers; p.SnapshotAt != p.End && p.Len() > 0 {
		if err := l.snapshot(); err != nil {
			return err
		}
		work.files = append(work.files, syncTarget{path: filepath.Join(l.path, ondisk.OffsetFileName(p.End)+ondisk.SnapshotSuffix)})
	}
	l.unsnapshotted = 0
	work.files = append(work.files, syncTarget{dir: l.path})
	return nil
}

// writeCheckpointsLocked replaces the files whose contents changed. checkpointMu is held.
func (d *logDir) writeCheckpointsLocked(recovery, starts, watermarks map[TopicPartition]int64) error {
	for _, file := range []struct {
		name string
		old  *map[TopicPartition]int64
		new  map[TopicPartition]int64
	}{
		{ondisk.LogStartFile, &d.starts, starts},
		{ondisk.HighWatermarkFile, &d.watermarks, watermarks},
		{ondisk.RecoveryPointFile, &d.recovery, recovery},
	} {
		if maps.Equal(*file.old, file.new) {
			continue
		}
		if err := ondisk.WriteOffsetCheckpoint(d.m.cfg.FS, d.path, file.name, file.new); err != nil {
			if vfs.IsDiskFull(err) {
				return fmt.Errorf("%w: %w: %s: %w", ErrStorage, ErrDiskFull, file.name, err)
			}
			return d.fail(fmt.Errorf("write of %s: %w", file.name, err))
		}
		*file.old = file.new
	}
	return nil
}

// withRecoveryPoints lowers the recovery points and log start offsets on disk to at most the given
// offsets, then runs f, which may truncate the logs to them. No checkpoint runs until f returns.
func (d *logDir) withRecoveryPoints(most map[TopicPartition]int64, f func() error) error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	if err := d.lowerCleaned(most); err != nil {
		return err
	}
	recovery, starts := maps.Clone(d.recovery), maps.Clone(d.starts)
	lowered := lower(recovery, most)
	if (lower(starts, most) || lowered) && !planted.Is(planted.PointNotLowered) {
		if err := d.writeCheckpointsLocked(recovery, starts, d.watermarks); err != nil {
			return err
		}
	}
	return f()
}

// lower caps each offset at its value in most and reports whether any changed.
func lower(offsets, most map[TopicPartition]int64) (changed bool) {
	for tp, most := range most {
		if offsets[tp] > most {
			offsets[tp], changed = most, true
		}
	}
	return changed
}

// removeCheckpointEntries removes the checkpoint entries of deleted logs, before their names are reused.
func (d *logDir) removeCheckpointEntries(tps ...TopicPartition) error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	known := false
	for _, tp := range tps {
		if err := d.removeCleaned(tp); err != nil {
			return err
		}
		known = known || hasEntry(d.recovery, tp) || hasEntry(d.starts, tp) || hasEntry(d.watermarks, tp)
	}
	if !known {
		return nil // the usual case for new partitions, of which there may be thousands
	}
	recovery, starts, watermarks := maps.Clone(d.recovery), maps.Clone(d.starts), maps.Clone(d.watermarks)
	for _, m := range []map[TopicPartition]int64{recovery, starts, watermarks} {
		for _, tp := range tps {
			delete(m, tp)
		}
	}
	return d.writeCheckpointsLocked(recovery, starts, watermarks)
}

// replaceEntriesLocked replaces all checkpoint entries of a name with c. checkpointMu is held.
func (d *logDir) replaceEntriesLocked(tp TopicPartition, c checkpointedOffsets) error {
	if err := d.removeCleaned(tp); err != nil {
		return err
	}
	recovery, starts, watermarks := maps.Clone(d.recovery), maps.Clone(d.starts), maps.Clone(d.watermarks)
	c.put(tp, recovery, starts, watermarks)
	return d.writeCheckpointsLocked(recovery, starts, watermarks)
}

func hasEntry(offsets map[TopicPartition]int64, tp TopicPartition) bool {
	_, ok := offsets[tp]
	return ok
}

// writeLogStarts makes the current log start offsets of the directory durable.
func (d *logDir) writeLogStarts() error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	starts := maps.Clone(d.starts)
	for _, l := range d.logs() {
		if l.isLoaded() {
			if at := l.orderedStart(); at > 0 {
				starts[l.tp] = at
			}
		}
	}
	return d.writeCheckpointsLocked(d.recovery, starts, d.watermarks)
}

package engine

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// This file reads and amends the checkpoint entries of single logs. logDir.checkpoint writes those of all logs. The entries of a
// log change only while its filesMu is held, so that no checkpoint stores offsets from before a truncation after it.

// readCheckpoints reads the checkpoint files at startup. A damaged or unreadable file counts as empty. All logs
// are then recovered or, for the cleaner's file, compacted from their start.
func (d *logDir) readCheckpoints() (failure error) {
	if d.markedClean { // a clean shutdown leaves no changes, so any are older than another program's checkpoints
		if err := d.FS.Remove(filepath.Join(d.Path, ondisk.CheckpointChangesFile)); err == nil {
			failure = d.FS.SyncDir(d.Path)
		} else if !vfs.IsNotExist(err) {
			return err
		}
	}
	d.checkpoints.Read(func(file string, err error) {
		if disk.IsFailure(err) {
			failure = err
			return
		}
		d.Logger.Warn("checkpoint is unusable: continuing without it", "dir", d.Path, "file", file, "err", err)
		if file != ondisk.CleanerCheckpointFile {
			d.unclean, d.damagedCheckpoint = true, true
		}
	})
	return failure
}

// checkpointed returns the entries of a log.
func (d *logDir) checkpointed(tp TopicPartition) ondisk.LogOffsets {
	c := d.checkpoints.Get(tp)
	// Only committed records are compacted, and the cleaner's checkpoint may be the newer one. A follower that
	// reaches the high watermark must be past every tombstone that was removed here.
	c.HighWatermark = max(c.HighWatermark, c.Cleaned)
	return c
}

// cleanedTo returns the log's first dirty offset according to the cleaner checkpoint.
func (d *logDir) cleanedTo(tp TopicPartition) int64 { return d.checkpoints.Get(tp).Cleaned }

// amend calls change with the entries of each partition, and makes the results durable.
//
// Errors: ErrStorage.
func (d *logDir) amend(partitions []TopicPartition, change ondisk.Change) error {
	if err := d.Offline(); err != nil {
		return err
	}
	return d.WriteFailed(d.checkpoints.Amend(partitions, change))
}

// changing returns the arguments of amend for a change of logs. It leaves out those that were deleted or have moved, because
// their names may belong to other logs.
func (d *logDir) changing(logs []*Log, change func(*Log, *ondisk.LogOffsets)) ([]TopicPartition, ondisk.Change) {
	wanted, names := make(map[*Log]bool, len(logs)), make(map[TopicPartition]bool, len(logs))
	for _, l := range logs {
		wanted[l], names[l.tp] = true, true
	}
	return ondisk.SortedPartitions(names), func(tp TopicPartition, o *ondisk.LogOffsets) {
		if l, _ := d.m.Log(tp); wanted[l] && d.has(l) {
			change(l, o)
		}
	}
}

// replacing is changing for the results of checkpointWork.add.
func (d *logDir) replacing(entries map[*Log]ondisk.LogOffsets) ([]TopicPartition, ondisk.Change) {
	return d.changing(slices.Collect(maps.Keys(entries)), func(l *Log, o *ondisk.LogOffsets) {
		e := entries[l]
		o.RecoveryPoint, o.LogStart, o.HighWatermark = e.RecoveryPoint, e.LogStart, e.HighWatermark
	})
}

// lower caps the entries of logs, before they are truncated to those offsets.
func (d *logDir) lower(most map[*Log]ondisk.LogOffsets) error {
	return d.amend(d.changing(slices.Collect(maps.Keys(most)), func(l *Log, o *ondisk.LogOffsets) {
		if !planted.Is(planted.PointNotLowered) {
			*o = o.AtMost(most[l])
		}
	}))
}

// writeLogStarts makes the log start offsets of loaded logs durable.
func (d *logDir) writeLogStarts(logs ...*Log) error {
	defer holdFiles(logs...)()
	return d.amend(d.changing(logs, func(l *Log, o *ondisk.LogOffsets) { o.LogStart = l.orderedStart() }))
}

// setCleaned checkpoints that a log is compacted up to offset, unless the cleaning was aborted. A
// cleaning that is not checkpointed is repeated.
func (d *logDir) setCleaned(t *logToClean, offset int64) error {
	defer holdFiles(t.log)()
	if t.log.cleanAborts.Load() != t.aborts {
		return errCleaningAborted
	}
	return d.amend(d.changing([]*Log{t.log}, func(_ *Log, o *ondisk.LogOffsets) { o.Cleaned = offset }))
}

// has reports whether a log that the manager lists has its files in this directory.
func (d *logDir) has(l *Log) bool { return l != nil && l.dir() == d && l.dirState() != dirPending }

// present returns the names whose entries describe a log that is in this directory, or is about to come into it.
func (d *logDir) present() map[TopicPartition]bool {
	d.m.mu.RLock()
	defer d.m.mu.RUnlock()
	names := maps.Clone(d.arriving)
	for tp, l := range d.m.logs {
		if d.has(l) {
			names[tp] = true
		}
	}
	return names
}

// forget removes the entries of the names that are not present.
func (d *logDir) forget(names ...TopicPartition) error {
	present := func(tp TopicPartition) bool {
		d.m.mu.RLock()
		defer d.m.mu.RUnlock()
		return d.arriving[tp] || d.has(d.m.logs[tp])
	}
	// Most names need no write, and then do not wait for another.
	names = slices.DeleteFunc(names, func(tp TopicPartition) bool { return !d.checkpoints.Lists(tp) || present(tp) })
	return d.amend(names, func(tp TopicPartition, o *ondisk.LogOffsets) {
		if !present(tp) {
			*o = ondisk.LogOffsets{}
		}
	})
}

func (d *logDir) setArriving(tp TopicPartition, arriving bool) {
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	if delete(d.arriving, tp); arriving {
		d.arriving[tp] = true
	}
}

// noteArrival writes the entries of a log that is about to come into the directory, unless gone returns an error: the name may
// then belong to a new log. Checkpoints keep the entries until forgetArrival.
func (d *logDir) noteArrival(tp TopicPartition, offsets ondisk.LogOffsets, gone func() error) error {
	d.setArriving(tp, true)
	err := d.amend([]TopicPartition{tp}, func(_ TopicPartition, o *ondisk.LogOffsets) {
		if gone() == nil {
			*o = offsets
		}
	})
	return cmp.Or(err, gone())
}

// forgetArrival ends what noteArrival began. It removes the entries unless the log has arrived.
func (d *logDir) forgetArrival(tp TopicPartition) error {
	d.setArriving(tp, false)
	return d.forget(tp)
}

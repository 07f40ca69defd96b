package engine

import (
	"cmp"
	"errors"
	"maps"
	"path/filepath"
	"slices"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// This file reads and writes a directory's checkpoints, and decides which partitions they list: those of its logs, and of the logs
// that are about to arrive.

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
	byKafka := d.Checkpoints.Read(func(file string, err error) {
		if disk.IsFailure(err) {
			failure = err
			return
		}
		d.Logger.Warn("checkpoint is unusable: continuing without it", "dir", d.Path, "file", file, "err", err)
		if file != ondisk.CleanerCheckpointFile {
			d.unclean, d.damagedCheckpoint = true, true
		}
	})
	if byKafka && failure == nil {
		return d.forgetNoGaps()
	}
	return failure
}

// forgetNoGaps durably removes the marks that say that compacted logs have no gaps between their segments. Kafka may have left some.
func (d *logDir) forgetNoGaps() error {
	entries, err := d.FS.List(d.Path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		dir := filepath.Join(d.Path, e.Name)
		files, _ := ondisk.ListLogFiles(d.FS, dir) // what cannot be listed is no log, or one that cannot be opened
		for _, base := range files.NoGaps {
			if err := errors.Join(d.FS.Remove(filepath.Join(dir, ondisk.NoGapsName(base))), d.FS.SyncDir(dir)); err != nil {
				return err
			}
		}
	}
	return nil
}

// present returns the names whose entries describe a log that is in this directory, or is about to come into it.
func (d *logDir) present() map[TopicPartition]bool {
	d.m.mu.RLock()
	defer d.m.mu.RUnlock()
	names := maps.Clone(d.arriving)
	for tp, l := range d.m.logs {
		if d.Has(l) {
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
		return d.arriving[tp] || d.Has(d.m.logs[tp])
	}
	// Most names need no write, and then do not wait for another.
	names = slices.DeleteFunc(names, func(tp TopicPartition) bool { return !d.Checkpoints.Lists(tp) || present(tp) })
	return d.Amend(names, func(tp TopicPartition, o *ondisk.LogOffsets) {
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
	err := d.Amend([]TopicPartition{tp}, func(_ TopicPartition, o *ondisk.LogOffsets) {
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
	return cmp.Or(d.Committer.Flush(), d.Checkpoint(false, d.present))
}

package engine

import (
	"path/filepath"
	"slices"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// This file reads and amends the checkpoint entries of single logs. logDir.checkpoint writes those of all logs.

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
		d.unclean = d.unclean || file != ondisk.CleanerCheckpointFile
	})
	return failure
}

// checkpointed returns the entries of a log.
func (d *logDir) checkpointed(tp TopicPartition) ondisk.LogOffsets {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	c := d.checkpoints.Get(tp)
	// Only committed records are compacted, and the cleaner's checkpoint may be the newer one. A follower that
	// reaches the high watermark must be past every tombstone that was removed here.
	c.HighWatermark = max(c.HighWatermark, c.Cleaned)
	return c
}

// amendLocked calls change with the entries of each partition, and makes the results durable. checkpointMu is held.
//
// Errors: ErrStorage.
func (d *logDir) amendLocked(partitions []TopicPartition, change func(TopicPartition, *ondisk.LogOffsets)) error {
	if err := d.Offline(); err != nil {
		return err
	}
	changes := make(map[TopicPartition]ondisk.LogOffsets, len(partitions))
	for _, tp := range partitions {
		o := d.checkpoints.Get(tp)
		change(tp, &o)
		changes[tp] = o
	}
	return d.WriteFailed(d.checkpoints.Amend(changes))
}

// amend is amendLocked for a caller that does not hold checkpointMu.
func (d *logDir) amend(partitions []TopicPartition, change func(TopicPartition, *ondisk.LogOffsets)) error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	return d.amendLocked(partitions, change)
}

// setOffsets replaces all entries of a name.
func (d *logDir) setOffsets(tp TopicPartition, to ondisk.LogOffsets) error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	return d.setOffsetsLocked(tp, to)
}

func (d *logDir) setOffsetsLocked(tp TopicPartition, to ondisk.LogOffsets) error {
	return d.amendLocked([]TopicPartition{tp}, func(_ TopicPartition, o *ondisk.LogOffsets) { *o = to })
}

// withLowered lowers the entries of logs to at most the given offsets, then runs f, which may truncate
// the logs to them. No checkpoint runs until f returns.
func (d *logDir) withLowered(most map[TopicPartition]ondisk.LogOffsets, f func() error) error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	err := d.amendLocked(ondisk.SortedPartitions(most), func(tp TopicPartition, o *ondisk.LogOffsets) {
		if !planted.Is(planted.PointNotLowered) {
			*o = o.AtMost(most[tp])
		}
	})
	if err != nil {
		return err
	}
	return f()
}

// holdsLocked reports whether the entries of a name describe a log that is in this directory, or is about to
// move into it. checkpointMu is held.
func (d *logDir) holdsLocked(tp TopicPartition) bool {
	l, ok := d.m.Log(tp)
	return d.arriving[tp] || ok && l.dir() == d && l.dirState() != dirPending
}

// forgetDeparted removes the entries of all logs that have left the directory.
func (d *logDir) forgetDeparted() error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	departed := slices.DeleteFunc(d.checkpoints.Names(), d.holdsLocked)
	return d.amendLocked(departed, func(_ TopicPartition, o *ondisk.LogOffsets) { *o = ondisk.LogOffsets{} })
}

// writeLogStarts makes the log start offsets of loaded logs durable.
func (d *logDir) writeLogStarts(logs ...*Log) error {
	byName := make(map[TopicPartition]*Log, len(logs))
	for _, l := range logs {
		byName[l.tp] = l
	}
	return d.amend(ondisk.SortedPartitions(byName), func(tp TopicPartition, o *ondisk.LogOffsets) {
		if l, _ := d.m.Log(tp); l == byName[tp] && d.holdsLocked(tp) {
			o.LogStart = l.orderedStart()
		}
	})
}

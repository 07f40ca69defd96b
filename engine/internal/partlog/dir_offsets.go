package partlog

import (
	"maps"
	"slices"

	"kserver/engine/internal/ondisk"
	"kserver/internal/planted"
)

// This file reads and amends the checkpoint entries of single logs. Dir.Checkpoint writes those of all logs. The entries of a
// log change only while its filesMu is held, so that no checkpoint stores offsets from before a truncation after it.

// Checkpointed returns the entries of a log.
func (d *Dir) Checkpointed(tp TopicPartition) ondisk.LogOffsets {
	c := d.Checkpoints.Get(tp)
	// Only committed records are compacted, and the cleaner's checkpoint may be the newer one. A follower that
	// reaches the high watermark must be past every tombstone that was removed here.
	c.HighWatermark = max(c.HighWatermark, c.Cleaned)
	return c
}

// CleanedTo returns the log's first dirty offset according to the cleaner checkpoint.
func (d *Dir) CleanedTo(tp TopicPartition) int64 { return d.Checkpoints.Get(tp).Cleaned }

// Amend calls change with the entries of each partition, and makes the results durable.
//
// Errors: ErrStorage.
func (d *Dir) Amend(partitions []TopicPartition, change ondisk.Change) error {
	if err := d.Offline(); err != nil {
		return err
	}
	return d.WriteFailed(d.Checkpoints.Amend(partitions, change))
}

// changing returns the arguments of amend for a change of logs. It leaves out those that were deleted or have moved, because
// their names may belong to other logs.
func (d *Dir) changing(logs []*Log, change func(*Log, *ondisk.LogOffsets)) ([]TopicPartition, ondisk.Change) {
	wanted, names := make(map[*Log]bool, len(logs)), make(map[TopicPartition]bool, len(logs))
	for _, l := range logs {
		wanted[l], names[l.tp] = true, true
	}
	return ondisk.SortedPartitions(names), func(tp TopicPartition, o *ondisk.LogOffsets) {
		if l := d.Owner.Current(tp); wanted[l] && d.Has(l) {
			change(l, o)
		}
	}
}

// replacing is changing for the results of checkpointWork.add.
func (d *Dir) replacing(entries map[*Log]ondisk.LogOffsets) ([]TopicPartition, ondisk.Change) {
	return d.changing(slices.Collect(maps.Keys(entries)), func(l *Log, o *ondisk.LogOffsets) {
		e := entries[l]
		o.RecoveryPoint, o.LogStart, o.HighWatermark = e.RecoveryPoint, e.LogStart, e.HighWatermark
	})
}

// lower caps the entries of logs, before they are truncated to those offsets.
func (d *Dir) lower(most map[*Log]ondisk.LogOffsets) error {
	return d.Amend(d.changing(slices.Collect(maps.Keys(most)), func(l *Log, o *ondisk.LogOffsets) {
		if !planted.Is(planted.PointNotLowered) {
			*o = o.AtMost(most[l])
		}
	}))
}

// writeLogStarts makes the log start offsets of loaded logs durable.
func (d *Dir) writeLogStarts(logs ...*Log) error {
	defer holdFiles(logs...)()
	return d.Amend(d.changing(logs, func(l *Log, o *ondisk.LogOffsets) { o.LogStart = l.orderedStart() }))
}

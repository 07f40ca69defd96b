package partlog

import (
	"slices"

	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

// Uploading is the view of a log whose batches are copied to the object store.
type Uploading struct{ View }

// UploadingOf returns the view for uploading a log.
func UploadingOf(l *Log) Uploading { return Uploading{View{l}} }

// Moment is the state of a log at one moment.
type Moment struct {
	Start, LocalStart, HighWatermark, End int64
	Tiered                                bool
	Epochs                                []EpochEntry
	Segments                              []*segment.Segment
}

// AddPin registers the pin that newPin makes for the log's current state. newPin must not call the log.
func (l Uploading) AddPin(newPin func(Moment) Pin) {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	t := l.tier.ensure()
	t.pins = append(t.pins, newPin(Moment{
		Start: l.logStart.Load(), LocalStart: l.localStart(), HighWatermark: l.highWatermark.Load(), End: l.logEnd.Load(),
		Tiered: l.cfg.Load().Tiered, Epochs: l.epochs.list(), Segments: slices.Clip(l.segments),
	}))
}

// RemovePin forgets a pin, if the log has it.
func (l Uploading) RemovePin(p Pin) {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	t := l.tier.ensure()
	t.pins = slices.DeleteFunc(t.pins, func(other Pin) bool { return other == p })
}

// FreeOverdue schedules the deletion of the segments that have waited for a pin.
func (l Uploading) FreeOverdue() { l.dir().Deletions.After(0, retention{l.Log}.freeOverdue) }

// Uploaded returns the offset below which tiered storage is known to have the records.
func (l Uploading) Uploaded() int64 { return l.tier.uploaded() }

// maxSegmentBytes is the most that a position in an offset index can express.
const maxSegmentBytes = 1<<31 - 1

// ReadSegment is Read without a limit on bytes. With belowStart it also reads what the segments have below the log start offset.
func (l Uploading) ReadSegment(offset, upTo int64, belowStart bool) (ReadInfo, error) {
	return logRead{log: l.Log, offset: offset, maxBytes: maxSegmentBytes, upTo: upTo, minOneBatch: true, belowStart: belowStart}.run()
}

// DecidedEnd is the last stable offset, except that the log start offset does not raise it: a pin may read deleted records.
func (l Uploading) DecidedEnd() int64 {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	highWatermark := l.highWatermark.Load()
	return min(highWatermark, l.unstable.first(highWatermark))
}

// SyncTo syncs a relaxed log up to end. Otherwise a power failure could leave the bucket with records that the
// log lacks, which looks like an old copy of the disk and stops all uploads.
func (l Uploading) SyncTo(end int64) error {
	if end <= l.SyncedEnd() {
		return nil
	}
	segments := l.segmentList()
	return l.dir().syncRelaxed(end > segments[len(segments)-1].Base, l.Log)
}

// SnapshotAt returns a producer snapshot at end, an offset in or after the last of segments. Appends do not wait
// while it reads batch headers.
func (l Uploading) SnapshotAt(segments []*segment.Segment, end int64) ([]byte, error) {
	l.appendMu.Lock()
	p, replay, truncations := l.producersBefore(end), l.hadProducers(), l.cleanAborts.Load()
	l.appendMu.Unlock()
	if !replay || p.End >= end {
		return l.tier.withoutForeign(p).EncodeSnapshot(), nil
	}
	if err := replayProducers(p, segments, end); err != nil {
		return nil, err
	}
	snapshot := l.tier.withoutForeign(p).EncodeSnapshot()
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	// Keep the result, or the replay for each later segment would begin at the same offset.
	i, found := slices.BinarySearch(l.snapshots.offsets, end)
	unchanged := l.usableLocked() == nil && l.cleanAborts.Load() == truncations
	beginsSegment := end >= l.localStart() && l.segments[segment.IndexOf(l.segments, end)].Base == end
	if !found && unchanged && beginsSegment {
		l.snapshots.offsets = slices.Insert(l.snapshots.offsets, i, end)
		_ = vfs.WriteFile(l.env.FS, SnapshotPath(l.path, end), snapshot) // a missing or torn snapshot is skipped
	}
	return snapshot, nil
}

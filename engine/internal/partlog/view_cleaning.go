package partlog

import (
	"errors"
	"fmt"
	"slices"

	"kserver/engine/internal/compact"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
)

// Cleaning is the view of one compaction. The cleaner works on sealed segments without a lock of the log, and hands each result
// to Swap, which rejects it if the log has changed meanwhile.
type Cleaning struct {
	View
	aborts int32 // Log.cleanAborts when the cleaning began
}

// ErrCleaningAborted means that the log changed, or the cleaner was stopped.
var ErrCleaningAborted = errors.New("cleaning aborted")

// BeginCleaning returns a view that is valid until Aborted returns true. The log must be loaded.
func BeginCleaning(l *Log) Cleaning { return Cleaning{View{l}, l.cleanAborts.Load()} }

// Aborted reports whether the log was truncated or deleted, has begun to move, or is no longer compacted.
func (l Cleaning) Aborted() bool { return l.cleanAborts.Load() != l.aborts }

// ReplicasInSync asks the ReplicatedListener. A log without one has no other replicas.
func (l Cleaning) ReplicasInSync() bool {
	listener, ok := l.currentListener().(ReplicatedListener)
	return !ok || listener.FullyReplicated()
}

// FullyReplicated reports whether no replica and no reader of a pin needs the tombstones and markers.
func (l Cleaning) FullyReplicated() bool {
	return l.pins().neededFrom() == NoOffset && l.ReplicasInSync()
}

// SnapshotUnreplicated reports whether the producer state may come from a snapshot above the high watermark. The markers
// between the two then do not hold back the last stable offset.
func (l Cleaning) SnapshotUnreplicated() bool {
	l.appendMu.LockFast(place.OnWorker)
	defer l.appendMu.Unlock()
	return l.highWatermark.Load() < l.producers.SnapshotAt
}

// LastBatches lists the last batch of every producer the log knows.
func (l Cleaning) LastBatches() map[int64]producer.LastBatch {
	l.appendMu.LockFast(place.OnWorker)
	defer l.appendMu.Unlock()
	return l.producers.LastBatches()
}

// Prepare makes durable what must survive the removal of records. It returns ErrCorrupt if a segment is missing, because merging its
// neighbours would hide that.
func (l Cleaning) Prepare() error {
	if err := l.checkGaps(); err != nil {
		return err
	}
	if err := l.dir().syncRelaxed(false, l.Log); err != nil { // a record may replace a durable one only if it is durable too
		return err
	}
	return l.saveEpochs()
}

// Swap durably replaces the consecutive segments in old with a compacted segment, which must be
// durable under its temporary names. Existing Ranges keep reading the old segments; new reads find the
// new one. If the swap is refused, the segment is discarded. The error is then ErrStorage, or
// ErrCleaningAborted if the cleaning is aborted or one of the old segments is gone.
func (l Cleaning) Swap(s *segment.Segment, old []*segment.Segment) error {
	resume, err := l.suspendJournal()
	if err != nil {
		s.DiscardCleaned()
		return err
	}
	defer resume()
	defer holdFiles(l.Log)()
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	at, err := l.swappable(old)
	if err == nil {
		err = l.dropTxnChecksums(old)
	}
	if err == nil {
		err = l.WriteError(compact.DecideSwap(l.env.FS, s))
	}
	if err != nil {
		s.DiscardCleaned()
		return err
	}
	defer s.Release()
	return s.RenameCleaned(func() error {
		l.viewMu.Lock()
		l.segments = slices.Concat(l.segments[:at], []*segment.Segment{s}, l.segments[at+len(old):])
		l.recent.clear() // the cached positions may refer to the old segments
		l.viewMu.Unlock()
		for _, o := range old {
			o.Abandon() // so that no reader reopens them by name
		}
		gone, err := compact.RenameSwapped(l.env.FS, s, old)
		if err != nil {
			return l.dir().Fail(fmt.Errorf("compaction of %s: %w", l.tp, err))
		}
		l.dir().Remove(MsDuration(l.cfg.Load().FileDeleteDelayMs), gone...)
		return nil
	})
}

// swappable finds the old segments among those of the log. appendMu is held.
func (l Cleaning) swappable(old []*segment.Segment) (at int, err error) {
	if err := l.usableLocked(); err != nil {
		return 0, err
	}
	at = slices.Index(l.segments, old[0])
	if l.Aborted() || at < 0 || at+len(old) >= len(l.segments) || !slices.Equal(l.segments[at:at+len(old)], old) {
		return 0, ErrCleaningAborted
	}
	return at, nil
}

// Finish checkpoints that the log is compacted up to offset, unless the cleaning was aborted. A cleaning that is not
// checkpointed is repeated.
func (l Cleaning) Finish(offset int64) error {
	d := l.dir()
	defer holdFiles(l.Log)()
	if l.Aborted() {
		return ErrCleaningAborted
	}
	return d.Amend(d.changing([]*Log{l.Log}, func(_ *Log, o *ondisk.LogOffsets) { o.Cleaned = offset }))
}

// WriteError classifies the error of a write to a new segment. See disk.Dir.WriteFailed.
func (l Cleaning) WriteError(err error) error { return cleaningFailed(l.Log, err) }

func cleaningFailed(l *Log, err error) error {
	switch {
	case err == nil, errors.Is(err, ErrCleaningAborted), errors.Is(err, ErrStorage):
		return err
	case errors.Is(l.Err(), ErrLogClosed): // its directory has been renamed
		return fmt.Errorf("%w: %w", ErrCleaningAborted, l.Err())
	}
	return l.dir().WriteFailed(fmt.Errorf("compaction of %s: %w", l.tp, err))
}

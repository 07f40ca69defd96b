package engine

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"kserver/engine/index"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

// Sealed is a range of a segment that no longer changes, with what a reader or a new replica needs besides its batches.
type Sealed struct {
	// Range holds the batches, whose checksums have not been verified. The caller releases it.
	Range *Range
	// Base is the requested offset, or the base offset of the batch that holds it. End is the base
	// offset of the next segment, or the end of a pin.
	Base, End int64
	// Aborted lists every aborted transaction that overlaps the offsets, in marker order.
	Aborted []index.AbortedTxn
	// Epochs are the leader epochs from the log start offset up to End.
	Epochs []EpochEntry
	// Producers is a producer snapshot at End.
	Producers []byte

	walked struct{ offset, position int64 } // where bytesBefore has stopped
}

// LastEpoch returns the leader epoch of the last record, or -1.
func (s *Sealed) LastEpoch() int32 { return lastEpoch(s.Epochs) }

func lastEpoch(epochs []EpochEntry) int32 {
	if len(epochs) == 0 {
		return -1
	}
	return epochs[len(epochs)-1].Epoch
}

// OpenSealed returns the batches from offset from to the end of their segment. It returns nil unless
// that segment is sealed, durable and below the last stable offset. It blocks on the disk.
//
// Errors: ErrOffsetMoved, ErrOffsetOutOfRange, ErrCorrupt, ErrStorage, ErrLogClosed.
func (l *Log) OpenSealed(from int64) (*Sealed, error) {
	if err := l.Load(); err != nil {
		return nil, err
	}
	truncations, segments := l.truncations(), l.segmentList()
	s, err := l.openSegment(logRead{log: l, offset: from, upTo: segments[len(segments)-1].Base}, l.epochs.list())
	if s == nil {
		return nil, err
	}
	if s, err = l.describeIfStable(s); s != nil && l.truncations() != truncations {
		s.Range.Release()
		return nil, nil
	}
	return s, err
}

// maxSegmentBytes is the most that a position in an offset index can express.
const maxSegmentBytes = 1<<31 - 1

// openSegment returns the batches from a.offset up to the end of their segment, or to a.upTo, without Aborted and Producers.
// It returns nil if there are none.
func (l *Log) openSegment(a logRead, epochs []EpochEntry) (*Sealed, error) {
	a.maxBytes, a.minOneBatch = maxSegmentBytes, true
	info, err := a.run()
	if info.Range == nil {
		return nil, err
	}
	r, segments := info.Range, l.segmentList()
	s := &Sealed{Range: r, Base: min(a.offset, info.StartOffset), End: a.upTo}
	i := segment.IndexOf(segments, r.segment.Base)
	if segments[i] != r.segment { // replaced meanwhile
		r.Release()
		return l.openSegment(a, epochs)
	}
	if end, size := r.offset+int64(r.size), r.segment.Size(); end < size {
		if _, err := r.segment.Intact(end, size); err != nil { // a read ends before known damage
			r.Release()
			return nil, l.readFailed(err)
		}
	}
	if i+1 < len(segments) {
		s.End = min(s.End, segments[i+1].Base)
	}
	s.Epochs = epochsBelow(epochs, s.End)
	return s, nil
}

// describeIfStable completes s if it is durable and all its transactions are decided. Otherwise it releases s, and returns nil.
func (l *Log) describeIfStable(s *Sealed) (_ *Sealed, err error) {
	if s.End <= min(l.decidedEnd(), l.durable.Load()) {
		if err = cmp.Or(l.syncForUpload(s.End), l.describe(s)); err == nil {
			return s, nil
		}
	}
	if s.Range.Release(); errors.Is(err, segment.ErrGone) {
		err = nil
	}
	return nil, err
}

// decidedEnd is the last stable offset, except that the log start offset does not raise it: a pin may read deleted records.
func (l *Log) decidedEnd() int64 {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	highWatermark := l.highWatermark.Load()
	return min(highWatermark, l.unstable.first(highWatermark))
}

// syncForUpload syncs a relaxed log up to end. Otherwise a power failure could leave the bucket with records that the
// log lacks, which looks like an old copy of the disk and stops all uploads.
func (l *Log) syncForUpload(end int64) error {
	if end <= l.commits.End() {
		return nil
	}
	segments := l.segmentList()
	return l.dir().syncRelaxed(end > segments[len(segments)-1].Base, l)
}

// describe sets the Aborted and Producers of s.
func (l *Log) describe(s *Sealed) (err error) {
	if s.Aborted, err = l.AbortedTxns(s.Base, s.End); err != nil {
		return err
	}
	segments := l.segmentList()
	next := slices.Index(segments, s.Range.segment) + 1
	if next == 0 { // deleted or moved meanwhile, with its transaction index
		return segment.ErrGone
	}
	s.Producers, err = l.snapshotAt(segments[:next], s.End)
	return l.readFailed(err)
}

// snapshotAt returns a producer snapshot at end, an offset in or after the last of segments. Appends do not wait
// while it reads batch headers.
func (l *Log) snapshotAt(segments []*segment.Segment, end int64) ([]byte, error) {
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
	if i, found := slices.BinarySearch(l.snapshots.offsets, end); !found && l.usableLocked() == nil && l.cleanAborts.Load() == truncations &&
		end >= l.localStart() && l.segments[segment.IndexOf(l.segments, end)].Base == end {
		l.snapshots.offsets = slices.Insert(l.snapshots.offsets, i, end)
		_ = vfs.WriteFile(l.m.fs, snapshotPath(l.path, end), snapshot) // a missing or torn snapshot is skipped
	}
	return snapshot, nil
}

// SetUploaded records that tiered storage has this log's records below end, so that local retention may
// delete them. It is capped at the high watermark. A truncation lowers it, and a restart forgets it.
func (l *Log) SetUploaded(end int64) {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if end = min(end, l.highWatermark.Load()); end != l.tier.uploaded() {
		l.tier.ensure().uploaded.Store(end)
	}
}

// Pending estimates the bytes from offset from to the log end, and when the first of them was written.
// For a segment from before startup that is its last write. It does no I/O, and returns zero values if
// there are no such bytes or the log is not loaded.
func (l *Log) Pending(from int64) (bytes int64, oldest time.Time) {
	if !l.isLoaded() || from >= l.logEnd.Load() {
		return 0, oldest
	}
	segments := l.segmentList()
	for _, s := range segments[segment.IndexOf(segments, from):] {
		size := s.Size()
		if size > 0 && bytes == 0 {
			oldest, size = time.UnixMilli(s.FirstWrite()), max(1, size-s.PositionHint(from))
		}
		bytes += size
	}
	return bytes, oldest
}

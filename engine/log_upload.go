package engine

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"kserver/engine/index"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/engine/vfs"
)

// Sealed is the rest of a sealed segment, with what a reader or a new replica needs besides its batches.
type Sealed struct {
	// Range holds the batches, whose checksums have not been verified. The caller releases it.
	Range *Range
	// Base is the requested offset, or the base offset of the batch that holds it. End is the base
	// offset of the next segment.
	Base, End int64
	// Aborted lists every aborted transaction that overlaps the offsets, in marker order.
	Aborted []index.AbortedTxn
	// Epochs are the leader epochs from the log start offset up to End.
	Epochs []EpochEntry
	// Producers is a producer snapshot at End.
	Producers []byte
}

// OpenSealed returns the batches from offset from to the end of their segment. It returns nil unless
// that segment is sealed, durable and below the last stable offset. It blocks on the disk.
//
// Errors: ErrOffsetMoved, ErrOffsetOutOfRange, ErrCorrupt, ErrStorage, ErrLogClosed.
func (l *Log) OpenSealed(from int64) (*Sealed, error) {
	if err := l.ensureLoaded(); err != nil {
		return nil, err
	}
	truncations := l.truncations()
	info, err := l.Read(from, maxSegmentBytes, min(l.lastStable.Load(), l.durable.Load()), true)
	if info.Range == nil {
		return nil, err
	}
	sealed := &Sealed{Range: info.Range, Base: min(from, info.StartOffset)}
	ok, err := l.describeSealed(sealed)
	if err != nil || !ok || l.truncations() != truncations {
		info.Range.Release()
		if errors.Is(err, segment.ErrGone) { // deleted or moved meanwhile
			err = nil
		}
		return nil, err
	}
	return sealed, nil
}

// maxSegmentBytes is the most that a position in an offset index can express.
const maxSegmentBytes = 1<<31 - 1

// describeSealed completes s from its Range and Base. ok is false if the segment is not ready.
func (l *Log) describeSealed(s *Sealed) (ok bool, err error) {
	r, segments := s.Range, l.segmentList()
	next := slices.Index(segments, r.segment) + 1
	if next == 0 || next == len(segments) {
		return false, nil
	}
	if s.End = segments[next].Base; s.End > min(l.lastStable.Load(), l.durable.Load()) {
		return false, nil
	}
	if end, size := r.offset+int64(r.size), r.segment.Size(); end < size {
		_, err := r.segment.Intact(end, size) // no error if the last stable offset has just risen
		return false, l.readFailed(err)
	}
	if s.Aborted, err = l.AbortedTxns(s.Base, s.End); err != nil {
		return false, err
	}
	s.Epochs = epochsBelow(l.epochs.list(), s.End)
	if s.Producers, err = l.snapshotAt(segments[:next], s.End); err != nil {
		return false, l.readFailed(err)
	}
	return l.segmentOf(s.End-1) == r.segment, nil // not deleted meanwhile, with its transaction index
}

// snapshotAt returns a producer snapshot at end, where the sealed segments end. Appends do not wait
// while it reads batch headers.
func (l *Log) snapshotAt(sealed []*segment.Segment, end int64) ([]byte, error) {
	l.appendMu.Lock()
	p, replay, truncations := l.producersBefore(end), l.hadProducers(), l.cleanAborts.Load()
	l.appendMu.Unlock()
	if !replay || p.End >= end {
		return p.EncodeSnapshot(), nil
	}
	if err := replayProducers(p, sealed, end); err != nil {
		return nil, err
	}
	snapshot := p.EncodeSnapshot()
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	// Keep the result, or the replay for each later segment would begin at the same offset.
	if i, found := slices.BinarySearch(l.snapshots, end); !found && l.usableLocked() == nil && l.cleanAborts.Load() == truncations &&
		end >= l.localStart() {
		l.snapshots = slices.Insert(l.snapshots, i, end)
		_ = vfs.WriteFile(l.m.fs, l.snapshotPath(end), snapshot) // a missing or torn snapshot is skipped
	}
	return snapshot, nil
}

// replayProducers applies the batches of sealed segments from p.End up to end, where they end.
func replayProducers(p *producer.State, sealed []*segment.Segment, end int64) error {
	from := p.End
	if from >= end {
		return nil
	}
	for _, s := range sealed[segment.IndexOf(sealed, from):] {
		if err := s.EachBatch(from, applyTo(p)); err != nil {
			return err
		}
	}
	return nil
}

// SetUploaded records that tiered storage has this log's records below end, so that local retention may
// delete them. It is capped at the high watermark. A truncation lowers it, and a restart forgets it.
func (l *Log) SetUploaded(end int64) {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if end = min(end, l.highWatermark.Load()); end != l.uploaded() {
		l.ensureTier().uploaded.Store(end)
	}
}

// uploaded returns the offset below which tiered storage is known to have the records.
func (l *Log) uploaded() int64 {
	if t := l.tier.Load(); t != nil {
		return t.uploaded.Load()
	}
	return 0
}

// lowerUploaded forgets the uploads from offset end on. viewMu is held.
func (l *Log) lowerUploaded(end int64) {
	if end < l.uploaded() {
		l.tier.Load().uploaded.Store(end)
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

// Seal rolls the active segment unless it is empty, so that its records can be uploaded.
//
// Errors: ErrStorage, with ErrDiskFull if there was no space; ErrLogClosed.
func (l *Log) Seal() error {
	if err := l.ensureLoaded(); err != nil {
		return err
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if err := l.usableLocked(); err != nil || l.activeLocked().Size() == 0 {
		return err
	}
	l.changed = true
	if err := l.roll(l.logEnd.Load()); err != nil {
		return l.dir().ChangeFailed(fmt.Errorf("roll of %s: %w", l.tp, err))
	}
	return nil
}

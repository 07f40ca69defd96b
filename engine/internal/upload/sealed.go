package upload

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"kserver/engine/index"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/segment"
	"kserver/protocol/recordbatch"
)

// Reader reads a log for the object store.
type Reader struct {
	log    partlog.Uploading
	budget *Budget
}

// Sealed is a range of a segment that no longer changes, with what a reader or a new replica needs besides its batches.
type Sealed struct {
	// Range holds the batches, whose checksums have not been verified. The caller releases it.
	Range *partlog.Range
	// Base is the requested offset, or the base offset of the batch that holds it. End is the base
	// offset of the next segment, or the end of a pin.
	Base, End int64
	// Aborted lists every aborted transaction that overlaps the offsets, in marker order.
	Aborted []index.AbortedTxn
	// Epochs are the leader epochs from the log start offset up to End.
	Epochs []partlog.EpochEntry
	// Producers is a producer snapshot at End.
	Producers []byte

	walked struct{ offset, position int64 } // where bytesBefore has stopped
}

// LastEpoch returns the leader epoch of the last record, or -1.
func (s *Sealed) LastEpoch() int32 { return lastEpoch(s.Epochs) }

func lastEpoch(epochs []partlog.EpochEntry) int32 {
	if len(epochs) == 0 {
		return -1
	}
	return epochs[len(epochs)-1].Epoch
}

// OpenSealed returns the batches from offset from to the end of their segment. It returns nil unless
// that segment is sealed, durable and below the last stable offset. It blocks on the disk.
//
// Errors: ErrOffsetMoved, ErrOffsetOutOfRange, ErrCorrupt, ErrStorage, ErrLogClosed.
func (u Reader) OpenSealed(from int64) (*Sealed, error) {
	l := u.log
	if err := l.Load(); err != nil {
		return nil, err
	}
	truncations, segments := l.Truncations(), l.SegmentList()
	s, err := u.openSegment(from, segments[len(segments)-1].Base, false, l.Epochs())
	if s == nil {
		return nil, err
	}
	if s, err = u.describeIfStable(s); s != nil && l.Truncations() != truncations {
		s.Range.Release()
		return nil, nil
	}
	return s, err
}

// openSegment returns the batches from offset from up to the end of their segment, or to upTo, without Aborted and Producers.
// It returns nil if there are none.
func (u Reader) openSegment(from, upTo int64, belowStart bool, epochs []partlog.EpochEntry) (*Sealed, error) {
	l := u.log
	info, err := l.ReadSegment(from, upTo, belowStart)
	if info.Range == nil {
		return nil, err
	}
	r, seg, segments := info.Range, partlog.SegmentOf(info.Range), l.SegmentList()
	s := &Sealed{Range: r, Base: min(from, info.StartOffset), End: upTo}
	i := segment.IndexOf(segments, seg.Base)
	if segments[i] != seg { // replaced meanwhile
		r.Release()
		return u.openSegment(from, upTo, belowStart, epochs)
	}
	if end, size := r.Offset()+int64(r.Len()), seg.Size(); end < size {
		if _, err := seg.Intact(end, size); err != nil { // a read ends before known damage
			r.Release()
			return nil, l.ReadError(err)
		}
	}
	if i+1 < len(segments) {
		s.End = min(s.End, segments[i+1].Base)
	}
	s.Epochs = partlog.EpochsBelow(epochs, s.End)
	return s, nil
}

// describeIfStable completes s if it is durable and all its transactions are decided. Otherwise it releases s, and returns nil.
func (u Reader) describeIfStable(s *Sealed) (_ *Sealed, err error) {
	l := u.log
	if s.End <= min(l.DecidedEnd(), l.DurableEndOffset()) {
		if err = cmp.Or(l.SyncTo(s.End), u.describe(s)); err == nil {
			return s, nil
		}
	}
	s.Range.Release()
	if errors.Is(err, segment.ErrGone) {
		err = nil
	}
	return nil, err
}

// describe sets the Aborted and Producers of s.
func (u Reader) describe(s *Sealed) (err error) {
	l := u.log
	if s.Aborted, err = l.AbortedTxns(s.Base, s.End); err != nil {
		return err
	}
	segments := l.SegmentList()
	next := slices.Index(segments, partlog.SegmentOf(s.Range)) + 1
	if next == 0 { // deleted or moved meanwhile, with its transaction index
		return segment.ErrGone
	}
	s.Producers, err = l.SnapshotAt(segments[:next], s.End)
	return l.ReadError(err)
}

// Pending estimates the bytes from offset from to the log end, and when the first of them was written.
// For a segment from before startup that is its last write. It does no I/O, and returns zero values if
// there are no such bytes or the log is not loaded.
func (u Reader) Pending(from int64) (bytes int64, oldest time.Time) {
	l := u.log
	if !l.IsLoaded() || from >= l.LogEndOffset() {
		return 0, oldest
	}
	segments := l.SegmentList()
	for _, s := range segments[segment.IndexOf(segments, from):] {
		size := s.Size()
		if size > 0 && bytes == 0 {
			oldest, size = time.UnixMilli(s.FirstWrite()), max(1, size-s.PositionHint(from))
		}
		bytes += size
	}
	return bytes, oldest
}

// SkipTo drops the batches that end at or before offset, which must be below End. It blocks on the disk.
func (s *Sealed) SkipTo(offset int64) error {
	skip, err := s.bytesBefore(offset)
	if err != nil {
		return err
	}
	s.Range.Cut(skip, s.Range.Len()-skip)
	s.Base, s.Aborted = offset, slices.DeleteFunc(s.Aborted, func(t index.AbortedTxn) bool { return t.LastOffset < offset })
	return nil
}

// bytesBefore returns the size of the batches that end at or before offset. Calls with rising offsets read each header once.
func (s *Sealed) bytesBefore(offset int64) (int, error) {
	r := s.Range
	if offset < s.walked.offset || s.walked.position < r.Offset() {
		s.walked.position = r.Offset()
	}
	s.walked.offset = offset
	err := r.BatchesFrom(s.walked.position, func(header recordbatch.Batch, bytes int) bool {
		if header.NextOffset() > offset {
			return false
		}
		s.walked.position += int64(bytes)
		return true
	})
	return int(s.walked.position - r.Offset()), err
}

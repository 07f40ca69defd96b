package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"sort"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
	"kserver/internal/planted"
	"kserver/protocol/recordbatch"
)

// IndexOf returns the index of the last segment whose base offset is not above offset.
func IndexOf(segments []*Segment, offset int64) int {
	return max(0, sort.Search(len(segments), func(i int) bool { return segments[i].Base > offset })-1)
}

// Locate finds the batch that holds offset, or else the first one above it. found is false when every batch
// of the segment ends below offset. size bounds the search. The segment is pinned and f is its log file.
func (s *Segment) Locate(f vfs.File, offset, size int64, here place.Place) (b ondisk.BatchInfo, found bool, err error) {
	b, found, err = s.locateOnce(f, offset, size, true, here)
	if !errors.Is(err, index.ErrDamaged) {
		return b, found, err
	}
	if !here.MayWait() {
		return b, false, place.ErrWouldBlock
	}
	if s.sealed.Load() { // the appender owns the active segment's index, so do not rebuild that one
		if err := s.rebuildIndexes(f); err != nil {
			return b, false, err
		}
	}
	return s.locateOnce(f, offset, size, false, here)
}

func (s *Segment) locateOnce(f vfs.File, offset, size int64, useIndex bool, here place.Place) (b ondisk.BatchInfo, found bool, err error) {
	if !here.MayWait() && !s.indexLoaded.Load() {
		return b, false, place.ErrWouldBlock
	}
	if err := s.ensureIndexes(f); err != nil {
		return b, false, err
	}
	return s.walkTo(f, offset, size, useIndex, here)
}

// walkTo is like locate, but does not load or rebuild the indexes. It returns index.ErrDamaged if the
// offset index contradicts the log.
func (s *Segment) walkTo(f vfs.File, offset, size int64, useIndex bool, here place.Place) (b ondisk.BatchInfo, found bool, err error) {
	var entry index.OffsetEntry
	var indexed bool
	if useIndex {
		entry, indexed, err = s.offsets.Find(func(e index.OffsetEntry) bool {
			return s.Base+int64(e.RelOffset) <= offset && int64(e.Position) < size
		}, here)
		if err != nil {
			return b, false, err
		}
	}
	var pos int64
	if indexed {
		pos = int64(entry.Position)
	}
	var w ondisk.HeaderWalk
	w.Open(f, size, here)
	defer w.Close()
	// Where no batch holds the offset, the one before may have lost it by a corrupt header.
	expect, passed := s.Base, ondisk.BatchInfo{}
	for first := indexed; ; first = false {
		b, _, err = w.At(pos)
		if first && !planted.Is(planted.IndexTrusted) &&
			(errors.Is(err, ondisk.ErrCorrupt) || err == nil && b.LastOffset != s.Base+int64(entry.RelOffset)) {
			return b, false, fmt.Errorf("%w: entry for offset %d does not match its batch", index.ErrDamaged, s.Base+int64(entry.RelOffset))
		}
		if err == io.EOF {
			return b, false, w.Verify(passed)
		}
		if err != nil {
			return b, false, fmt.Errorf("%s: %w", s.Path(), err)
		}
		if err := s.CheckOrder(b, expect); err != nil {
			return b, false, err
		}
		if b.BaseOffset > expect && !first { // a compaction gap, unless this batch's base offset is corrupt
			if next, _, err := w.At(b.End()); err == nil && next.BaseOffset <= b.LastOffset {
				return b, false, s.OutOfOrderError(next)
			}
		}
		if b.BaseOffset > offset {
			if err := w.Verify(passed); err != nil {
				return b, false, err
			}
			if useIndex {
				if err := s.checkGap(b, here); err != nil {
					return b, false, err
				}
			}
		}
		if b.LastOffset >= offset {
			return b, true, nil
		}
		pos, expect, passed = b.End(), b.LastOffset+1, b
	}
}

// checkGap verifies a gap in the offsets before batch b. It returns index.ErrDamaged if the index places an
// offset up to b.last after b in the file, which suggests that the batches are misplaced.
func (s *Segment) checkGap(b ondisk.BatchInfo, here place.Place) error {
	e, found, err := s.offsets.Find(func(e index.OffsetEntry) bool { return s.Base+int64(e.RelOffset) <= b.LastOffset }, here)
	if err == nil && found && int64(e.Position) > b.Position {
		err = fmt.Errorf("%w: the index places offset %d after the batch at offset %d", index.ErrDamaged, s.Base+int64(e.RelOffset), b.BaseOffset)
	}
	return err
}

// CheckOrder verifies that a batch starts at or after offset expect and ends within its segment. The
// check is needed because the CRC does not cover the base offset.
func (s *Segment) CheckOrder(b ondisk.BatchInfo, expect int64) error {
	bound := s.bound.Load()
	if b.BaseOffset < expect || !ondisk.FitsSegment(s.Base, b.LastOffset) || bound > 0 && b.LastOffset >= bound {
		return s.OutOfOrderError(b)
	}
	return nil
}

// ErrOutOfOrder is the cause of an OutOfOrderError.
var ErrOutOfOrder = errors.New("out of order")

func (s *Segment) OutOfOrderError(b ondisk.BatchInfo) error {
	return fmt.Errorf("%w: %s: batch at position %d has offsets %d to %d, which are %w",
		ondisk.ErrCorrupt, s.Path(), b.Position, b.BaseOffset, b.LastOffset, ErrOutOfOrder)
}

func (s *Segment) EachBatch(from int64, visit func(f vfs.File, b ondisk.BatchInfo, h recordbatch.Batch) error) error {
	size := s.Size()
	if size == 0 {
		return nil
	}
	f, err := s.Acquire()
	if err != nil {
		return err
	}
	defer s.Release()
	first, found, err := s.Locate(f, from, size, place.OnWorker)
	if err != nil || !found {
		return err
	}
	var w ondisk.HeaderWalk
	w.Open(f, size, place.OnWorker)
	defer w.Close()
	for pos := first.Position; ; {
		b, h, err := w.At(pos)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.Path(), err)
		}
		if err := visit(f, b, h); err != nil {
			return err
		}
		pos = b.End()
	}
}

// EndBelow returns the position and the offset after the segment's last batch that is entirely below offset.
func (s *Segment) EndBelow(offset int64) (position, end int64, err error) {
	size := s.Size()
	if size == 0 {
		return 0, s.Base, nil
	}
	f, err := s.Acquire()
	if err != nil {
		return 0, 0, err
	}
	defer s.Release()
	if b, found, err := s.Locate(f, offset, size, place.OnWorker); err != nil {
		return 0, 0, err
	} else if found {
		size = b.Position
	}
	from := int64(0)
	if e, ok, err := s.offsets.Find(func(e index.OffsetEntry) bool { return int64(e.Position) < size }, place.OnWorker); ok && err == nil {
		b, _, err := s.Locate(f, s.Base+int64(e.RelOffset), size, place.OnWorker)
		if err != nil {
			return 0, 0, err
		}
		from = b.Position
	}
	end = s.Base
	err = ondisk.EachHeader(f, from, size, func(b ondisk.BatchInfo) { end = b.LastOffset + 1 })
	return size, end, err
}

// PositionHint returns the position of a cached index entry at or below offset, or 0 if there is none.
func (s *Segment) PositionHint(offset int64) int64 {
	e, ok := s.offsets.FindCached(func(e index.OffsetEntry) bool { return s.Base+int64(e.RelOffset) <= offset })
	if !ok {
		return 0
	}
	return int64(e.Position)
}

// EndOffset returns the offset after the last batch that begins in a span of the pinned segment.
func (s *Segment) EndOffset(r Span) (int64, error) {
	e, found, err := s.offsets.Find(func(e index.OffsetEntry) bool { return int64(e.Position) < r.To }, place.OnWorker)
	if err == nil && found && int64(e.Position) > r.From {
		next, err := s.endFrom(int64(e.Position), r.To, s.Base+int64(e.RelOffset)+1)
		if err == nil {
			return next, nil
		}
	}
	return s.endFrom(r.From, r.To, -1)
}

// endFrom computes EndOffset by scanning from the batch at a position. If first is not -1, that
// batch must end at offset first; otherwise the index that gave the position is damaged.
func (s *Segment) endFrom(pos, end, first int64) (next int64, err error) {
	f, err := s.file(logFile, false)
	if err != nil {
		return 0, err
	}
	var w ondisk.HeaderWalk
	w.Open(f, s.Size(), place.OnWorker)
	defer w.Close()
	for pos < end {
		b, _, err := w.At(pos)
		if err == io.EOF {
			break
		}
		if err != nil {
			return 0, err
		}
		if next = b.LastOffset + 1; first != -1 && next != first {
			return 0, index.ErrDamaged
		}
		pos, first = b.End(), -1
	}
	return next, nil
}

// BoundaryHint returns the position of a cached index entry at or below the position limit, or 0 if there is none.
func (s *Segment) BoundaryHint(limit int64) int64 {
	e, ok := s.offsets.FindCached(func(e index.OffsetEntry) bool { return int64(e.Position) <= limit })
	if !ok {
		return 0
	}
	return int64(e.Position)
}

// IndexedBefore returns the last indexed batch that begins at or below a position. It finds none if that would wait for the disk.
func (s *Segment) IndexedBefore(f vfs.File, position int64) (b ondisk.BatchInfo, found bool) {
	if !s.indexLoaded.Load() {
		return b, false
	}
	e, found, err := s.offsets.Find(func(e index.OffsetEntry) bool { return int64(e.Position) <= position }, place.OnLoop)
	if err == nil && found {
		b, found, err = s.Locate(f, s.Base+int64(e.RelOffset), s.Size(), place.OnLoop)
	}
	return b, err == nil && found && b.Position <= position
}

// Contiguous reads all batch headers. It returns the offset after the last batch, and whether no offset below it is missing.
func (s *Segment) Contiguous() (end int64, whole bool, err error) {
	f, err := s.Acquire()
	if err != nil {
		return 0, false, err
	}
	defer s.Release()
	end, whole = s.Base, true
	var disorder error
	err = ondisk.EachHeader(f, 0, s.Size(), func(b ondisk.BatchInfo) {
		disorder = cmp.Or(disorder, s.CheckOrder(b, end))
		whole = whole && b.BaseOffset == end
		end = b.LastOffset + 1
	})
	if err = errors.Join(err, disorder); err != nil {
		return 0, false, fmt.Errorf("%s: %w", s.Path(), err)
	}
	return end, whole, nil
}

// GapAllowed reports whether a roll may have left a gap between the segment and next; see ondisk.GapAllowed.
func (s *Segment) GapAllowed(next *Segment) (bool, error) {
	f, err := next.Acquire()
	if err != nil {
		return false, err
	}
	defer next.Release()
	return ondisk.GapAllowed(s.Base, next.Base, f, next.Size())
}

// GapKnown reports whether MarkGapKnown was called.
func (s *Segment) GapKnown() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.gapKnown
}

// MarkGapKnown notes that the offsets that are missing up to the next segment are no loss.
func (s *Segment) MarkGapKnown() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gapKnown = true
}

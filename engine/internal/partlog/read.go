package partlog

import (
	"errors"
	"fmt"
	"io"

	"kserver/engine/index"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
)

// ReadInfo is the result of a read.
type ReadInfo struct {
	// Range holds the bytes; nil when there is nothing to read. The caller releases it exactly once.
	Range *Range
	// StartOffset is the base offset of the range's first batch. That batch contains the requested offset
	// or, in a compacted log, is the first batch after it. Without a range, StartOffset is the requested
	// offset.
	StartOffset int64
	// Size is the range's length in bytes.
	Size int
	// Partial means that maxBytes cut the range inside a batch. Clients discard the partial batch.
	Partial bool
	// Empty means that the first batch has no records for consumers.
	Empty bool
}

// Read returns a range that starts at the batch that contains offset and ends before the batch that
// contains upTo. The range has at most maxBytes, lies within one segment, and is found without reading
// record data. If maxBytes cuts the range, the cut is at a batch boundary if one is cached, and
// otherwise anywhere. With minOneBatch the first batch is returned whole even if it exceeds maxBytes
// (KIP-74); without it, the result is then empty.
//
// The lookup may read the index or batch headers from disk if they are not in the page cache. Use
// ReadOnLoop where blocking is not allowed.
//
// Errors: ErrOffsetOutOfRange (offset below the log start or above the log end), ErrOffsetMoved,
// ErrCorrupt, ErrStorage, ErrLogClosed.
func (l *Log) Read(offset int64, maxBytes int, upTo int64, minOneBatch bool) (ReadInfo, error) {
	return logRead{log: l, offset: offset, maxBytes: int64(maxBytes), upTo: upTo, minOneBatch: minOneBatch}.run()
}

// ReadOnLoop is like Read, but returns ErrWouldBlock instead of waiting for the disk, opening a file,
// or waiting for a lock that is held meanwhile.
func (l *Log) ReadOnLoop(offset int64, maxBytes int, upTo int64, minOneBatch bool) (ReadInfo, error) {
	return logRead{log: l, offset: offset, maxBytes: int64(maxBytes), upTo: upTo, minOneBatch: minOneBatch, here: place.OnLoop}.run()
}

// logRead carries one read through its steps: findPositions in memory, then readPinned in one segment.
type logRead struct {
	log                    *Log
	offset, maxBytes, upTo int64
	minOneBatch            bool
	here                   place.Place
	belowStart             bool // also read what the segments have below the log start offset
}

func (r logRead) run() (ReadInfo, error) {
	l := r.log
	if !l.isLoaded() {
		if !r.here.MayWait() {
			return ReadInfo{}, ErrWouldBlock
		}
		if err := l.Load(); err != nil {
			return ReadInfo{}, err
		}
	}
	if err := l.dir().Offline(); err != nil { // the log itself is marked as failed slightly later
		return ReadInfo{}, err
	}
	for {
		info, err := r.once()
		if !errors.Is(err, segment.ErrGone) { // otherwise the segment was deleted after the lookup: retry
			l.suspect(r.offset, ReadCheckBytes, err)
			return info, err
		}
		if closed := l.Err(); closed != nil {
			return ReadInfo{}, closed
		}
	}
}

// readPositions holds the positions of a read, as far as they are known without I/O; -1 means unknown.
type readPositions struct {
	segment    *segment.Segment
	next       *segment.Segment // the one after segment, nil if segment is active
	size       int64            // of segment
	logEnd     int64            // when it had that size
	start      int64            // position of the batch that holds the offset
	startBase  int64            // base offset of that batch
	firstBatch int64            // size of that batch
	empty      bool             // whether that batch has no records for consumers
	end        int64            // position of the read's upper bound
	cut        int64            // a batch boundary at or below start+maxBytes
}

func (r logRead) once() (ReadInfo, error) {
	l := r.log
	none := ReadInfo{StartOffset: r.offset}
	p, empty, err := r.findPositions()
	if err != nil || empty {
		return none, err
	}
	s := p.segment
	if _, err := s.AcquireToRead(r.here); err != nil {
		return none, l.readFailed(err)
	}
	info, err := r.readPinned(p)
	if err != nil || info.Range == nil {
		s.Release()
	}
	if errors.Is(err, errNextSegment) { // a gap up to the next segment: compaction or corruption
		if err := r.checkGap(p.segment, p.next); err != nil {
			return none, l.readFailed(err)
		}
		r.offset = p.next.Base
		return r.once()
	}
	return info, l.readFailed(err)
}

// errNextSegment: no batch at or above the offset in this segment.
var errNextSegment = errors.New("offset is in a later segment")

// readFailed adds the log's name to a read error and classifies it: a short file is ErrCorrupt, and an
// I/O error is ErrStorage. It does not take the directory offline.
func (l *Log) readFailed(err error) error {
	switch {
	case err == nil, errors.Is(err, segment.ErrGone), errors.Is(err, ErrWouldBlock):
		return err
	case errors.Is(err, ErrCorrupt), errors.Is(err, index.ErrDamaged):
		return fmt.Errorf("%s: %w", l.tp, err)
	case errors.Is(err, io.ErrUnexpectedEOF): // a file has lost bytes since it was opened
		return fmt.Errorf("%w: %s: %w", ErrCorrupt, l.tp, err)
	default:
		return fmt.Errorf("%w: read of %s: %w", ErrStorage, l.tp, err)
	}
}

// findPositions resolves as much of a read as it can from memory.
func (r logRead) findPositions() (p readPositions, empty bool, err error) {
	l := r.log
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	offset, upTo, start, end := r.offset, r.upTo, l.logStart.Load(), l.logEnd.Load()
	if l.failure != nil {
		return p, true, l.failure
	}
	kept := r.belowStart && offset >= l.segments[0].Base
	if (offset < start && !kept) || offset > end {
		return p, true, fmt.Errorf("%w: %s: offset %d is not in [%d, %d]", ErrOffsetOutOfRange, l.tp, offset, start, end)
	}
	if offset < l.localStart() && !kept {
		return p, true, l.movedError(offset)
	}
	upTo = min(upTo, end)
	if offset >= upTo {
		return p, true, nil
	}
	i := segment.IndexOf(l.segments, offset)
	p = readPositions{segment: l.segments[i], size: l.segments[i].Size(), logEnd: end, start: -1, firstBatch: -1, end: -1, cut: -1}
	if i+1 < len(l.segments) {
		p.next = l.segments[i+1]
		if upTo >= p.next.Base {
			p.end = p.size
		}
	} else if upTo == end {
		p.end = p.size
	}
	if p.end < 0 {
		if b, _, ok := l.recent.containing(upTo); ok && p.holds(b) {
			p.end = int64(b.position)
		}
	}
	if b, i, ok := l.recent.containing(offset); ok && p.holds(b) {
		p.start, p.startBase, p.empty = int64(b.position), b.base, b.empty()
		p.firstBatch = p.size - p.start
		if i > 0 && p.holds(l.recent.at(i-1)) {
			p.firstBatch = int64(l.recent.at(i-1).position) - p.start
		}
		p.cut = p.boundary(&l.recent, p.start+r.maxBytes)
	}
	return p, false, nil
}

// holds reports whether the recent batch b is in p's segment.
func (p *readPositions) holds(b recentBatch) bool {
	return b.base >= p.segment.Base && (p.next == nil || b.base < p.next.Base)
}

// boundary returns the highest position at or below limit at which a recent batch starts in p's
// segment, or -1 if there is none. viewMu is held.
func (p *readPositions) boundary(recent *recentBatches, limit int64) int64 {
	for i := range recent.ring {
		if b := recent.at(i); p.holds(b) && int64(b.position) <= limit {
			return int64(b.position)
		}
	}
	return -1
}

// readPinned completes p from the segment's index and batch headers and creates the Range, which takes
// over the caller's pin.
func (r logRead) readPinned(p readPositions) (_ ReadInfo, err error) {
	s := p.segment
	f := s.File()
	if p.start < 0 {
		b, found, err := s.Locate(f, r.offset, p.size, r.here)
		if err != nil {
			return ReadInfo{}, err
		}
		if !found {
			if p.next == nil {
				return ReadInfo{}, fmt.Errorf("%w: no batch contains offset %d", ErrCorrupt, r.offset)
			}
			return ReadInfo{}, errNextSegment
		}
		if b.LastOffset >= p.logEnd { // no later batch exposes its base offset
			return ReadInfo{}, s.OutOfOrderError(b)
		}
		p.start, p.startBase, p.firstBatch, p.empty = b.Position, b.BaseOffset, b.Size, b.Empty
	}
	if p.end < 0 {
		b, found, err := s.Locate(f, r.upTo, p.size, r.here)
		if err != nil {
			return ReadInfo{}, err
		}
		p.end = p.size
		if found {
			p.end = b.Position
		}
	}
	if p.end, err = s.Intact(p.start, p.end); err != nil {
		return ReadInfo{}, err
	}
	n := p.end - p.start
	info := ReadInfo{StartOffset: p.startBase, Empty: p.empty}
	switch {
	case n <= 0:
		return ReadInfo{StartOffset: r.offset}, nil
	case n <= r.maxBytes:
	case p.firstBatch > r.maxBytes && !r.minOneBatch:
		return ReadInfo{StartOffset: r.offset}, nil
	case p.firstBatch > r.maxBytes:
		n = min(n, p.firstBatch)
	default:
		n = r.maxBytes
		if cut := p.cutAt(n); cut > p.start {
			n = cut - p.start
		} else {
			info.Partial = true
		}
	}
	info.Size = int(n)
	info.Range = newRange(s, r.log, f, p.start, int(n))
	info.Range.baseOffset, info.Range.partial = min(r.offset, p.startBase), info.Partial
	return info, nil
}

// cutAt returns a cached batch boundary at or below start+n, or 0 if there is none. It uses the recent
// batches and the index block cached by the last lookup.
func (p *readPositions) cutAt(n int64) int64 {
	if p.cut > p.start {
		return p.cut
	}
	return p.segment.BoundaryHint(p.start + n)
}

// BytesAvailable estimates, for fetch.min.bytes, how many bytes a Read from offset to upTo could
// return from the segment that contains offset. It reads no batch headers: the result is exact near
// the log end, and elsewhere relies on cached index entries and may be too large or too small. olderSegment is set
// if upTo is in a later segment than offset, so that waiting for more data is pointless.
func (l *Log) BytesAvailable(offset, upTo int64) (bytes int64, olderSegment bool) {
	if l.awaitLoaded() != nil {
		return 0, false
	}
	p, empty, err := logRead{log: l, offset: offset, upTo: upTo}.findPositions()
	if err != nil || empty {
		return 0, false
	}
	if p.next != nil && p.next.Base < upTo {
		return p.size, true
	}
	if p.start < 0 {
		p.start = p.segment.PositionHint(offset)
	}
	if p.end < 0 {
		p.end = p.segment.PositionHint(upTo)
	}
	return max(0, p.end-p.start), false
}

package engine

import (
	"io"
	"slices"

	"kserver/engine/index"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/segment"
	"kserver/protocol/recordbatch"
)

// Pinned holds the local batches of a log as they were at one moment. They stay readable until Release,
// whatever compaction, retention or the deletion of the log do. Their files stay open and keep their space
// until then. One goroutine at a time may use it.
type Pinned struct {
	// Start and End are offsets; End is exclusive. The first batch may begin before Start.
	Start, End int64

	log      *Log
	segments []*segment.Segment // all of the log
	ranges   []*Range           // in order, at most one for each segment
	counted  int64              // its share of LogManager.pinnedFiles
}

// PinCommitted pins the batches below the high watermark. They include every record in favour of which
// compaction has dropped another, and the marker of its transaction. It blocks on the disk.
//
// It returns ErrWouldBlock if it would take more than MaxOpenFiles together with other pins, unless the topic is internal.
func (l *Log) PinCommitted() (*Pinned, error) {
	files := segment.MaxFiles * int64(len(l.segmentList()))
	if all := l.m.pinnedFiles.Add(files); all > max(files, int64(l.m.cfg.MaxOpenFiles)) && l.spaceClass() == disk.ForRecords {
		l.m.pinnedFiles.Add(-files)
		return nil, ErrWouldBlock
	}
	p, err := l.pin(0, l.highWatermark.Load)
	if err != nil {
		l.m.pinnedFiles.Add(-files)
		return nil, err
	}
	p.counted = files
	return p, nil
}

// PinAll is PinCommitted up to the log end, and without its limit, for a log that is about to be deleted.
func (l *Log) PinAll() (*Pinned, error) { return l.pin(0, l.logEnd.Load) }

// pin pins the batches from offset from up to end, which it calls with viewMu held.
func (l *Log) pin(from int64, end func() int64) (*Pinned, error) {
	if err := l.ensureLoaded(); err != nil {
		return nil, err
	}
	for {
		l.viewMu.Lock()
		p := &Pinned{Start: max(from, l.localStart()), End: end(), log: l, segments: slices.Clip(l.segments)}
		l.viewMu.Unlock()
		err := p.open()
		same := p.within(l.segmentList()) && l.localStart() <= p.Start
		if same && err == nil {
			return p, nil
		}
		if p.Release(); same {
			return nil, err
		}
	}
}

func (p *Pinned) open() error {
	for offset := p.Start; offset < p.End; {
		info, err := p.log.Read(offset, maxSegmentBytes, p.End, true)
		r := info.Range
		if r == nil {
			return err
		}
		p.ranges = append(p.ranges, r)
		if end, size := r.offset+int64(r.size), r.segment.Size(); end < size {
			if _, err := r.segment.Intact(end, size); err != nil { // a read ends before known damage
				return p.log.readFailed(err)
			}
		}
		_, offset = p.segmentsUpTo(r)
	}
	return nil
}

// segmentsUpTo returns the segments up to and including that of r, and the offset at which r ends.
func (p *Pinned) segmentsUpTo(r *Range) (_ []*segment.Segment, end int64) {
	next := segment.IndexOf(p.segments, r.segment.Base) + 1
	if next == len(p.segments) {
		return p.segments, p.End
	}
	return p.segments[:next], min(p.segments[next].Base, p.End)
}

// within reports whether a later list of the log's segments begins with those of p.
func (p *Pinned) within(segments []*segment.Segment) bool {
	return len(p.segments) <= len(segments) && slices.Equal(p.segments, segments[:len(p.segments)])
}

// Release unpins the batches. It may be called again. Outdated and Extends keep working.
func (p *Pinned) Release() {
	for _, r := range p.ranges {
		r.Release()
	}
	p.log.m.pinnedFiles.Add(-p.counted)
	p.ranges, p.counted = nil, 0
}

// Outdated reports whether PinCommitted might now return other batches, unless the log was truncated. It does no I/O.
func (p *Pinned) Outdated() bool {
	return p.End != p.log.highWatermark.Load() || p.Start != p.log.localStart() || !p.within(p.log.segmentList())
}

// Extends reports whether the bytes of p begin with those of an earlier Pinned, unless the log was truncated.
func (p *Pinned) Extends(earlier *Pinned) bool {
	return p.Start == earlier.Start && p.End >= earlier.End && earlier.within(p.segments)
}

// Size returns the size of the batches in bytes.
func (p *Pinned) Size() (n int64) {
	for _, r := range p.ranges {
		n += int64(r.size)
	}
	return n
}

// Reader returns the bytes of the batches, without the first skip bytes. Their checksums have not been verified.
func (p *Pinned) Reader(skip int64) io.Reader {
	var readers []io.Reader
	for _, r := range p.ranges {
		if size := int64(r.size); skip < size {
			readers = append(readers, io.NewSectionReader(r, r.offset+skip, size-skip))
		}
		skip = max(0, skip-int64(r.size))
	}
	return io.MultiReader(readers...)
}

// OpenTail is OpenSealed for all local batches from offset from on, for a log that is about to be deleted. It
// includes the active segment, and the records that are not stable. The caller releases each Range.
func (l *Log) OpenTail(from int64) ([]*Sealed, error) {
	if err := l.ensureLoaded(); err != nil {
		return nil, err
	}
	l.appendMu.Lock()
	end, producers := l.logEnd.Load(), l.producers.EncodeSnapshot()
	l.appendMu.Unlock()
	p, err := l.pin(from, func() int64 { return end })
	if err != nil {
		return nil, err
	}
	var tail []*Sealed
	base := p.Start
	for _, r := range p.ranges {
		s := &Sealed{Range: r, Base: base, Producers: producers}
		var segments []*segment.Segment
		segments, s.End = p.segmentsUpTo(r)
		s.Epochs = epochsBelow(l.epochs.list(), s.End)
		if s.Aborted, err = l.AbortedTxns(s.Base, s.End); err == nil && s.End < end {
			s.Producers, err = l.snapshotAt(segments, s.End)
			err = l.readFailed(err)
		}
		if err != nil {
			p.Release()
			return nil, err
		}
		tail, base = append(tail, s), s.End
	}
	return tail, nil
}

// SkipTo drops the batches that end at or before offset, which must be below End. It blocks on the disk.
func (s *Sealed) SkipTo(offset int64) error {
	skip := 0
	err := s.Range.Batches(func(header recordbatch.Batch, bytes int) bool {
		if header.NextOffset() > offset {
			return false
		}
		skip += bytes
		return true
	})
	if err != nil {
		return err
	}
	s.Range.Cut(skip, s.Range.Len()-skip)
	s.Base, s.Aborted = offset, slices.DeleteFunc(s.Aborted, func(t index.AbortedTxn) bool { return t.LastOffset < offset })
	return nil
}

// truncations returns a number that changes when bytes of the log are removed. It waits for a
// truncation in progress. A check that overlaps a truncation proves nothing.
func (l *Log) truncations() int64 {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	return l.cleanAborts.Load()
}

// segmentOf returns the segment that holds an offset, or nil if the offset is not in the local log.
func (l *Log) segmentOf(offset int64) *segment.Segment {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if offset < l.localStart() || offset >= l.logEnd.Load() || len(l.segments) == 0 {
		return nil
	}
	return l.segments[segment.IndexOf(l.segments, offset)]
}

// extentOf returns the size of a segment, and an offset that its batches stay below, as they were at one moment.
func (l *Log) extentOf(s *segment.Segment) (size, bound int64) {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if l.activeLocked() == s {
		return s.Size(), l.logEnd.Load()
	}
	return s.Size(), noOffset
}

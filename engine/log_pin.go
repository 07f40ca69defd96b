package engine

import (
	"io"
	"slices"

	"kserver/engine/internal/segment"
)

// Pinned keeps the state that a log had at one moment readable until Release, and needs no open file for that.
//
//   - Compaction drops no record in favour of one that was not stable then, and keeps all tombstones and markers.
//   - The segments that DeleteRecords passes stay, and so do all those of a compacted log, unless the disk is full.
//
// Reads fail if the records are gone all the same. The caller must rule out a truncation. One goroutine at a time may read.
type Pinned struct {
	// Start is the log start offset of that moment, and End is exclusive. The first batch may begin before Start.
	Start, End int64

	log      *Log
	stable   int64 // the last stable offset
	epochs   []EpochEntry
	segments []*segment.Segment
	opened   []*Sealed // by OpenAll
	counted  int64     // its share of LogManager.pinnedFiles
}

// Pin pins all records of a loaded log. It does not block.
func (l *Log) Pin() *Pinned { return l.pin(l.logEnd.Load) }

// PinCommitted is Pin up to the high watermark.
func (l *Log) PinCommitted() *Pinned { return l.pin(l.highWatermark.Load) }

func (l *Log) pin(end func() int64) *Pinned {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	p := &Pinned{
		Start: l.logStart.Load(), End: end(), log: l, stable: l.lastStable.Load(), epochs: l.epochs.list(), segments: slices.Clip(l.segments),
	}
	t := l.ensureTier()
	t.pins = append(t.pins, p)
	return p
}

// Release lets the log go on. It may be called again, and during a read. Extends keeps working.
func (p *Pinned) Release() {
	p.log.viewMu.Lock()
	defer p.log.viewMu.Unlock()
	t := p.log.tier.Load()
	t.pins = slices.DeleteFunc(t.pins, func(other *Pinned) bool { return other == p })
}

// pinnedOffsets returns the log start offset and the last stable offset as of the oldest pin, or else the current ones.
func (l *Log) pinnedOffsets() (start, stable int64, pinned bool) {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	start, stable = l.logStart.Load(), l.lastStable.Load()
	if t := l.tier.Load(); t != nil && len(t.pins) > 0 {
		return min(start, t.pins[0].Start), min(stable, t.pins[0].stable), true
	}
	return start, stable, false
}

// Extends reports whether the bytes of p begin with those of an earlier Pinned.
func (p *Pinned) Extends(earlier *Pinned) bool {
	return p.Start == earlier.Start && p.End >= earlier.End && beginsWith(p.segments, earlier.segments)
}

func beginsWith(segments, first []*segment.Segment) bool {
	return len(first) <= len(segments) && slices.Equal(first, segments[:len(first)])
}

// EpochBefore returns the leader epoch of the record before offset end, or -1.
func (p *Pinned) EpochBefore(end int64) int32 { return lastEpoch(epochsBelow(p.epochs, end)) }

// ReadSegment passes the batches from offset from up to the end of their segment, or to End, to read, and returns
// the offset after them. Their checksums have not been verified. It blocks on the disk.
func (p *Pinned) ReadSegment(from int64, read func(*io.SectionReader) error) (end int64, err error) {
	var s *Sealed
	skip := 0
	if p.opened == nil {
		if s, err = p.open(from); s != nil {
			defer s.Range.Release()
		}
	} else if i := slices.IndexFunc(p.opened, func(s *Sealed) bool { return s.End > from }); i >= 0 {
		s = p.opened[i]
		skip, err = s.bytesBefore(from)
	}
	if s == nil || err != nil {
		return p.End, err
	}
	return s.End, read(io.NewSectionReader(s.Range, s.Range.offset+int64(skip), int64(s.Range.size-skip)))
}

// open is Log.openSegment for the pinned batches.
func (p *Pinned) open(from int64) (*Sealed, error) {
	return p.log.openSegment(readArgs{offset: from, upTo: p.End, pinned: true}, p.epochs)
}

// OpenStable is Log.OpenSealed for the pinned batches: the result ends at End at the latest, and its segment need not be sealed.
func (p *Pinned) OpenStable(from int64) (*Sealed, error) {
	s, err := p.open(from)
	if s == nil {
		return nil, err
	}
	return p.log.describeIfStable(s)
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

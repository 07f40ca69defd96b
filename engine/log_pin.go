package engine

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"sync"

	"kserver/engine/internal/segment"
)

// Pinned keeps the state that a log had at one moment readable for a backup, until Release. It costs nothing until the log is
// about to delete or compact those records; log_pin_files.go says what happens then. A truncation of its records ends a pin.
// One goroutine at a time may read.
type Pinned struct {
	// Start is the log start offset of that moment, and End is exclusive. The first batch may begin before Start.
	Start, End int64

	log      *Log
	tiered   bool // it does not need what has been uploaded
	epochs   []EpochEntry
	segments []*segment.Segment

	mu       sync.Mutex // only a segment's lock is taken under it
	opened   []*Sealed  // the needed batches below openedTo
	openedTo int64
	counted  int64 // its share of pinBudget.files
	ended    error
}

// The reasons for which a pin ends.
var (
	errPinReleased  = errors.New("its backup has ended")
	errPinTruncated = errors.New("its log was truncated")
	errPinYielded   = errors.New("its disk is nearly full")
)

// Pin pins all records of a loaded log. It does not block.
func (l *Log) Pin() *Pinned { return l.pin(l.logEnd.Load) }

// PinCommitted is Pin up to the high watermark.
func (l *Log) PinCommitted() *Pinned { return l.pin(l.highWatermark.Load) }

// PinTo is Pin up to the end of a batch.
func (l *Log) PinTo(end int64) *Pinned { return l.pin(func() int64 { return end }) }

func (l *Log) pin(end func() int64) *Pinned {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	p := &Pinned{
		Start: l.logStart.Load(), End: end(), log: l, tiered: l.cfg.Load().Tiered, epochs: l.epochs.list(), segments: slices.Clip(l.segments),
	}
	if p.openedTo = p.Start; p.tiered {
		p.openedTo = max(p.Start, l.localStart())
	}
	t := l.tier.ensure()
	t.pins = append(t.pins, p)
	return p
}

// Release ends the pin. It does not block, and may be called again, and during a read. Extends keeps working.
func (p *Pinned) Release() { p.end(errPinReleased) }

func (p *Pinned) end(why error) {
	l := p.log
	p.mu.Lock()
	opened, counted := p.opened, p.counted
	p.opened, p.counted, p.ended = nil, 0, cmp.Or(p.ended, why)
	p.mu.Unlock()
	releaseAll(opened)
	l.m.pins.remove(p, counted)
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	t := l.tier.ensure()
	t.pins = slices.DeleteFunc(t.pins, func(other *Pinned) bool { return other == p })
}

// Err returns why the pin has ended, or nil. What was read before it returned nil is the pinned state.
func (p *Pinned) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ended
}

// pins returns the pins that have not ended. viewMu must not be held.
func (l *Log) pins() []*Pinned {
	t := l.tier.state.Load()
	if t == nil {
		return nil
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return slices.Clone(t.pins)
}

// truncatePins ends the pins with records from an offset on.
func (l *Log) truncatePins(offset int64) {
	for _, p := range l.pins() {
		if p.End > offset {
			p.end(errPinTruncated)
		}
	}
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
	s, err := p.Open(from)
	if s == nil {
		return p.End, err
	}
	defer s.Range.Release()
	return s.End, read(io.NewSectionReader(s.Range, s.Range.offset, int64(s.Range.size)))
}

// Open is Log.OpenSealed for the pinned batches: the result ends at End at the latest, and its segment need not be sealed. Unless
// the log is tiered, the batches need not be stable, and the result lacks Aborted and Producers.
func (p *Pinned) Open(from int64) (*Sealed, error) {
	if s, found, err := p.reopen(from); found {
		return s, err
	}
	s, err := p.openInLog(from)
	if kept, found, err := p.reopen(from); found { // the log may have changed meanwhile
		if s != nil {
			s.Range.Release()
		}
		return kept, err
	}
	return s, err
}

func (p *Pinned) openInLog(from int64) (*Sealed, error) {
	s, err := p.openBatches(from)
	if s == nil || !p.tiered {
		return s, err
	}
	return p.log.describeIfStable(s)
}

// openBatches is Log.openSegment for the pinned batches.
func (p *Pinned) openBatches(from int64) (*Sealed, error) {
	return p.log.openSegment(logRead{log: p.log, offset: from, upTo: p.End, belowStart: true}, p.epochs)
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

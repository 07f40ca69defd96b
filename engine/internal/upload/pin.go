package upload

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"sync"

	"kserver/engine/internal/partlog"
	"kserver/engine/internal/segment"
)

// Pinned keeps the state that a log had at one moment readable for a backup, until Release. It costs nothing until the log is
// about to delete or compact those records; pin_files.go says what happens then. A truncation of its records ends a pin.
// One goroutine at a time may read.
type Pinned struct {
	// Start is the log start offset of that moment, and End is exclusive. The first batch may begin before Start.
	Start, End int64

	reader   Reader
	tiered   bool // it does not need what has been uploaded
	epochs   []partlog.EpochEntry
	segments []*segment.Segment

	mu       sync.Mutex // only a segment's lock is taken under it
	opened   []*Sealed  // the needed batches below openedTo
	openedTo int64
	counted  int64 // its share of Budget.files
	ended    error
}

// The reasons for which a pin ends.
var (
	errPinReleased  = errors.New("its backup has ended")
	errPinTruncated = errors.New("its log was truncated")
	errPinYielded   = errors.New("its disk is nearly full")
)

// Pin pins all records of a loaded log. It does not block.
func (u Reader) Pin() *Pinned { return u.pin(func(m partlog.Moment) int64 { return m.End }) }

// PinCommitted is Pin up to the high watermark.
func (u Reader) PinCommitted() *Pinned {
	return u.pin(func(m partlog.Moment) int64 { return m.HighWatermark })
}

// PinTo is Pin up to the end of a batch.
func (u Reader) PinTo(end int64) *Pinned { return u.pin(func(partlog.Moment) int64 { return end }) }

func (u Reader) pin(end func(partlog.Moment) int64) (p *Pinned) {
	u.log.AddPin(func(m partlog.Moment) partlog.Pin {
		p = &Pinned{Start: m.Start, End: end(m), reader: u, tiered: m.Tiered, epochs: m.Epochs, segments: m.Segments, openedTo: m.Start}
		if p.tiered {
			p.openedTo = max(m.Start, m.LocalStart)
		}
		return logPin{p}
	})
	return p
}

// Release ends the pin. It does not block, and may be called again, and during a read. Extends keeps working.
func (p *Pinned) Release() { p.end(errPinReleased) }

func (p *Pinned) end(why error) {
	p.mu.Lock()
	opened, counted := p.opened, p.counted
	p.opened, p.counted, p.ended = nil, 0, cmp.Or(p.ended, why)
	p.mu.Unlock()
	releaseAll(opened)
	p.reader.budget.remove(p, counted)
	p.reader.log.RemovePin(logPin{p})
}

// Err returns why the pin has ended, or nil. What was read before it returned nil is the pinned state.
func (p *Pinned) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ended
}

// Extends reports whether the bytes of p begin with those of an earlier Pinned.
func (p *Pinned) Extends(earlier *Pinned) bool {
	return p.Start == earlier.Start && p.End >= earlier.End && beginsWith(p.segments, earlier.segments)
}

func beginsWith(segments, first []*segment.Segment) bool {
	return len(first) <= len(segments) && slices.Equal(first, segments[:len(first)])
}

// EpochBefore returns the leader epoch of the record before offset end, or -1.
func (p *Pinned) EpochBefore(end int64) int32 { return lastEpoch(partlog.EpochsBelow(p.epochs, end)) }

// ReadSegment passes the batches from offset from up to the end of their segment, or to End, to read, and returns
// the offset after them. Their checksums have not been verified. It blocks on the disk.
func (p *Pinned) ReadSegment(from int64, read func(*io.SectionReader) error) (end int64, err error) {
	s, err := p.Open(from)
	if s == nil {
		return p.End, err
	}
	defer s.Range.Release()
	return s.End, read(io.NewSectionReader(s.Range, s.Range.Offset(), int64(s.Range.Len())))
}

// Open is Reader.OpenSealed for the pinned batches: the result ends at End at the latest, and its segment need not be sealed. Unless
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
	return p.reader.describeIfStable(s)
}

// openBatches is Reader.openSegment for the pinned batches.
func (p *Pinned) openBatches(from int64) (*Sealed, error) {
	return p.reader.openSegment(from, p.End, true, p.epochs)
}

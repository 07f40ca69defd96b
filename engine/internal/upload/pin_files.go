package upload

import (
	"errors"
	"math"
	"slices"

	"kserver/engine/internal/partlog"
	"kserver/engine/internal/segment"
)

// Batches whose files are open stay readable whatever compaction, retention or the deletion of the log do. So those three first
// open what the pins need. Only if that fails, as for lack of descriptors, do compaction and retention wait for a pin. Either
// way the pin then takes disk space, and Budget ends it before producers lack that space.

var errTooManyFiles = errors.New("the records are in more files than the logs may keep open")

// logPin implements partlog.Pin.
type logPin struct{ *Pinned }

func (p logPin) Detach(upTo int64) {
	budget := p.reader.budget
	budget.takesSpace(p.Pinned)
	_ = p.openTo(upTo, int64(budget.maxOpenFiles/2)) // the log waits, and the next read reports damage
}

func (p logPin) Truncated(offset int64) {
	if p.End > offset {
		p.end(errPinTruncated)
	}
}

// NeededFrom returns the first offset that the pin needs the log to keep, or NoOffset.
func (p *Pinned) NeededFrom() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	from := p.openedTo
	if p.tiered {
		from = max(from, p.reader.log.Uploaded())
	}
	if from >= p.End || p.ended != nil {
		return partlog.NoOffset
	}
	return from
}

// OpenAll opens the files of the pinned batches, for a log that is about to be deleted. The caller decides when to yield their
// space. It blocks on the disk.
func (p *Pinned) OpenAll() error { return p.openTo(p.End, math.MaxInt64) }

// openTo opens the needed files below an offset, unless all pins together would then have more than maxFiles.
func (p *Pinned) openTo(upTo, maxFiles int64) error {
	if !p.tiered || upTo > p.End { // with the gaps of compaction, only a read up to End shows that all is open
		upTo = p.End
	}
	from, budget := p.NeededFrom(), p.reader.budget
	if from >= upTo {
		return nil
	}
	segments := p.reader.log.SegmentList()
	files := segment.MaxFiles * int64(1+segment.IndexOf(segments, upTo-1)-segment.IndexOf(segments, from))
	defer func() { budget.files.Add(-files) }()
	if budget.files.Add(files) > maxFiles {
		return errTooManyFiles
	}
	all, err := budget.openEach(from, upTo, p.openInLog)
	if err != nil || (p.tiered && len(all) == 0) {
		return err
	}
	if p.tiered { // the rest may not be stable
		upTo = all[len(all)-1].End
	}
	p.mu.Lock()
	if p.ended == nil && p.openedTo <= from { // otherwise the log was free to change meanwhile
		p.opened, p.openedTo, p.counted = append(p.opened, all...), upTo, p.counted+files
		all, files = nil, 0
	}
	p.mu.Unlock()
	releaseAll(all)
	return nil
}

// reopen is Open from the opened files. found is false if the batches must be read from the log.
func (p *Pinned) reopen(from int64) (_ *Sealed, found bool, _ error) {
	p.mu.Lock()
	i := slices.IndexFunc(p.opened, func(s *Sealed) bool { return s.Base <= from && from < s.End })
	if i < 0 {
		defer p.mu.Unlock()
		return nil, p.ended != nil || (!p.tiered && from < p.openedTo), p.ended
	}
	kept := p.opened[i]
	s := *kept
	s.Range, s.Aborted = partlog.CloneRange(kept.Range), slices.Clone(s.Aborted)
	p.mu.Unlock()
	if err := s.SkipTo(from); err != nil {
		s.Range.Release()
		return nil, true, err
	}
	kept.walked = s.walked
	return &s, true, nil
}

// OpenTail is OpenSealed for all local batches from offset from on, for a log that is about to be deleted. It includes the
// active segment, and the records that are not stable. The caller releases each Range.
func (u Reader) OpenTail(from int64) ([]*Sealed, error) {
	if err := u.log.Load(); err != nil {
		return nil, err
	}
	p := u.Pin()
	defer p.Release()
	tail, err := u.budget.openEach(max(from, u.log.LocalLogStartOffset()), p.End, p.openBatches)
	for _, s := range tail {
		if err := u.describe(s); err != nil {
			releaseAll(tail)
			return nil, err
		}
	}
	return tail, err
}

// openEach calls open for the segments with offsets from from up to upTo, until it returns nil.
func (b *Budget) openEach(from, upTo int64, open func(from int64) (*Sealed, error)) (all []*Sealed, err error) {
	for from < upTo && err == nil {
		var s *Sealed
		if s, err = open(from); s == nil {
			break
		}
		all, from = append(all, s), s.End
		if len(all) > 1 && b.env.Pool.Uses(b.maxOpenFiles+1) {
			err = errTooManyFiles
		}
	}
	if err != nil {
		releaseAll(all)
		return nil, err
	}
	return all, nil
}

func releaseAll(all []*Sealed) {
	for _, s := range all {
		s.Range.Release()
	}
}

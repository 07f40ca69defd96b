package engine

import (
	"errors"
	"math"
	"slices"

	"kserver/engine/index"
	"kserver/engine/internal/segment"
	"kserver/protocol/recordbatch"
)

// Batches whose files are open stay readable whatever compaction, retention or the deletion of the log do. So those three first
// open what the pins need. Only if that fails, as for lack of descriptors, do compaction and retention wait for a pin. Either
// way the pin then takes disk space, and pinBudget ends it before producers lack that space.

var errTooManyFiles = errors.New("the records are in more files than the logs may keep open")

// neededFrom returns the first offset that the pin needs the log to keep, or noOffset.
func (p *Pinned) neededFrom() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	from := p.openedTo
	if p.tiered {
		from = max(from, p.log.tier.uploaded())
	}
	if from >= p.End || p.ended != nil {
		return noOffset
	}
	return from
}

// pinnedFrom is the lowest neededFrom of the log's pins. viewMu must not be held.
func (l *Log) pinnedFrom() int64 {
	from := int64(noOffset)
	for _, p := range l.pins() {
		from = min(from, p.neededFrom())
	}
	return from
}

// detachPins tries to make the pins independent of the log's segments below an offset, and reports whether they are. It
// blocks on the disk. No lock of the log is held.
func (l *Log) detachPins(upTo int64) bool {
	all := true
	for _, p := range l.pins() {
		if p.neededFrom() >= upTo {
			continue
		}
		l.m.pins.takesSpace(p)
		_ = p.openTo(upTo, int64(l.m.cfg.MaxOpenFiles/2)) // the log waits, and the next read reports damage
		all = all && p.neededFrom() >= upTo
	}
	return all
}

// OpenAll opens the files of the pinned batches, for a log that is about to be deleted. The caller decides when to yield their
// space. It blocks on the disk.
func (p *Pinned) OpenAll() error { return p.openTo(p.End, math.MaxInt64) }

// openTo opens the needed files below an offset, unless all pins together would then have more than maxFiles.
func (p *Pinned) openTo(upTo, maxFiles int64) error {
	if !p.tiered || upTo > p.End { // with the gaps of compaction, only a read up to End shows that all is open
		upTo = p.End
	}
	from, budget := p.neededFrom(), &p.log.m.pins
	if from >= upTo {
		return nil
	}
	segments := p.log.segmentList()
	files := segment.MaxFiles * int64(1+segment.IndexOf(segments, upTo-1)-segment.IndexOf(segments, from))
	defer func() { budget.files.Add(-files) }()
	if budget.files.Add(files) > maxFiles {
		return errTooManyFiles
	}
	all, err := p.log.openEach(from, upTo, p.openInLog)
	if err != nil || p.tiered && len(all) == 0 {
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
		return nil, p.ended != nil || !p.tiered && from < p.openedTo, p.ended
	}
	kept := p.opened[i]
	s, r := *kept, kept.Range
	s.Range, s.Aborted = newRange(r.segment, r.log, r.segment.AcquireIfOpen(), r.offset, r.size), slices.Clone(s.Aborted)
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
func (l *Log) OpenTail(from int64) ([]*Sealed, error) {
	if err := l.Load(); err != nil {
		return nil, err
	}
	p := l.Pin()
	defer p.Release()
	tail, err := l.openEach(max(from, l.localStart()), p.End, p.openBatches)
	for _, s := range tail {
		if err := l.describe(s); err != nil {
			releaseAll(tail)
			return nil, err
		}
	}
	return tail, err
}

// openEach calls open for the segments with offsets from from up to upTo, until it returns nil.
func (l *Log) openEach(from, upTo int64, open func(from int64) (*Sealed, error)) (all []*Sealed, err error) {
	for m := l.m; from < upTo && err == nil; {
		var s *Sealed
		if s, err = open(from); s == nil {
			break
		}
		if all, from = append(all, s), s.End; len(all) > 1 && m.UsesFiles(m.cfg.MaxOpenFiles+1) {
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
	if offset < s.walked.offset || s.walked.position < r.offset {
		s.walked.position = r.offset
	}
	s.walked.offset = offset
	rest := Range{segment: r.segment, log: r.log, file: r.file, offset: s.walked.position, size: r.size - int(s.walked.position-r.offset)}
	err := rest.Batches(func(header recordbatch.Batch, bytes int) bool {
		if header.NextOffset() > offset {
			return false
		}
		s.walked.position += int64(bytes)
		return true
	})
	return int(s.walked.position - r.offset), err
}

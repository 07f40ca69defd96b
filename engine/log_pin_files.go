package engine

import (
	"errors"
	"slices"

	"kserver/engine/index"
	"kserver/engine/internal/segment"
	"kserver/protocol/recordbatch"
)

// Batches whose files are open stay readable whatever compaction, retention or the deletion of the log do.

var errTooManyFiles = errors.New("the records are in more files than the logs may keep open")

// OpenAll opens the files of the pinned batches until Close, and releases the pin. It blocks on the disk.
func (p *Pinned) OpenAll() (err error) {
	if p.opened, err = p.openFrom(p.Start); err == nil {
		p.Release()
	}
	return err
}

// TryOpenAll calls OpenAll unless its callers would together keep more than half of MaxOpenFiles open, and reports whether it has.
func (p *Pinned) TryOpenAll() bool {
	m := p.log.m
	p.counted = segment.MaxFiles * int64(len(p.segments))
	if m.pinnedFiles.Add(p.counted) > int64(m.cfg.MaxOpenFiles/2) || p.OpenAll() != nil { // the next read reports the error
		p.Close()
		return false
	}
	return true
}

// HasDeleted reports whether the log has deleted or replaced some of the pinned segments. Their space is free only after Close.
func (p *Pinned) HasDeleted() bool {
	p.log.viewMu.Lock()
	defer p.log.viewMu.Unlock()
	return !beginsWith(p.log.segments, p.segments)
}

// Close closes the files of OpenAll.
func (p *Pinned) Close() {
	releaseAll(p.opened)
	p.log.m.pinnedFiles.Add(-p.counted)
	p.opened, p.counted = nil, 0
}

// OpenTail is OpenSealed for all local batches from offset from on, for a log that is about to be deleted. It includes the
// active segment, and the records that are not stable. The caller releases each Range.
func (l *Log) OpenTail(from int64) ([]*Sealed, error) {
	if err := l.ensureLoaded(); err != nil {
		return nil, err
	}
	p := l.Pin()
	defer p.Release()
	tail, err := p.openFrom(max(from, l.localStart()))
	for _, s := range tail {
		if err := l.describe(s); err != nil {
			releaseAll(tail)
			return nil, err
		}
	}
	return tail, err
}

func (p *Pinned) openFrom(from int64) (all []*Sealed, err error) {
	for m := p.log.m; from < p.End && err == nil; {
		var s *Sealed
		if s, err = p.open(from); s == nil {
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

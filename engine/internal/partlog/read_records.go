package partlog

import (
	"errors"
	"io"
	"math"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
)

// ReadRecords is Read for consumers: it skips leading batches that have no records for them (batches
// emptied by compaction, and transaction markers). If all batches below upTo are of that kind, the
// range starts at the last one. A response with only such batches gives the application an empty poll,
// which it may mistake for the end of the topic. Followers use Read, because they replicate every
// batch.
//
// On a loop, it returns ErrWouldBlock instead of waiting for the disk or skipping many batches.
//
// Errors: those of Read.
func (l *Log) ReadRecords(offset int64, maxBytes int, upTo int64, minOneBatch bool, here place.Place) (ReadInfo, error) {
	for {
		info, err := logRead{log: l, offset: offset, maxBytes: int64(maxBytes), upTo: upTo, minOneBatch: minOneBatch, here: here}.run()
		if err != nil || info.Range == nil || !info.Empty {
			return info, err
		}
		search := recordSearch{at: info.StartOffset, upTo: upTo, maxSkips: math.MaxInt, here: here}
		if !here.MayWait() {
			search.maxSkips = maxLoopSkips
		}
		err = search.run(l.segmentList())
		if err == nil && search.at == info.StartOffset {
			return info, nil
		}
		info.Range.Release()
		if errors.Is(err, ErrWouldBlock) {
			return ReadInfo{StartOffset: offset}, err
		}
		offset = search.at
	}
}

// maxLoopSkips is how many empty batches a non-blocking read may skip.
const maxLoopSkips = 64

// recordSearch looks for a batch with records for consumers.
type recordSearch struct {
	// at is the base offset of the last batch examined. When the search ends, that is the first batch with
	// records, or else the last batch below upTo.
	at       int64
	upTo     int64
	maxSkips int // how many more batches may be skipped
	here     place.Place
}

// run searches from the batch at q.at. It returns ErrWouldBlock, or segment.ErrGone if compaction or
// deletion removed a segment meanwhile. Corruption ends the search without an error; the read at that
// offset reports it.
func (q *recordSearch) run(segments []*segment.Segment) error {
	for _, s := range segments[segment.IndexOf(segments, q.at):] {
		if s.Base >= q.upTo {
			break
		}
		done, err := q.searchSegment(s)
		if errors.Is(err, ErrWouldBlock) || errors.Is(err, segment.ErrGone) {
			return err
		}
		if done || err != nil {
			break
		}
	}
	return nil
}

// searchSegment searches one segment. done is false if the search continues in the next segment.
func (q *recordSearch) searchSegment(s *segment.Segment) (done bool, err error) {
	f, err := s.AcquireToRead(q.here)
	if err != nil {
		return false, err
	}
	defer s.Release()
	size := s.Size()
	b, found, err := s.Locate(f, q.at, size, q.here)
	if err != nil || !found {
		return false, err
	}
	var w ondisk.HeaderWalk
	w.Open(f, size, q.here)
	defer w.Close()
	for b.LastOffset < q.upTo {
		q.at = b.BaseOffset
		if !b.Empty {
			return true, nil
		}
		if err := w.Verify(b); err != nil { // it may only look empty
			return false, err
		}
		q.maxSkips--
		if q.maxSkips < 0 {
			return false, ErrWouldBlock
		}
		if b, _, err = w.At(b.End()); err == io.EOF {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}

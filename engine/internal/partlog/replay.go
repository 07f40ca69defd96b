package partlog

import (
	"errors"
	"fmt"

	"kserver/engine/internal/ondisk"
	"kserver/protocol/recordbatch"
)

// replayChunk is how much of a log is read at a time; a larger batch is read
// whole.
const replayChunk = 1 << 20

// Replay calls fn for every batch below upTo, in offset order. The batch
// is valid during the call. It stops at the first error and returns it.
func (l *Log) Replay(upTo int64, fn func(recordbatch.Batch) error) error {
	var buf []byte
	for next := l.LogStartOffset(); next < upTo; {
		info, err := l.Read(next, replayChunk, upTo, true)
		if err != nil {
			return fmt.Errorf("replay %s at offset %d: %w", l.tp, next, err)
		}
		if info.Range == nil {
			return nil
		}
		before := next
		next, buf, err = replayRange(info.Range, next, upTo, buf, fn)
		if err != nil || next == before {
			l.Verify(next, replayChunk) // the batch may be damaged, even if the error is fn's
		}
		if err != nil {
			return fmt.Errorf("replay %s at offset %d: %w", l.tp, next, err)
		}
		if next == before {
			return fmt.Errorf("replay %s at offset %d: %w: no complete batch", l.tp, next, ErrCorrupt)
		}
	}
	return nil
}

// replayRange reads r into buf, calls fn for its whole batches from offset next
// on, releases r, and returns the offset after the last batch and the buffer.
func replayRange(r *Range, next, upTo int64, buf []byte, fn func(recordbatch.Batch) error) (int64, []byte, error) {
	defer r.Release()
	if cap(buf) < r.Len() {
		if err := ondisk.CheckLength(r, r.Offset(), int64(r.Len())); err != nil {
			return next, buf, err
		}
		buf = make([]byte, r.Len())
	}
	buf = buf[:r.Len()]
	if _, err := r.ReadAt(buf, r.Offset()); err != nil {
		return next, buf, err
	}
	for rest := buf; len(rest) > 0; {
		b, tail, err := recordbatch.Next(rest)
		if errors.Is(err, recordbatch.ErrTruncated) {
			break // cut at the byte limit
		}
		if err == nil {
			err = b.CheckCRC()
		}
		if err != nil {
			return next, buf, err
		}
		rest = tail
		if b.NextOffset() <= next {
			continue // before the requested offset
		}
		if b.BaseOffset() >= upTo {
			break
		}
		if err := fn(b); err != nil {
			return next, buf, err
		}
		next = b.NextOffset()
	}
	return next, buf, nil
}

// ReadBatches returns whole batches starting at offset: at least one, and about maxBytes in total.
func (l *Log) ReadBatches(offset int64, maxBytes int) ([]byte, error) {
	info, err := l.Read(offset, maxBytes, l.LogEndOffset(), true)
	if err != nil {
		return nil, err
	}
	if info.Range == nil {
		return nil, fmt.Errorf("%s has no batch at offset %d: %w", l.tp, offset, ErrOffsetOutOfRange)
	}
	defer info.Range.Release()
	if err := ondisk.CheckLength(info.Range, info.Range.Offset(), int64(info.Range.Len())); err != nil {
		return nil, err
	}
	b := make([]byte, info.Range.Len())
	if _, err := info.Range.ReadAt(b, info.Range.Offset()); err != nil {
		return nil, err
	}
	whole := 0
	for {
		batch, _, err := recordbatch.Next(b[whole:])
		if err != nil { // cut at the byte limit, or the end
			return b[:whole], nil
		}
		whole += len(batch)
	}
}

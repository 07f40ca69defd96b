package engine

import (
	"errors"
	"io"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
)

// MayHaveAborted reports whether the log may have an abort marker at or after offset. It does no I/O.
// If it returns false, the caller can skip AbortedTxns. The log must be loaded.
func (l *Log) MayHaveAborted(offset int64) bool { return l.lastAborted.Load() >= offset }

// noteAborted raises lastAborted to the offset of an abort marker. appendMu is held, or the log is being loaded.
func (l *Log) noteAborted(marker int64) {
	if marker > l.lastAborted.Load() {
		l.lastAborted.Store(marker)
	}
}

// noteTxnIndexes sets lastAborted without reading any transaction index. It uses the base offsets of
// the segments that have such an index, and the log end offset, end. The log is being loaded.
func (l *Log) noteTxnIndexes(bases []int64, end int64) {
	for _, base := range bases {
		i := segmentFor(l.segments, base)
		if i+1 < len(l.segments) {
			l.noteAborted(l.segments[i+1].base - 1)
		} else {
			l.noteAborted(end - 1)
		}
	}
}

// AbortedTxns lists the aborted transactions that a read_committed consumer must filter from the
// range, in marker order. They overlap the offsets from offset (inclusive) to the end of the range's
// last batch, whole or partial, capped at upTo (exclusive). upTo is the bound used for the read, the
// last stable offset. Kafka ends at the next offset index entry instead, and so may list more
// transactions. The call may block on disk I/O, and the range must not be released meanwhile.
//
// Errors: those of Log.AbortedTxns.
func (r *Range) AbortedTxns(offset, upTo int64) ([]index.AbortedTxn, error) {
	if !r.log.MayHaveAborted(offset) {
		return nil, nil
	}
	if end, err := r.endOffset(); err == nil { // on error, the consumer of the batches sees the corruption
		upTo = min(upTo, end)
	}
	return r.log.AbortedTxns(offset, upTo)
}

// endOffset returns the offset after the last batch that the range contains, whole or in part.
func (r *Range) endOffset() (int64, error) {
	s, end := r.segment, r.offset+int64(r.size)
	e, found, err := s.offsets.Find(func(e index.OffsetEntry) bool { return int64(e.Position) < end }, false)
	if err == nil && found && int64(e.Position) > r.offset {
		next, err := r.endFrom(int64(e.Position), s.base+int64(e.RelOffset)+1)
		if err == nil {
			return next, nil
		}
	}
	return r.endFrom(r.offset, noOffset)
}

// endFrom computes endOffset by scanning from the batch at a position. If first is not noOffset, that
// batch must end at offset first; otherwise the index that gave the position is damaged.
func (r *Range) endFrom(pos, first int64) (next int64, err error) {
	f, err := r.segment.file(logFile, false)
	if err != nil {
		return 0, err
	}
	var w ondisk.HeaderWalk
	w.Open(f, r.segment.size.Load(), false)
	defer w.Close()
	for end := r.offset + int64(r.size); pos < end; {
		b, _, err := w.At(pos)
		if err == io.EOF {
			break
		}
		if err != nil {
			return 0, err
		}
		if next = b.LastOffset + 1; first != noOffset && next != first {
			return 0, index.ErrDamaged
		}
		pos, first = b.End(), noOffset
	}
	return next, nil
}

// AbortedTxns lists the aborted transactions that overlap the offsets [from, upTo), in marker order,
// for a read_committed fetch. It corresponds to Kafka's UnifiedLog.collectAbortedTransactions. It may
// block on disk I/O.
//
// Errors: ErrCorrupt, ErrStorage, ErrLogClosed.
func (l *Log) AbortedTxns(from, upTo int64) ([]index.AbortedTxn, error) {
	if err := l.ensureLoaded(); err != nil {
		return nil, err
	}
	txns, err := l.abortedTxns(from, upTo)
	if errors.Is(err, index.ErrDamaged) {
		if err = l.repairTxnIndexes(from); err == nil {
			txns, err = l.abortedTxns(from, upTo)
		}
	}
	return txns, l.readFailed(err)
}

// abortedTxns reads the indexes, and retries if the segment list changed meanwhile, as in a compaction,
// a deletion or a move.
func (l *Log) abortedTxns(from, upTo int64) (found []index.AbortedTxn, err error) {
	for {
		segments := l.segmentList()
		found, err = l.abortedTxnsIn(segments, from, upTo)
		if now := l.segmentList(); &now[0] == &segments[0] {
			return found, err
		}
	}
}

func (l *Log) abortedTxnsIn(segments []*LogSegment, from, upTo int64) (found []index.AbortedTxn, err error) {
	for _, s := range segments[segmentFor(segments, from):] {
		txns, err := s.txns.entries(l.m.fs)
		if err != nil {
			return nil, err
		}
		for _, t := range txns {
			if t.LastOffset >= from && t.FirstOffset < upTo {
				found = append(found, t)
			}
			if t.LastStableOffset >= upTo { // all later aborted transactions began at or after upTo
				return found, nil
			}
		}
	}
	return found, nil
}

package partlog

import (
	"errors"

	"kserver/engine/index"
	"kserver/engine/internal/segment"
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

// noteTxnIndexes takes the base offsets of the segments that have a transaction index, and the log end offset, end. It marks
// these segments and sets lastAborted, without reading any index.
func (l loader) noteTxnIndexes(bases []int64, end int64) {
	for _, base := range bases {
		i := segment.IndexOf(l.segments, base)
		if s := l.segments[i]; s.Base == base {
			s.Txns.MarkStored()
		}
		if i+1 < len(l.segments) {
			l.noteAborted(l.segments[i+1].Base - 1)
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
	end, err := r.segment.EndOffset(segment.Span{From: r.offset, To: r.offset + int64(r.size)})
	if err == nil { // on error, the consumer of the batches sees the corruption
		upTo = min(upTo, end)
	}
	return r.log.AbortedTxns(offset, upTo)
}

// AbortedTxns lists the aborted transactions that overlap the offsets [from, upTo), in marker order,
// for a read_committed fetch. It corresponds to Kafka's UnifiedLog.collectAbortedTransactions. It may
// block on disk I/O.
//
// Errors: ErrCorrupt, ErrStorage, ErrLogClosed.
func (l *Log) AbortedTxns(from, upTo int64) ([]index.AbortedTxn, error) {
	if err := l.Load(); err != nil {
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
		found, err = abortedTxnsIn(segments, from, upTo)
		if now := l.segmentList(); &now[0] == &segments[0] {
			return found, err
		}
	}
}

func abortedTxnsIn(segments []*segment.Segment, from, upTo int64) (found []index.AbortedTxn, err error) {
	for _, s := range segments[segment.IndexOf(segments, from):] {
		txns, err := s.Txns.Entries()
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

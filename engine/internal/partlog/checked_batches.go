package partlog

import (
	"errors"
	"fmt"
	"iter"

	"kserver/protocol/recordbatch"
)

// checkedBatches holds the bytes of one append: whole batches with verified framing and checksums.
// Later steps of the append iterate over them by length alone.
type checkedBatches []byte

// checkBatches verifies the batches in b. It omits a trailing partial batch from the result, because a
// fetch response may end with one.
func checkBatches(b []byte) (checkedBatches, error) {
	n := 0
	for n < len(b) {
		batch, _, err := recordbatch.Next(b[n:])
		if errors.Is(err, recordbatch.ErrTruncated) {
			break
		}
		if err == nil {
			err = batch.CheckCRC()
		}
		if err == nil && (batch.LastOffsetDelta() < 0 || batch.Count() < 0) {
			err = fmt.Errorf("%w: batch has a negative record count or last offset delta", ErrCorrupt)
		}
		if err != nil {
			return nil, corruptBatch(err)
		}
		n += len(batch)
	}
	return b[:n], nil
}

// checkWholeBatches is checkBatches for bytes that must be one or more batches and nothing else.
func checkWholeBatches(b []byte) (checkedBatches, error) {
	checked, err := checkBatches(b)
	if err == nil && (len(checked) == 0 || len(checked) < len(b)) {
		return nil, corruptBatch(recordbatch.ErrTruncated)
	}
	return checked, err
}

func corruptBatch(cause error) error {
	return &recordbatch.InvalidError{Kind: recordbatch.KindCorruptMessage, Message: cause.Error(), Cause: cause}
}

// all visits the batches in order, each with its position in c.
func (c checkedBatches) all() iter.Seq2[int64, recordbatch.Batch] {
	return func(yield func(int64, recordbatch.Batch) bool) {
		for at := 0; at < len(c); {
			size, err := recordbatch.PeekSize(c[at:])
			if err != nil {
				panic(fmt.Sprintf("engine: checked batch at byte %d of %d: %v", at, len(c), err))
			}
			end := at + size
			if !yield(int64(at), recordbatch.Batch(c[at:end:end])) {
				return
			}
			at = end
		}
	}
}

// batchSummary holds what decides whether an append needs more than a write to the active segment.
type batchSummary struct {
	first, last  int64
	maxTimestamp int64
	batches      int
	aborts       bool // one of them may abort a transaction
}

func (c checkedBatches) summary() batchSummary {
	sum := batchSummary{first: recordbatch.Batch(c).BaseOffset(), maxTimestamp: -1}
	for _, batch := range c.all() {
		sum.batches++
		sum.aborts = sum.aborts || isAbortMarker(batch) || batch.IsProducerReset()
		sum.last = batch.LastOffset()
		sum.maxTimestamp = max(sum.maxTimestamp, batch.MaxTimestamp())
	}
	return sum
}

func isAbortMarker(b recordbatch.Batch) bool {
	if !b.IsControl() {
		return false
	}
	marker, _ := b.TxnMarker() // an unreadable marker counts as an abort
	return !marker.Commit
}

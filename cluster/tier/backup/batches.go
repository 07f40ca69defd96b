package backup

import (
	"bufio"
	"fmt"
	"io"
	"iter"
	"slices"

	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// readBytes is how much of a log is read at a time.
const readBytes = 64 << 10

// readBatches iterates over the verified batches in the next size bytes of from. Each is valid until the next. An error ends it.
func readBatches(from io.Reader, size int64) iter.Seq2[recordbatch.Batch, error] {
	return func(yield func(recordbatch.Batch, error) bool) {
		r := bufio.NewReaderSize(from, int(min(size, readBytes)))
		var b recordbatch.Batch
		var err error
		for left := size; left > 0 && err == nil; left -= int64(len(b)) {
			if b, err = readBatch(r, b, left); !yield(b, err) {
				return
			}
		}
	}
}

// readBatch reads a batch of at most left bytes, and may reuse buf for it.
func readBatch(r *bufio.Reader, buf []byte, left int64) (recordbatch.Batch, error) {
	header, err := r.Peek(recordbatch.LengthOverhead)
	if err != nil {
		return nil, err
	}
	size, err := recordbatch.PeekSize(header)
	if err != nil || int64(size) > left {
		return nil, fmt.Errorf("%w: no complete batch", engine.ErrCorrupt)
	}
	buf = slices.Grow(buf[:0], size)[:size]
	if _, err := io.ReadFull(r, buf); err != nil {
		return nil, err
	}
	b, _, err := recordbatch.Next(buf)
	if err == nil {
		err = b.CheckCRC()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", engine.ErrCorrupt, err)
	}
	return b, nil
}

package partlog

import (
	"errors"
	"io"

	"kserver/engine/internal/ondisk"
	"kserver/protocol/recordbatch"
)

// Batches calls f with the header of each whole batch of the range, in order, until f returns false. No record is read. A
// header is valid during the call only. It may wait for the disk.
//
// Errors: ErrCorrupt, and those of the file system.
func (r *Range) Batches(f func(header recordbatch.Batch, bytes int) (more bool)) error {
	return r.BatchesFrom(r.offset, f)
}

// BatchesFrom is Batches from the batch at a position in the file on.
func (r *Range) BatchesFrom(pos int64, f func(header recordbatch.Batch, bytes int) (more bool)) error {
	var w ondisk.HeaderWalk
	r.openWalk(&w)
	defer w.Close()
	for end := r.offset + int64(r.size); pos < end; {
		b, header, err := w.At(pos)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if b.End() > end || !f(header, int(b.Size)) {
			return nil
		}
		pos = b.End()
	}
	return nil
}

// Cut narrows the range to the n bytes after the first skip bytes.
func (r *Range) Cut(skip, n int) { r.offset, r.size = r.offset+int64(skip), n }

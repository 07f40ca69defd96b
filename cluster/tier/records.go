package tier

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"sync"

	"kserver/cluster/tier/manifest"
	"kserver/protocol/recordbatch"
)

// damageError means that the local batch at an offset is damaged.
type damageError struct {
	offset int64
	cause  error
}

func (e *damageError) Error() string {
	return fmt.Sprintf("the local records at offset %d are damaged, and are not uploaded: %v", e.offset, e.cause)
}

// records is the body of an upload. The store reads the file a second time, so ReadAt compares each chunk
// with the checksum from the first time.
type records struct {
	file   *io.SectionReader
	chunks []manifest.Chunk
	end    int64 // the offset after the last batch

	mu     sync.Mutex
	buf    []byte
	loaded *manifest.Chunk // the verified chunk in buf, or nil
}

// verifyRecords checks the batches in file, which hold the offsets from base up to end, and divides them
// into chunks.
func verifyRecords(ctx context.Context, file *io.SectionReader, base, end int64) (*records, error) {
	r := &records{file: file}
	for position := int64(0); position < file.Size(); {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		c := manifest.Chunk{Base: base, Position: position, MaxTimestamp: -1}
		if err := r.readBatches(position); err != nil {
			return nil, err
		}
		for rest := r.buf; len(rest) > 0; {
			batch, after, err := recordbatch.Next(rest)
			if errors.Is(err, recordbatch.ErrTruncated) && c.Size > 0 {
				break // the batch begins the next chunk
			}
			if err == nil {
				err = checkBatch(batch, base, end, position+int64(c.Size) == 0)
			}
			if err != nil {
				return nil, &damageError{base, err}
			}
			c.Size, c.MaxTimestamp = c.Size+int32(len(batch)), max(c.MaxTimestamp, batch.MaxTimestamp())
			base, rest = batch.NextOffset(), after
		}
		c.CRC = manifest.UpdateCRC(0, r.buf[:c.Size])
		r.chunks = append(r.chunks, c)
		position += int64(c.Size)
	}
	if len(r.chunks) == 0 {
		return nil, fmt.Errorf("the segment has no records from offset %d on", base)
	}
	r.end = base
	return r, nil
}

// checkBatch checks the CRC of a batch, and its offsets, which the CRC does not cover. Only the first batch
// may begin before next, because the log start can lie inside it.
func checkBatch(b recordbatch.Batch, next, end int64, first bool) error {
	if b.BaseOffset() < next && !first || b.NextOffset() <= next || b.NextOffset() > end {
		return fmt.Errorf("a batch has the offsets %d to %d", b.BaseOffset(), b.LastOffset())
	}
	return b.CheckCRC()
}

// readBatches fills buf with a chunk's worth of bytes, or with one batch if that is larger.
func (r *records) readBatches(position int64) error {
	left := r.file.Size() - position
	if err := r.read(position, int(min(left, manifest.ChunkBytes))); err != nil {
		return err
	}
	if size, err := recordbatch.PeekSize(r.buf); err == nil && size > len(r.buf) && int64(size) <= left {
		return r.read(position, size)
	}
	return nil
}

func (r *records) read(position int64, size int) error {
	r.buf = slices.Grow(r.buf[:0], size)[:size]
	if n, err := r.file.ReadAt(r.buf, position); n < size {
		return fmt.Errorf("reading the local segment: %w", err)
	}
	return nil
}

// ReadAt implements io.ReaderAt.
func (r *records) ReadAt(p []byte, position int64) (n int, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for n < len(p) {
		at := position + int64(n)
		if at < 0 || at >= r.file.Size() {
			return n, io.EOF
		}
		c := &r.chunks[sort.Search(len(r.chunks), func(i int) bool { return r.chunks[i].Position > at })-1]
		if r.loaded != c {
			r.loaded = nil
			if err := r.read(c.Position, int(c.Size)); err != nil {
				return n, err
			}
			if err := c.Verify(r.buf); err != nil {
				return n, &damageError{c.Base, err}
			}
			r.loaded = c
		}
		n += copy(p[n:], r.buf[at-c.Position:])
	}
	return n, nil
}

// batchesBelow returns the size of the first batches, which end at or before an offset, and the leader epoch of the last of them.
func batchesBelow(batches []byte, offset int64) (size int, lastEpoch int32) {
	for b, rest, err := recordbatch.Next(batches); err == nil && b.NextOffset() <= offset; b, rest, err = recordbatch.Next(rest) {
		size, lastEpoch = size+len(b), b.PartitionLeaderEpoch()
	}
	return size, lastEpoch
}

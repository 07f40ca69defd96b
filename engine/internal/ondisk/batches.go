package ondisk

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"

	"kserver/engine/internal/place"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// EachHeader calls visit for every batch between two positions.
func EachHeader(f vfs.File, pos, end int64, visit func(b BatchInfo)) error {
	var w HeaderWalk
	w.Open(f, end, place.OnWorker)
	defer w.Close()
	for {
		b, _, err := w.At(pos)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		visit(b)
		pos = b.End()
	}
}

// trustedLengthBytes is the largest batch for which memory is allocated on the word of its length field.
const trustedLengthBytes = 4 << 20

// CheckLength must precede an allocation for the size bytes at position, which begin with a batch. No checksum
// covers a batch's length, so one flipped bit could ask for a gigabyte. If the first batch is large,
// CheckLength therefore verifies its checksum in pieces.
//
// Errors: ErrCorrupt, or those of the read.
func CheckLength(f io.ReaderAt, position, size int64) error {
	if size <= trustedLengthBytes {
		return nil
	}
	head := make(recordbatch.Batch, recordbatch.HeaderSize)
	if _, err := f.ReadAt(head, position); err != nil {
		return err
	}
	length, err := recordbatch.PeekSize(head)
	if err != nil || length <= trustedLengthBytes { // the caller finds the error
		return nil
	}
	const covered = MagicOffset + 1 + 4 // the checksum follows the magic byte, and covers the rest
	crc := crc32.New(Castagnoli)
	if _, err := io.Copy(crc, io.NewSectionReader(f, position+covered, int64(length)-covered)); err != nil {
		return err
	}
	if crc.Sum32() != head.CRC() {
		return fmt.Errorf("%w: batch of %d bytes at position %d: %w", ErrCorrupt, length, position, recordbatch.ErrCRC)
	}
	return nil
}

// ReadBatch reads a whole batch and checks its checksum.
func ReadBatch(f vfs.File, at BatchInfo) (recordbatch.Batch, error) {
	if err := CheckLength(f, at.Position, at.Size); err != nil {
		return nil, err
	}
	b := make(recordbatch.Batch, at.Size)
	if err := ReadFull(f, b, at.Position, place.OnWorker); err != nil {
		return nil, err
	}
	if err := b.CheckCRC(); err != nil {
		return nil, fmt.Errorf("%w: batch at offset %d, position %d: %w", ErrCorrupt, at.BaseOffset, at.Position, err)
	}
	return b, nil
}

// BatchInfo describes a batch and its position in a segment.
type BatchInfo struct {
	Position   int64
	Size       int64
	BaseOffset int64 // first offset
	LastOffset int64 // last offset
	// MaxTimestamp is the largest timestamp of its records, in ms.
	MaxTimestamp int64
	// Empty is set if the batch has no records for consumers; see WithoutRecords.
	Empty bool
}

// BatchInfoOf builds a BatchInfo from a batch's header, position and size in bytes.
func BatchInfoOf(h recordbatch.Batch, position, size int64) BatchInfo {
	return BatchInfo{
		Position: position, Size: size, BaseOffset: h.BaseOffset(), LastOffset: h.LastOffset(),
		MaxTimestamp: recordTimestamp(h), Empty: WithoutRecords(h),
	}
}

// WithoutRecords reports whether a batch has no records for consumers: compaction left only its
// header, or it is a control batch.
func WithoutRecords(h recordbatch.Batch) bool { return h.Count() == 0 || h.IsControl() }

// End returns the position after the batch.
func (b BatchInfo) End() int64 { return b.Position + b.Size }

// recordTimestamp is the largest timestamp of a batch's records, -1 if compaction has left none of them.
func recordTimestamp(h recordbatch.Batch) int64 {
	if h.Count() == 0 {
		return -1
	}
	return h.MaxTimestamp()
}

// MagicOffset is the position of the magic byte (the format version) in a batch.
const MagicOffset = 16

// headerChunk is how much is read at a time while walking batch headers.
const headerChunk = 4096

var headerBuffers = sync.Pool{New: func() any { b := make([]byte, headerChunk); return &b }}

// HeaderWalk steps through the batch headers of a file between two positions without reading their records.
type HeaderWalk struct {
	f       vfs.File
	end     int64 // exclusive
	here    place.Place
	buf     *[]byte
	chunkAt int64
	chunk   []byte
}

// Open starts a walk over the first end bytes of f. On a loop, At returns place.ErrWouldBlock instead of
// waiting for the disk.
func (w *HeaderWalk) Open(f vfs.File, end int64, here place.Place) {
	w.f, w.end, w.here = f, end, here
	w.buf = headerBuffers.Get().(*[]byte)
}

// Close releases the walk's buffer. It does not close the file.
func (w *HeaderWalk) Close() { headerBuffers.Put(w.buf) }

// Verify returns ErrCorrupt if the checksum of a batch is wrong. The zero BatchInfo passes.
func (w *HeaderWalk) Verify(b BatchInfo) error {
	var v recordbatch.Verifier
	var err error
	if b.Position >= w.chunkAt && b.End() <= w.chunkAt+int64(len(w.chunk)) {
		err = v.Write(w.chunk[b.Position-w.chunkAt:][:b.Size])
	} else {
		err = ReadPieces(w.f, b.Position, b.End(), w.here, v.Write)
	}
	if errors.Is(err, recordbatch.ErrCRC) {
		return fmt.Errorf("%w: position %d: %w", ErrCorrupt, b.Position, err)
	}
	return err
}

// pieces fit into a core's cache.
var pieces = sync.Pool{New: func() any { return new([128 << 10]byte) }}

// ReadPieces passes the bytes [from, to) of a file to use, in pieces that are valid during the call. It ends at the first error.
func ReadPieces(f vfs.File, from, to int64, here place.Place, use func([]byte) error) error {
	if from >= to {
		return nil
	}
	buf := pieces.Get().(*[128 << 10]byte)
	defer pieces.Put(buf)
	for ; from < to; from += int64(len(buf)) {
		p := buf[:min(to-from, int64(len(buf)))]
		if err := ReadFull(f, p, from, here); err != nil {
			return err
		}
		if err := use(p); err != nil {
			return err
		}
	}
	return nil
}

// At returns the batch at pos and its 61-byte header, valid until the next call.
// It returns io.EOF at the end, and ErrCorrupt if there is no complete, valid batch.
func (w *HeaderWalk) At(pos int64) (BatchInfo, recordbatch.Batch, error) {
	if pos == w.end {
		return BatchInfo{}, nil, io.EOF
	}
	if pos < 0 || pos+recordbatch.HeaderSize > w.end { // a damaged index can yield a negative position
		return BatchInfo{}, nil, fmt.Errorf("%w: %d bytes at position %d are too few for a batch", ErrCorrupt, w.end-pos, pos)
	}
	if pos < w.chunkAt || pos+recordbatch.HeaderSize > w.chunkAt+int64(len(w.chunk)) {
		w.chunk = (*w.buf)[:min(int64(headerChunk), w.end-pos)]
		w.chunkAt = pos
		if err := ReadFull(w.f, w.chunk, pos, w.here); err != nil {
			w.chunk = nil
			return BatchInfo{}, nil, err
		}
	}
	h := recordbatch.Batch(w.chunk[pos-w.chunkAt:][:recordbatch.HeaderSize])
	size, err := recordbatch.PeekSize(h)
	if err != nil {
		return BatchInfo{}, nil, fmt.Errorf("%w: position %d: %w", ErrCorrupt, pos, err)
	}
	if magic := h[MagicOffset]; magic != recordbatch.Magic {
		return BatchInfo{}, nil, fmt.Errorf("%w: position %d: batch has unsupported magic %d", ErrCorrupt, pos, magic)
	}
	b := BatchInfoOf(h, pos, int64(size))
	if b.End() > w.end || b.LastOffset < b.BaseOffset {
		return BatchInfo{}, nil, fmt.Errorf("%w: batch of %d bytes at position %d extends past the end of the segment",
			ErrCorrupt, size, pos)
	}
	return b, h, nil
}

package compact

import (
	"errors"
	"fmt"
	"io"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

// batchReader reads and validates the batches of sealed segments sequentially through one buffer. It
// evicts the pages that it brought into the page cache, so that compaction does not displace data that
// consumers read. It is not safe for concurrent use.
type batchReader struct {
	step  func(n int) error // called before n bytes are read
	bytes int               // buffer size; the buffer grows temporarily for a larger batch
	buf   []byte

	s         *segment.Segment
	f         vfs.File
	pos, size int64 // position of the next batch; size of the segment
	at        int64 // position of the batch read last
	expect    int64 // minimum base offset of the next batch
	chunkAt   int64
	chunk     []byte
	pages     pagecache.Scan

	coldBytes, allBytes int64 // since begin
}

func (r *batchReader) begin(bytes int, step func(int) error) {
	r.bytes, r.step = bytes, step
	r.coldBytes, r.allBytes = 0, 0
	if cap(r.buf) != bytes {
		r.buf = make([]byte, bytes)
	}
}

// open starts reading at position pos of a pinned segment whose log file is f.
func (r *batchReader) open(s *segment.Segment, f vfs.File, pos int64) {
	r.s, r.f, r.pos, r.size = s, f, pos, s.Size()
	r.expect = s.Base
	r.chunkAt, r.chunk = 0, nil
}

// rewind returns to the first batch of the segment.
func (r *batchReader) rewind() { r.pos, r.expect = 0, r.s.Base }

// close ends the use of the segment.
func (r *batchReader) close() {
	r.pages.Finish(r.f.Fd())
	r.s, r.f, r.chunk = nil, nil, nil
}

// next returns the next batch, valid until the next call. It returns io.EOF at the end of the segment
// and ondisk.ErrCorrupt for an invalid batch.
func (r *batchReader) next() (recordbatch.Batch, error) {
	left := r.size - r.pos
	if left == 0 {
		return nil, io.EOF
	}
	r.at = r.pos
	head, err := r.peek(min(left, recordbatch.HeaderSize))
	if err != nil {
		return nil, err
	}
	if left < recordbatch.HeaderSize {
		return nil, r.corrupt(fmt.Errorf("the remaining %d bytes are too few for a batch", left))
	}
	size, err := recordbatch.PeekSize(head)
	switch {
	case head[ondisk.MagicOffset] != recordbatch.Magic:
		return nil, r.corrupt(fmt.Errorf("batch has unsupported magic %d", head[ondisk.MagicOffset]))
	case err != nil:
		return nil, r.corrupt(err)
	case int64(size) > left:
		return nil, r.corrupt(fmt.Errorf("batch has %d bytes, but only %d remain in the segment", size, left))
	}
	if err := ondisk.CheckLength(r.f, r.pos, int64(size)); err != nil {
		return nil, fmt.Errorf("%s: %w", r.s.Path(), err)
	}
	whole, err := r.peek(int64(size))
	if err != nil {
		return nil, err
	}
	b := recordbatch.Batch(whole)
	switch err := b.CheckCRC(); {
	case err != nil:
		return nil, r.corrupt(err)
	case b.BaseOffset() < r.expect || b.LastOffsetDelta() < 0 || !ondisk.FitsSegment(r.s.Base, b.LastOffset()):
		return nil, r.corrupt(fmt.Errorf("invalid offsets %d to %d after offset %d", b.BaseOffset(), b.LastOffset(), r.expect-1))
	}
	r.expect = b.NextOffset()
	r.pos += int64(size)
	return b, nil
}

// corrupt wraps err as ondisk.ErrCorrupt with the position of the last batch read.
func (r *batchReader) corrupt(err error) error {
	return fmt.Errorf("%w: %s: position %d: %w", ondisk.ErrCorrupt, r.s.Path(), r.at, err)
}

// peek returns the n bytes at pos.
func (r *batchReader) peek(n int64) ([]byte, error) {
	if at := r.pos - r.chunkAt; at < 0 || at+n > int64(len(r.chunk)) {
		if err := r.fill(n); err != nil {
			return nil, err
		}
	}
	return r.chunk[r.pos-r.chunkAt:][:n:n], nil
}

// fill reads at least n bytes from pos on.
func (r *batchReader) fill(n int64) error {
	r.chunk = nil
	want := max(n, min(int64(r.bytes), r.size-r.pos))
	if want > int64(cap(r.buf)) || want <= int64(r.bytes) && cap(r.buf) > r.bytes {
		r.buf = make([]byte, max(want, int64(r.bytes)))
	}
	if err := r.step(int(want)); err != nil {
		return err
	}
	r.chunkAt, r.chunk = r.pos, r.buf[:want]
	r.pages.MoveTo(r.f.Fd(), r.pos, r.size)
	r.allBytes += want
	if r.pages.WasCold(r.pos) {
		r.coldBytes += want
	}
	err := ondisk.ReadFull(r.f, r.chunk, r.pos, place.OnWorker)
	if err != nil {
		r.chunk = nil
	}
	if err == io.ErrUnexpectedEOF {
		return r.corrupt(errors.New("the file ends before the end of its last batch"))
	}
	return err
}

// mostlyCold reports whether most bytes read since begin were not cached, which suggests that no
// consumer reads them.
func (r *batchReader) mostlyCold() bool { return r.coldBytes > r.allBytes/2 }

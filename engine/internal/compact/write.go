package compact

import (
	"fmt"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

// cleanedSegment is a segment that compaction is writing under temporary names. It is private to the
// cleaning until Owner.Swap.
type cleanedSegment struct {
	*segment.Segment
	g       *cleaning
	f       vfs.File
	pos     int64              // position of the next batch; earlier ones are in the file or in g.out
	aborted []index.AbortedTxn // entries of the transaction index
	// tail is the header of the last batch read, if that batch was dropped. It is written last as an
	// empty batch, so that the new segment ends at the same offset as the old ones.
	tail []byte
	// unchanged is true as long as the segment would be a copy of one old segment. Nothing has been
	// added to it then.
	unchanged bool
}

// newCleanedSegment makes the files of a compacted segment. It is pinned: its files stay open until it has its
// final names.
func (g *cleaning) newCleanedSegment(base int64) (*cleanedSegment, error) {
	s, err := g.Pool.CreateCleaned(g.Segments[0].Dir(), base)
	if err != nil {
		return nil, writeError(err)
	}
	g.out = g.out[:0]
	return &cleanedSegment{Segment: s, g: g, f: s.File()}, nil
}

// add appends a batch. The bytes are copied.
func (out *cleanedSegment) add(b recordbatch.Batch) error {
	if out.pos+int64(len(b)) > ondisk.MaxRelativeOffset {
		return fmt.Errorf("%w: %s: compacted batches do not fit in one segment", ondisk.ErrCorrupt, out.Path())
	}
	at := ondisk.BatchInfoOf(b, out.pos, int64(len(b)))
	if err := out.Index(at, out.g.IndexIntervalBytes); err != nil {
		return writeError(err)
	}
	out.pos = at.End()
	out.g.out = append(out.g.out, b...)
	if len(out.g.out) < out.g.BufferBytes {
		return nil
	}
	return out.flush()
}

// flush writes the batches that add has buffered.
func (out *cleanedSegment) flush() error {
	b := out.g.out
	if len(b) == 0 {
		return nil
	}
	if err := out.g.Owner.Step(len(b)); err != nil {
		return err
	}
	if err := out.g.Owner.CheckRoom(len(b)); err != nil {
		return err
	}
	if _, err := out.f.WriteAt(b, out.pos-int64(len(b))); err != nil {
		return writeError(err)
	}
	if fd := out.f.Fd(); fd >= 0 { // at this pace, and not all at once in the final sync, which also reports any error
		_ = pagecache.StartWriteback(fd, out.pos-int64(len(b)), int64(len(b)))
	}
	out.g.BytesWritten += uint64(len(b))
	out.g.out = b[:0]
	if cap(b) > 4*out.g.BufferBytes {
		out.g.out = nil
	}
	return nil
}

// finish completes the segment and makes it durable under its temporary names. last is the newest
// segment that it replaces; its modification time is preserved. With cold, the new segment is evicted
// from the page cache.
func (out *cleanedSegment) finish(last *segment.Segment, cold bool) error {
	if len(out.tail) > 0 {
		if err := out.add(recordbatch.Batch(out.tail).Empty()); err != nil {
			return err
		}
	}
	if err := out.flush(); err != nil {
		return err
	}
	written, err := last.LastWrite()
	if err != nil {
		return fmt.Errorf("%w: %w", ondisk.ErrStorage, err)
	}
	out.Publish(out.pos)
	if err := out.FinishCleaned(out.aborted, last.FirstWrite(), written); err != nil {
		return writeError(err)
	}
	if fd := out.f.Fd(); cold && fd >= 0 {
		_ = pagecache.Drop(fd, 0, out.pos) // a hint
	}
	return nil
}

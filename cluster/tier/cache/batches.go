package cache

import (
	"fmt"
	"sort"

	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// markBytes is the least distance between two marks of the same leader epoch.
const markBytes = 32 << 10

// mark is an entry of a chunk's sparse offset index: the start of a batch.
type mark struct {
	offset   int64
	position int
	epoch    int32
}

// newFile is a file that is being downloaded, as an engine.OutsideFile.
type newFile struct{ f vfs.File }

func (n newFile) File() vfs.File              { return n.f }
func (newFile) Ready(int64, int, func()) bool { return true }
func (newFile) Missed()                       {}
func (newFile) Unpin()                        {}

// mark indexes the batches in f, the chunk's new file.
func (k *Chunk) mark(f vfs.File) error {
	r := engine.NewRange(newFile{f}, int(k.Size))
	defer r.Release()
	k.marks = nil
	position, last := 0, mark{}
	return r.Batches(func(h recordbatch.Batch, bytes int) bool {
		m := mark{h.BaseOffset(), position, h.PartitionLeaderEpoch()}
		if position == 0 || position >= last.position+markBytes || m.epoch != last.epoch {
			k.marks, last = append(k.marks, m), m
		}
		position += bytes
		return true
	})
}

// EpochAt returns the leader epoch of the batch that holds an offset. It does not block.
func (k *Chunk) EpochAt(offset int64) int32 {
	return k.lastMark(func(m mark) bool { return m.offset <= offset }).epoch
}

// open returns the range of the whole chunk.
func (k *Chunk) open() (*engine.Range, error) {
	if _, err := (*openChunk)(k).Pin(); err != nil {
		return nil, err
	}
	return engine.NewRange((*openChunk)(k), int(k.Size)), nil
}

// Records is a range of whole batches in a chunk.
type Records struct {
	// Range is nil if there is nothing to read. The caller releases it.
	Range *engine.Range
	// Base and End (exclusive) are the offsets of the batches.
	Base, End int64
}

// Read is engine.Log.ReadRecords for the batches of the chunk. It blocks on the disk.
//
// Errors: ErrDisk.
func (k *Chunk) Read(offset int64, maxBytes int, upTo int64, minOneBatch bool) (Records, error) {
	r, err := k.open()
	if err != nil {
		return Records{}, k.drop(err)
	}
	found, start, end, err := k.locate(r, offset, maxBytes, upTo, minOneBatch)
	if err != nil || start == end {
		r.Release()
		if err != nil {
			return Records{}, k.drop(err)
		}
		return Records{}, nil
	}
	if end == int(k.Size) || found.End >= upTo {
		k.Finish()
	}
	k.c.Metrics.Hits.Add(1)
	r.Cut(start-int(r.Offset()), end-start)
	found.Range = r
	return found, nil
}

// locate returns the positions of the batches that Read returns. It reads the headers after two marks.
func (k *Chunk) locate(
	r *engine.Range, offset int64, maxBytes int, upTo int64, minOneBatch bool,
) (found Records, start, end int, err error) {
	err = k.walk(r, k.lastMark(func(m mark) bool { return m.offset <= offset }), func(h recordbatch.Batch, from, to int) bool {
		if h.LastOffset() < offset {
			return true
		}
		if h.LastOffset() >= upTo {
			return false
		}
		found, start, end = Records{Base: h.BaseOffset(), End: h.NextOffset()}, from, to
		return h.IsControl() || h.Count() == 0
	})
	if err != nil || start == end || end-start > maxBytes && !minOneBatch {
		return Records{}, 0, 0, err
	}
	if m := k.lastMark(func(m mark) bool { return m.offset <= upTo && m.position-start <= maxBytes }); m.position > end {
		found.End, end = m.offset, m.position
	}
	err = k.walk(r, mark{position: end}, func(h recordbatch.Batch, _, to int) bool {
		fits := h.LastOffset() < upTo && to-start <= maxBytes
		if fits {
			found.End, end = h.NextOffset(), to
		}
		return fits
	})
	return found, start, end, err
}

// lastMark returns the last mark for which below is true, or else the first mark.
func (k *Chunk) lastMark(below func(mark) bool) mark {
	return k.marks[max(0, sort.Search(len(k.marks), func(i int) bool { return !below(k.marks[i]) })-1)]
}

// walk calls f with the header and the positions of each batch from a mark on, until f returns false.
// It moves the start of r to the mark.
func (k *Chunk) walk(r *engine.Range, from mark, f func(h recordbatch.Batch, from, to int) (more bool)) error {
	position := from.position
	r.Cut(position-int(r.Offset()), int(k.Size)-position)
	return r.Batches(func(h recordbatch.Batch, bytes int) bool {
		position += bytes
		return f(h, position-bytes, position)
	})
}

// Found is a record that was found by its timestamp (ms).
type Found struct {
	Offset, Timestamp int64
	Epoch             int32
}

// OffsetForTimestamp finds the chunk's first record at or after the offset start whose timestamp is ts or
// later. It blocks on the disk.
//
// Errors: ErrDisk.
func (k *Chunk) OffsetForTimestamp(ts, start int64) (found Found, ok bool, err error) {
	err = k.search(func(r *engine.Range) (err error) {
		found.Offset, found.Timestamp, found.Epoch, ok, err = r.OffsetForTimestamp(ts, start)
		return err
	})
	return found, ok, err
}

// LargestTimestamp returns the largest timestamp of the chunk's batches that end after the offset start,
// or -1. It blocks on the disk.
//
// Errors: ErrDisk.
func (k *Chunk) LargestTimestamp(start int64) (largest int64, err error) {
	largest = -1
	err = k.search(func(r *engine.Range) error {
		return r.Batches(func(h recordbatch.Batch, _ int) bool {
			if h.LastOffset() >= start && h.Count() > 0 {
				largest = max(largest, h.MaxTimestamp())
			}
			return true
		})
	})
	return largest, err
}

// search calls f with the range of the whole chunk.
func (k *Chunk) search(f func(*engine.Range) error) error {
	r, err := k.open()
	if err == nil {
		err = f(r)
		r.Release()
	}
	if err != nil {
		return k.drop(fmt.Errorf("%s: %w", k.name, err))
	}
	k.c.Metrics.Hits.Add(1)
	k.Finish()
	return nil
}

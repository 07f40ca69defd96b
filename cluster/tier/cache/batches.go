package cache

import (
	"errors"
	"fmt"
	"sort"

	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

// markBytes is the least distance between two marks.
const markBytes = 32 << 10

// mark is an entry of a chunk's sparse offset index: the start of a batch, or the end of the chunk.
type mark struct {
	offset   int64
	position int
	empty    bool // the batch has no records for consumers
}

// run holds the offsets (end is exclusive) of a chunk's batches in one leader epoch.
type run struct {
	base, end int64
	epoch     int32
}

func withoutRecords(h recordbatch.Batch) bool { return h.IsControl() || h.Count() == 0 }

// newFile is a file that is being downloaded, as an engine.OutsideFile.
type newFile struct {
	f        vfs.File
	verified *pagecache.Marks
}

func (n newFile) File() vfs.File              { return n.f }
func (n newFile) Marks() *pagecache.Marks     { return n.verified }
func (newFile) Ready(int64, int, func()) bool { return true }
func (newFile) Damaged(error)                 {}
func (newFile) Unpin()                        {}

// mark indexes the batches in f, the chunk's new file.
func (k *Chunk) mark(f vfs.File) error {
	r := engine.NewRange(newFile{f, k.verified}, int(k.Size))
	defer r.Release()
	k.marks, k.runs = nil, nil
	var last, next mark
	err := r.Batches(func(h recordbatch.Batch, bytes int) bool {
		m := mark{h.BaseOffset(), next.position, withoutRecords(h)}
		if m.position == 0 || m.position >= last.position+markBytes {
			k.marks, last = append(k.marks, m), m
		}
		if m.position == 0 || h.PartitionLeaderEpoch() != k.runs[len(k.runs)-1].epoch {
			k.runs = append(k.runs, run{base: m.offset, epoch: h.PartitionLeaderEpoch()})
		}
		next = mark{h.NextOffset(), m.position + bytes, true}
		k.runs[len(k.runs)-1].end = next.offset
		return true
	})
	k.marks = append(k.marks, next)
	return err
}

// EpochFrom returns the first offset, from the given one on, whose leader epoch the batches show, and that
// epoch. ok is false if no batch holds or follows the offset. It does not block.
func (k *Chunk) EpochFrom(offset int64) (at int64, epoch int32, ok bool) {
	i := sort.Search(len(k.runs), func(i int) bool { return k.runs[i].end > offset })
	if i == len(k.runs) {
		return 0, -1, false
	}
	return max(offset, k.runs[i].base), k.runs[i].epoch, true
}

// open returns the range of the whole chunk.
func (k *Chunk) open(here engine.Place) (*engine.Range, error) {
	if _, err := k.pin(here); err != nil {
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

// ErrHole means that no batch holds an offset from Query.Offset up to Query.UpTo, as after compaction.
var ErrHole = errors.New("the offsets have no batches")

// Query has the arguments of engine.Log.ReadRecords.
type Query struct {
	Offset, UpTo int64
	MaxBytes     int
	AtLeastOne   bool
	Place        engine.Place
	// EveryBatch includes leading batches without records.
	EveryBatch bool
}

// Read is engine.Log.ReadRecords for the batches of the chunk. A large read ends at a mark, so a consumer's
// next read begins at one, and needs no batch headers. Opening the file and reading headers may block on the disk.
//
// Errors: engine.ErrWouldBlock, ErrHole, ErrDisk.
func (k *Chunk) Read(q Query) (Records, error) {
	r, err := k.open(q.Place)
	if errors.Is(err, engine.ErrWouldBlock) {
		return Records{}, err
	} else if err != nil {
		return Records{}, k.drop(err)
	}
	start, end, err := k.locate(r, q)
	if err != nil || start.position == end.position {
		r.Release()
		if err != nil && err != ErrHole && !errors.Is(err, engine.ErrWouldBlock) {
			err = k.drop(err)
		}
		return Records{}, err
	}
	if end.position == int(k.Size) || end.offset >= q.UpTo {
		k.finish()
	}
	k.c.Metrics.Hits.Add(1)
	r.Cut(start.position-int(r.Offset()), end.position-start.position)
	return Records{r, start.offset, end.offset}, nil
}

// locate returns where the batches of a read start and end.
func (k *Chunk) locate(r *engine.Range, q Query) (start, end mark, err error) {
	if start, err = k.locateStart(r, q); err != nil {
		return start, end, err
	}
	fits := func(m mark) bool { return m.offset <= q.UpTo && m.position-start.position <= q.MaxBytes }
	if end = k.lastMark(fits); end.position <= start.position {
		end = start
	} else if end.position == int(k.Size) || end.position-start.position >= max(q.MaxBytes/2, markBytes) {
		return start, end, nil
	}
	err = k.walk(r, end, q.Place, func(_ recordbatch.Batch, from, to mark) bool {
		more := fits(to) || q.AtLeastOne && from.position == start.position && to.offset <= q.UpTo
		if more {
			end = to
		}
		return more
	})
	return start, end, err
}

// locateStart finds the first batch with records for consumers from the offset on, or else the last batch
// that may be read.
func (k *Chunk) locateStart(r *engine.Range, q Query) (start mark, err error) {
	if start = k.lastMark(func(m mark) bool { return m.offset <= q.Offset }); start.offset == q.Offset && !start.empty {
		return start, nil
	}
	first := int64(-1) // the base offset of the first batch that holds or follows the offset
	err = k.walk(r, start, q.Place, func(h recordbatch.Batch, from, to mark) bool {
		if first < 0 && to.offset > q.Offset {
			first = from.offset
		}
		if from.offset <= q.Offset || to.offset <= q.UpTo {
			start = from
		}
		return to.offset <= q.Offset || to.offset <= q.UpTo && withoutRecords(h) && !q.EveryBatch
	})
	if err == nil && first >= q.UpTo {
		err = ErrHole
	}
	return start, err
}

// lastMark returns the last mark for which below is true, or else the first mark.
func (k *Chunk) lastMark(below func(mark) bool) mark {
	return k.marks[max(0, sort.Search(len(k.marks), func(i int) bool { return !below(k.marks[i]) })-1)]
}

// walk calls f with the header, the start and the end of each batch from a mark on, until f returns
// false. It moves the start of r to the mark.
func (k *Chunk) walk(r *engine.Range, at mark, here engine.Place, f func(h recordbatch.Batch, from, to mark) (more bool)) error {
	if !here.MayWait() {
		return engine.ErrWouldBlock
	}
	r.Cut(at.position-int(r.Offset()), int(k.Size)-at.position)
	return r.Batches(func(h recordbatch.Batch, bytes int) bool {
		from := mark{offset: h.BaseOffset(), position: at.position}
		at = mark{offset: h.NextOffset(), position: at.position + bytes}
		return f(h, from, at)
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
	if ok { // otherwise the search goes on, and is repeated from its start after each download
		k.finish()
	}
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
	r, err := k.open(engine.OnWorker)
	if err == nil {
		err = f(r)
		r.Release()
	}
	if err != nil {
		return k.drop(fmt.Errorf("%s: %w", k.name, err))
	}
	k.c.Metrics.Hits.Add(1)
	return nil
}

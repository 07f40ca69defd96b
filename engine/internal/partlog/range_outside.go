package partlog

import (
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/pagecache"
)

// OutsideFile is a pinned file of record batches that belongs to no log, such as a downloaded part of
// a remote segment. Ready is that of sendfile.Source.
type OutsideFile interface {
	File() vfs.File
	// Marks returns the file's marks, or nil. The note of a mark is the offset that follows it.
	Marks() *pagecache.Marks
	Ready(off int64, n int, wake func()) bool
	// Damaged reports that the file's bytes are not those that were written. It must not block.
	Damaged(error)
	Unpin()
}

// NewRange returns the range of the first size bytes of f. Its Release unpins f. The range has no log,
// and so does not support AbortedTxns.
func NewRange(f OutsideFile, size int) *Range {
	r := newRange(nil, nil, &ondisk.MarkedFile{File: f.File(), Marks: f.Marks()}, 0, size)
	r.outside = f
	return r
}

// openWalk starts a walk over the batch headers of the range's file. The caller closes it.
func (r *Range) openWalk(w *ondisk.HeaderWalk) {
	if r.outside != nil {
		w.Open(r.file, r.offset+int64(r.size), place.OnWorker)
	} else {
		w.Open(r.file, r.segment.Size(), place.OnWorker)
	}
}

// OffsetForTimestamp is Log.OffsetForTimestamp for the records of a range of whole batches, from the
// offset start on.
//
// Errors: ErrCorrupt, and those of the file system.
func (r *Range) OffsetForTimestamp(ts, start int64) (offset, timestamp int64, epoch int32, ok bool, err error) {
	found := segment.NotFound
	var w ondisk.HeaderWalk
	r.openWalk(&w)
	defer w.Close()
	var b ondisk.BatchInfo
	for pos := r.offset; pos < r.offset+int64(r.size) && err == nil && !found.OK; pos = b.End() {
		if b, _, err = w.At(pos); err == nil && b.LastOffset >= start && b.MaxTimestamp >= ts {
			found, err = segment.SearchBatch(r.file, b, ts, start)
		}
	}
	return found.Offset, found.Timestamp, found.Epoch, found.OK, err
}

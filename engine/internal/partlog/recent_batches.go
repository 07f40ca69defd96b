package partlog

import (
	"kserver/engine/internal/ondisk"
	"kserver/protocol/recordbatch"
)

// recentBatchCount is how many of the newest batches have their position cached, so that tail reads
// need no disk access to find them.
const recentBatchCount = 32

// recentBatch is where one of the newest batches begins.
type recentBatch struct {
	base     int64
	position int32 // byte position in the segment, as in an offset index
	delta    int32 // last offset minus base; bitwise complement if the batch is empty
}

func newRecentBatch(b recordbatch.Batch, position int64) recentBatch {
	r := recentBatch{b.BaseOffset(), int32(position), b.LastOffsetDelta()}
	if ondisk.WithoutRecords(b) {
		r.delta = ^r.delta
	}
	return r
}

// empty reports whether the batch has no records for consumers.
func (b recentBatch) empty() bool { return b.delta < 0 }

func (b recentBatch) last() int64 { return b.base + int64(max(b.delta, ^b.delta)) }

// recentBatches is a ring buffer of the newest batches, contiguous up to the log end. Each position
// refers to the segment that holds the batch's offsets; that segment has not been replaced.
type recentBatches struct {
	ring []recentBatch
	next int
}

func (r *recentBatches) add(b recentBatch) {
	if len(r.ring) < recentBatchCount {
		r.ring = append(r.ring, b)
		return
	}
	r.ring[r.next] = b
	r.next = (r.next + 1) % recentBatchCount
}

func (r *recentBatches) clear() { r.ring, r.next = r.ring[:0], 0 }

// at returns the i-th newest batch.
func (r *recentBatches) at(i int) recentBatch {
	return r.ring[(r.next+len(r.ring)-1-i)%len(r.ring)]
}

// containing returns the batch that contains offset and its index i, counted from the newest.
func (r *recentBatches) containing(offset int64) (b recentBatch, i int, ok bool) {
	for i = range r.ring {
		b = r.at(i)
		if b.base <= offset {
			return b, i, b.last() >= offset
		}
	}
	return b, i, false
}

package reader

import (
	"fmt"

	"kserver/cluster/replica"
	"kserver/cluster/tier/cache"
	"kserver/cluster/tier/manifest"
	"kserver/engine/index"
)

// Prepare implements replica.Remote.
func (r *Reader) Prepare(id replica.RemoteID, q *replica.RemoteRead, w replica.RemoteWaiter) error {
	l := r.begin(id, w)
	chunk, _, _, err := l.chunk(q)
	if err != nil {
		return l.failed(err)
	}
	if chunk != nil {
		chunk.Release()
	}
	return nil
}

// Read implements replica.Remote.
func (r *Reader) Read(id replica.RemoteID, q *replica.RemoteRead, w replica.RemoteWaiter) (replica.RemoteRecords, error) {
	l := r.begin(id, w)
	chunk, x, end, err := l.chunk(q)
	if err != nil {
		return replica.RemoteRecords{}, l.failed(err)
	}
	if chunk == nil {
		return replica.RemoteRecords{Hole: true}, nil
	}
	defer chunk.Release()
	found, err := chunk.Read(cache.Query{
		Offset: q.Offset, UpTo: q.UpTo, MaxBytes: q.MaxBytes, AtLeastOne: q.AtLeastOne, Place: q.Place, EveryBatch: q.EveryBatch,
	})
	if err == cache.ErrHole {
		return replica.RemoteRecords{Hole: true}, nil
	}
	if err != nil || found.Range == nil {
		return replica.RemoteRecords{}, err
	}
	if q.MaxBytes >= minReadAheadBytes {
		cost := int64(found.Range.Len())
		if found.End >= end {
			cost += chunkCost(int64(chunk.Size)) - int64(chunk.Size)
		}
		window := r.sequences.advance(l.p, q.Offset, found.End, cost)
		l.readAhead(end, q.UpTo, min(window, int64(r.Cache.Threads())*manifest.ChunkBytes))
	}
	records := replica.RemoteRecords{Range: found.Range}
	if q.Committed {
		from := max(found.Base, q.Offset)
		records.Aborted = append(overlapping(x.Aborted, from, found.End), overlapping(l.m.Aborted, from, found.End)...)
	}
	return records, nil
}

// chunk returns the pinned chunk at which a read starts, its segment's index, and the offset after it. It
// passes chunks whose last offsets have no batches, as after compaction, and returns nil if they reach q.UpTo.
func (l *lookup) chunk(q *replica.RemoteRead) (_ *cache.Chunk, _ *manifest.Index, end int64, _ error) {
	for offset := q.Offset; offset < q.UpTo; offset = end {
		s, err := l.segment(offset)
		if err != nil {
			return nil, nil, 0, err
		}
		x, err := l.index(s)
		if err != nil {
			return nil, nil, 0, err
		}
		i := x.FindChunk(offset)
		chunk, err := l.Cache.Chunk(source(l.p, s, x.Chunks[i]), l.w)
		if err != nil {
			return nil, nil, 0, err
		}
		end = chunkEnd(x, i)
		at, epoch, ok := chunk.EpochFrom(offset)
		if !ok {
			chunk.Release()
			continue
		}
		if err := checkEpoch(q.EpochAt, at, epoch); err != nil {
			chunk.Release()
			return nil, nil, 0, err
		}
		return chunk, x, end, nil
	}
	return nil, nil, 0, nil
}

// checkEpoch verifies that a remote batch belongs to this replica's history. After an unclean election,
// an old manifest can name other records for the same offsets.
func checkEpoch(epochAt func(offset int64) int32, offset int64, remote int32) error {
	if local := epochAt(offset); local >= 0 && remote >= 0 && local != remote {
		return staleError{fmt.Errorf("offset %d has leader epoch %d in the object store, and %d on this replica", offset, remote, local)}
	}
	return nil
}

// overlapping returns the transactions that overlap the offsets from up to end (exclusive).
func overlapping(txns []index.AbortedTxn, from, end int64) (found []index.AbortedTxn) {
	for _, t := range txns {
		if t.LastOffset >= from && t.FirstOffset < end {
			found = append(found, t)
		}
	}
	return found
}

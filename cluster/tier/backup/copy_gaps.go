package backup

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"

	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/engine/producer"
	"kserver/protocol/recordbatch"
)

// closeGap writes what a copy needs between two segments of its source that are not adjacent. The last of the results replaces next,
// and has the same records: it begins earlier, as a segment does whose first records are compacted.
func closeGap(ctx context.Context, store objstore.Store, from, to manifest.Partition, previous, next manifest.Segment) (
	segments []manifest.Segment, _ error,
) {
	x, err := manifest.LoadIndex(ctx, store, from, previous)
	if err != nil {
		return nil, err
	}
	markers, err := lostAborts(x, next.Base)
	if err != nil {
		return nil, err
	}
	if len(markers) > 0 {
		records := slices.Concat(markers...)
		chunk := manifest.Chunk{Base: x.End, Size: int32(len(records)), MaxTimestamp: markers[0].MaxTimestamp()}
		chunk.CRC = manifest.UpdateCRC(0, records)
		x.Chunks, x.End = []manifest.Chunk{chunk}, markers[len(markers)-1].NextOffset()
		s, index := x.Encode(manifest.Rebased(previous.Name, chunk.Base))
		if err := cmp.Or(putBytes(ctx, store, to.LogKey(s), records), putBytes(ctx, store, to.IndexKey(s), index)); err != nil {
			return nil, err
		}
		segments = append(segments, s)
	}
	base := x.End
	if x, err = manifest.LoadIndex(ctx, store, from, next); err != nil {
		return nil, err
	}
	x.Chunks[0].Base = base
	s, index := x.Encode(manifest.Rebased(next.Name, base))
	return append(segments, s), putBytes(ctx, store, to.IndexKey(s), index)
}

// lostAborts builds the abort markers again that lay between a segment and the offset end. Without one, a consumer that reads across the
// gap takes the producer's later records for aborted too.
func lostAborts(x *manifest.Index, end int64) (markers []recordbatch.Batch, _ error) {
	producers := producer.NewState(math.MaxInt32)
	if err := producers.Restore(x.Producers, x.End); err != nil {
		return nil, err
	}
	epochs, lastMs := map[int64]int16{}, x.Chunks[len(x.Chunks)-1].MaxTimestamp
	for _, open := range producers.OpenTxns() {
		epochs[open.ProducerID] = open.ProducerEpoch
	}
	for _, t := range x.Aborted { // in the order of their markers
		if t.LastOffset < x.End || t.LastOffset >= end {
			continue
		}
		marker, err := recordbatch.NewTxnMarker(lastMs, t.ProducerID, epochs[t.ProducerID], recordbatch.TxnMarker{})
		if err != nil {
			return nil, err
		}
		marker.SetBaseOffset(t.LastOffset)
		marker.SetPartitionLeaderEpoch(x.LastEpoch)
		markers = append(markers, marker)
	}
	return markers, nil
}

func putBytes(ctx context.Context, store objstore.Store, key string, b []byte) error {
	_, err := store.Put(ctx, key, bytes.NewReader(b), int64(len(b)), objstore.Condition{})
	return err
}

package compact

import (
	"math"

	"kserver/engine/index"
	"kserver/protocol/recordbatch"
)

// retain returns what remains of a batch after compaction, or nil. aborted is the transaction that a
// retained abort marker ends. It follows Kafka's LogCleanerFilter, and KIP-534 for tombstones and
// markers.
func (g *cleaning) retain(b recordbatch.Batch) (left recordbatch.Batch, aborted *index.AbortedTxn) {
	g.RecordsRead += uint64(b.Count())
	o := recordbatch.RetainOptions{DeleteHorizon: g.horizon()}
	var discard bool
	if b.IsControl() {
		aborted, o.Marker = g.txns.markerRead(b)
		discard = o.Marker && g.pastHorizon(b) && !g.isLast(b.LastOffset()) && (b.Count() == 0 || g.mayRemove())
	} else {
		discard = g.txns.batchRead(b)
	}
	kept := 0
	if !discard {
		left, kept = g.retainRecords(b, o)
	}
	g.RecordsKept += uint64(kept)
	// A batch keeps its horizon when its tombstones are gone.
	if kept > 0 && left.HasDeleteHorizon() && (!g.pastHorizon(b) || g.Held > 0) {
		g.NextExpiryMs = min(g.NextExpiryMs, left.BaseTimestamp())
	}
	if kept == 0 && (g.isLastOfProducer(b) || g.isLastOfEpoch(b) || b.IsProducerReset()) {
		if b.Count() == 0 {
			return b, aborted
		}
		return b.Empty(), aborted
	}
	return left, aborted
}

// isLastOfEpoch reports whether a later leader epoch starts right after b. A new replica finds that start from the header of b.
func (g *cleaning) isLastOfEpoch(b recordbatch.Batch) bool {
	return g.Owner.EpochForOffset(b.NextOffset()) > g.Owner.EpochForOffset(b.LastOffset())
}

// retainRecords returns the records of b that remain, or nil, and their number. It decodes b only if
// the marks do not decide. It returns a malformed batch as it is: dropping it could lose records that
// some consumer can read.
func (g *cleaning) retainRecords(b recordbatch.Batch, o recordbatch.RetainOptions) (left recordbatch.Batch, kept int) {
	m, first, last, count := &g.marks, b.BaseOffset(), b.LastOffset(), int(b.Count())
	if m.covers(first, last) && !b.IsControl() {
		switch superseded := m.count(m.superseded, first, last); {
		case superseded == count:
			return nil, 0
		case superseded == 0 && m.count(m.special, first, last) == 0:
			return b, count
		}
	}
	g.DecodedBatches++
	left, kept, err := g.retainer.Retain(b, o, func(r *recordbatch.Record) bool { return g.keep(b, r) })
	if err != nil {
		g.noteMalformed(b, err)
		return b, count
	}
	return left, kept
}

// horizon returns the delete horizon, in ms, for tombstones that this cleaning sees for the first
// time.
func (g *cleaning) horizon() int64 {
	if g.DeleteRetentionMs > math.MaxInt64-g.NowMs {
		return math.MaxInt64
	}
	return g.NowMs + g.DeleteRetentionMs
}

func (g *cleaning) isLastOfProducer(b recordbatch.Batch) bool {
	if !b.HasProducerID() {
		return false
	}
	last, ok := g.lastOf[b.ProducerID()]
	if last.Offset >= 0 {
		return ok && last.Offset == b.LastOffset()
	}
	return ok && b.IsControl() && last.Epoch == b.ProducerEpoch()
}

// keep reports whether compaction retains a record.
func (g *cleaning) keep(b recordbatch.Batch, r *recordbatch.Record) bool {
	offset := b.BaseOffset() + int64(r.OffsetDelta)
	switch {
	case b.IsControl(), offset >= g.End, g.isLast(offset):
		return true
	case r.Key == nil:
		g.RecordsWithoutKey++
		return false
	case g.superseded(b, r.Key, offset):
		return false
	case g.malformed && g.firstMalformed < b.BaseOffset():
		return true // a tombstone may delete a record that consumers can read in the malformed batch
	}
	return r.Value != nil || !g.pastHorizon(b) || !g.mayRemove()
}

// superseded reports whether the offset map has a newer record with the same key. The marks apply only
// if they cover all of b: a record of another batch may have a false offset that they do cover.
func (g *cleaning) superseded(b recordbatch.Batch, key []byte, offset int64) bool {
	if m := &g.marks; m.covers(b.BaseOffset(), b.LastOffset()) && m.covers(offset, offset) {
		return m.count(m.superseded, offset, offset) > 0
	}
	return offset < g.offsets.get(key)
}

// mayRemove reports whether an expired tombstone or marker may be removed. Once one is kept, all later
// ones are kept too.
func (g *cleaning) mayRemove() bool {
	if g.Held == 0 && g.Owner.FullyReplicated() {
		return true
	}
	g.Held++
	return false
}

func (j *Job) isLast(offset int64) bool { return j.EndsLog && offset == j.UpTo-1 }

// pastHorizon reports whether the tombstones or the marker of a batch have been kept for long enough.
func (j *Job) pastHorizon(b recordbatch.Batch) bool {
	return b.HasDeleteHorizon() && b.BaseTimestamp() <= j.NowMs-j.SkewMs
}

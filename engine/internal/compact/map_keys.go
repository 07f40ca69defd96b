package compact

import (
	"io"

	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
	"kserver/protocol/recordbatch"
)

// maxPendingKeys limits Compactor.pending, at 24 bytes each.
const maxPendingKeys = 1 << 14

// pendingKey is a record that is about to enter the offset map.
type pendingKey struct {
	hash   keyHash
	offset int64
}

// mapKeys fills the offset map and the marks, and sets End.
func (g *cleaning) mapKeys() error {
	memory := g.MapBytes
	memory -= g.marks.reset(g.FirstDirty, g.UpTo, memory/marksShare)
	g.offsets.reset(memory, g.LoadFactor)
	g.End = g.UpTo
	aborted, err := g.Owner.AbortedTxns(g.FirstDirty, g.UpTo)
	if err != nil {
		return err
	}
	g.txns.begin(aborted)
	for _, s := range g.Segments[segment.IndexOf(g.Segments, g.FirstDirty):] {
		full, err := g.mapSegment(s)
		if full || err != nil {
			return err
		}
	}
	return nil
}

// mapSegment adds the keys of one segment, until the map is full.
func (g *cleaning) mapSegment(s *segment.Segment) (full bool, err error) {
	f, err := s.Acquire()
	if err != nil {
		return false, err
	}
	defer s.Release()
	pos := int64(0)
	if s.Base < g.FirstDirty {
		b, found, err := s.Locate(f, g.FirstDirty, s.Size(), place.OnWorker)
		if err != nil || !found {
			return false, err
		}
		pos = b.Position
	}
	g.reader.open(s, f, pos)
	defer g.reader.close()
	for {
		b, err := g.reader.next()
		if err == io.EOF {
			return false, nil
		}
		if err == nil {
			err = g.Owner.Step(0)
		}
		switch {
		case err != nil:
			return false, err
		case b.IsControl():
			g.txns.markerRead(b)
		case g.txns.batchRead(b): // aborted records supersede nothing
		case !g.mapBatch(b):
			return true, nil
		}
	}
}

// mapBatch adds the keys of a batch, and returns false if the map is full.
//
// The records of a malformed batch must supersede nothing, because consumers may be unable to read
// them. So no key enters the map before the whole batch has been decoded.
func (g *cleaning) mapBatch(b recordbatch.Batch) bool {
	g.DecodedBatches++
	if b.Count() > maxPendingKeys { // too many to hold back: decode them twice
		for _, err := range b.StoredRecords(0) {
			if err != nil {
				g.noteMalformed(b, err)
				return true
			}
		}
	}
	g.pending = g.pending[:0]
	base, last := b.BaseOffset(), b.LastOffset()
	previous := base - 1
	for r, err := range b.StoredRecords(0) {
		if err != nil {
			g.noteMalformed(b, err)
			return true
		}
		offset := base + int64(r.OffsetDelta)
		if offset <= previous || offset > last {
			// Kafka accepts this in an uncompressed batch. An offset then no longer names one record.
			g.marks.endAt(g.FirstDirty)
		}
		previous = offset
		if r.Key == nil || r.Value == nil {
			g.marks.mark(g.marks.special, offset)
		}
		if r.Key == nil || offset < g.FirstDirty {
			continue
		}
		if len(g.pending) == maxPendingKeys && !g.putPending() {
			return false
		}
		g.pending = append(g.pending, pendingKey{g.offsets.hash(r.Key), offset})
	}
	return g.putPending()
}

// putPending moves the pending keys into the map. If the map is full, it returns false and sets End to
// the offset of the first record that did not fit. Nearly every put misses the CPU cache, and in a
// loop this short the misses overlap.
func (g *cleaning) putPending() bool {
	for i := range g.pending {
		k := &g.pending[i]
		older, ok := g.offsets.put(&k.hash, k.offset)
		if !ok {
			g.End = k.offset
			g.marks.endAt(g.End)
			return false
		}
		g.marks.mark(g.marks.superseded, older)
	}
	g.pending = g.pending[:0]
	return true
}

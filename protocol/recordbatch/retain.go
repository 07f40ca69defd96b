package recordbatch

import (
	"encoding/binary"
	"fmt"
	"math"
)

// NoDeleteHorizon tells Retain not to set a delete horizon.
const NoDeleteHorizon int64 = -1

// Retainer removes records from batches, for log compaction. The base offset, last offset, sequence
// numbers and producer fields are preserved, so the batch covers the same offsets with fewer
// records. The zero value is ready to use. A Retainer is not safe for concurrent use. It reuses its
// buffers, which grow to the largest decompressed batch it has seen.
type Retainer struct {
	records []byte // the kept records, uncompressed
	moved   []byte // the kept records, rebased on another base timestamp or offset
	out     []byte
	current Record // passed to keep; a local variable would be allocated for each record
}

// RetainOptions holds the options of Retain.
type RetainOptions struct {
	// Limit bounds the decompressed bytes; 0 means DefaultMaxDecompressed.
	Limit int64
	// DeleteHorizon, in ms since 1970, is set on a batch that has no horizon yet and keeps a
	// tombstone, which is a record with a null value (KIP-534). NoDeleteHorizon disables this.
	DeleteHorizon int64
	// Marker sets the horizon even if the batch has no tombstone. A transaction marker whose
	// records are gone is kept for as long as a tombstone.
	Marker bool
}

// Retain returns a batch with the records for which keep returns true, and their number. The batch
// is nil if no record is kept, and b itself if nothing changes. Otherwise it is in the Retainer's
// memory and valid until the next call. The records are compressed with b's codec at its default
// level, and the checksum is recomputed. The checksum of b is not verified.
//
// As in Kafka, the max timestamp is computed from the kept records, and a delete horizon is stored
// in place of the base timestamp. A max timestamp that is set never rises: it may be the only one that
// was validated, and retention depends on it.
//
// Errors: those of [Batch.StoredRecords], ErrBatchSize.
func (t *Retainer) Retain(b Batch, o RetainOptions, keep func(r *Record) bool) (Batch, int, error) {
	kept, tombstone, maxTs, err := t.collect(b, o.Limit, keep)
	if err != nil || kept == 0 {
		return nil, 0, err
	}
	horizon := o.DeleteHorizon >= 0 && !b.HasDeleteHorizon() && (tombstone || o.Marker)
	if kept == int(b.Count()) && !horizon {
		return b, kept, nil
	}
	records, baseTs, attrs := t.records, b.BaseTimestamp(), b.Attributes()
	if horizon {
		attrs |= attrDeleteHorizon
		records, baseTs = t.move(baseTs-o.DeleteHorizon, 0), o.DeleteHorizon
	}
	out, err := t.assemble(b, records, kept, maxTs)
	if err != nil {
		return nil, 0, err
	}
	binary.BigEndian.PutUint16(out[offAttributes:], uint16(attrs))
	binary.BigEndian.PutUint64(out[offBaseTimestamp:], uint64(baseTs))
	out.UpdateCRC()
	return out, kept, nil
}

// Tail returns a new batch that begins at an offset within b, and has b's records from there on. Its errors are those of
// [Retainer.Retain].
func (b Batch) Tail(offset int64) (Batch, error) {
	var t Retainer
	skipped := int32(offset - b.BaseOffset())
	kept, _, maxTs, err := t.collect(b, 0, func(r *Record) bool { return r.OffsetDelta >= skipped })
	var out Batch
	switch {
	case err != nil:
	case kept == 0:
		out = b.Empty()
	default:
		out, err = t.assemble(b, t.move(0, -skipped), kept, maxTs)
	}
	if err != nil {
		return nil, err
	}
	out.SetBaseOffset(offset)
	binary.BigEndian.PutUint32(out[offLastOffsetDelta:], uint32(b.LastOffsetDelta()-skipped))
	if b.BaseSequence() != NoSequence {
		binary.BigEndian.PutUint32(out[offBaseSequence:], uint32(AddSequence(b.BaseSequence(), skipped)))
	}
	out.UpdateCRC()
	return out, nil
}

// assemble returns a batch with the header of b and other records. The caller updates its checksum.
func (t *Retainer) assemble(b Batch, records []byte, count int, maxTs int64) (_ Batch, err error) {
	if claimed := b.MaxTimestamp(); b.TimestampType() == LogAppendTime || claimed > 0 && claimed < maxTs {
		maxTs = claimed
	}
	t.out = append(t.out[:0], b[:HeaderSize]...)
	t.out, err = appendCompressed(t.out, b.Codec(), DefaultLevel, records)
	if err != nil {
		return nil, err
	}
	if len(t.out) > math.MaxInt32 {
		return nil, fmt.Errorf("%w: %d bytes", ErrBatchSize, len(t.out))
	}
	out := Batch(t.out)
	binary.BigEndian.PutUint32(out[offLength:], uint32(len(out)-LengthOverhead))
	binary.BigEndian.PutUint64(out[offMaxTimestamp:], uint64(maxTs))
	binary.BigEndian.PutUint32(out[offCount:], uint32(count))
	return out, nil
}

// collect gathers the bytes of the records to keep.
func (t *Retainer) collect(b Batch, limit int64, keep func(*Record) bool) (kept int, tombstone bool, maxTs int64, err error) {
	t.records, maxTs = t.records[:0], NoTimestamp
	r := &t.current
	defer func() { *r = Record{} }() // it refers to the memory of the batch or its decoder
	for *r, err = range b.StoredRecords(limit) {
		if err != nil {
			return 0, false, NoTimestamp, err
		}
		if keep(r) {
			t.records = append(appendVarint(t.records, int64(len(r.body))), r.body...)
			kept++
			tombstone = tombstone || r.Value == nil
			maxTs = max(maxTs, b.BaseTimestamp()+r.TimestampDelta)
		}
	}
	return kept, tombstone, maxTs, nil
}

// move re-encodes the collected records for a new base timestamp or offset, by adding to their deltas.
func (t *Retainer) move(ms int64, offsets int32) []byte {
	t.moved = t.moved[:0]
	for rest := t.records; len(rest) > 0; {
		length, w := varint(rest)
		body := rest[w : w+int(length)]
		rest = rest[w+int(length):]
		timestamp, w := varlong(body[1:])
		offset, v := varint(body[1+w:])
		tail := body[1+w+v:]
		timestamp, offset = timestamp+ms, offset+offsets
		t.moved = appendVarint(t.moved, int64(1+varintSize(timestamp)+varintSize(int64(offset))+len(tail)))
		t.moved = append(t.moved, body[0])
		t.moved = append(appendVarint(appendVarint(t.moved, timestamp), int64(offset)), tail...)
	}
	return t.moved
}

// Shrink releases each buffer whose capacity exceeds n bytes.
func (t *Retainer) Shrink(n int) {
	for _, b := range []*[]byte{&t.records, &t.moved, &t.out} {
		if cap(*b) > n {
			*b = nil
		}
	}
}

// Empty returns a newly allocated batch with no records that covers the offsets of b. It keeps b's
// producer fields, leader epoch, max timestamp, timestamp type, and transactional and control
// flags. Compaction leaves such a batch in place of a producer's last batch.
func (b Batch) Empty() Batch {
	out := make(Batch, HeaderSize)
	copy(out, b[:HeaderSize])
	binary.BigEndian.PutUint32(out[offLength:], HeaderSize-LengthOverhead)
	binary.BigEndian.PutUint16(out[offAttributes:], uint16(b.Attributes()&(attrLogAppendTime|attrTransactional|attrControl)))
	noTimestamp := NoTimestamp
	binary.BigEndian.PutUint64(out[offBaseTimestamp:], uint64(noTimestamp))
	binary.BigEndian.PutUint32(out[offCount:], 0)
	out.UpdateCRC()
	return out
}

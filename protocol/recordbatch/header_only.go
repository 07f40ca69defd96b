package recordbatch

import (
	"fmt"
	"iter"
	"math"
)

// SkipsRecords reports whether ValidateProduce checks only the checksum and header of b. That needs
// HeaderOnly, a compressed batch, and a header that answers every question about the records. Every
// doubtful batch is validated in full, so HeaderOnly never rejects a batch or changes an error.
func (o *ValidateOptions) SkipsRecords(b Batch) bool {
	codec := b.Codec()
	switch {
	case !o.HeaderOnly, codec == CodecNone:
		return false
	case o.Compacted, o.MaxRecordBytes > 0, o.Compression.Target(codec) != codec:
		return false
	case b.TimestampType() == LogAppendTime, b.HasDeleteHorizon(): // only brokers set these
		return false
	case int(b.Count()) > len(b.Payload()):
		// Records rarely compress to less than a byte each. A false count would use up offsets, and
		// with them segments, at no cost to the producer.
		return false
	case o.LogAppendTime:
		return true
	}
	newest := b.MaxTimestamp()
	if newest <= 0 || newest < b.BaseTimestamp() { // some clients leave it for the broker to compute
		return false
	}
	// The header has the newest timestamp, but not the oldest.
	return !o.CheckTimestamps || o.BeforeMaxMs == math.MaxInt64 && !o.outOfBounds(newest)
}

var errRecordOffset = fmt.Errorf("%w: offset delta is out of order or beyond the batch", ErrRecord)

// StoredRecords is [Batch.Records] for a batch from a log, whose records may never have been
// validated. It also fails with ErrRecord if the offsets of compressed records do not rise within the
// range of the batch.
//
// If the checksum of the batch is right, an error means that the producer sent it that way. All
// replicas then have the same bytes, and there is nothing to repair.
func (b Batch) StoredRecords(limit int64) iter.Seq2[Record, error] {
	if b.Codec() == CodecNone {
		return b.plainRecords // Kafka stores these with any offset deltas, and its consumers read them
	}
	return func(yield func(Record, error) bool) {
		previous, last := int32(-1), b.LastOffsetDelta()
		for r, err := range b.Records(limit) {
			if err == nil && (r.OffsetDelta <= previous || r.OffsetDelta > last) {
				r, err = Record{}, errRecordOffset
			}
			if !yield(r, err) || err != nil {
				return
			}
			previous = r.OffsetDelta
		}
	}
}

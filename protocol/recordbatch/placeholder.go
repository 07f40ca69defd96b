package recordbatch

import "encoding/binary"

// NewPlaceholder returns a batch that takes one offset and has no record, like one that compaction has emptied. It has no
// timestamp, so retention and searches by time do not see it.
func NewPlaceholder(offset int64) Batch {
	b, header := NewBuilder(BuilderConfig{BaseOffset: offset}), make(Batch, HeaderSize)
	b.Append(NoTimestamp, nil, nil)
	b.putHeader(header)
	return header.Empty()
}

// resetTimestamp is the base timestamp of a producer reset. No producer can cause one: its batches have records, and
// Empty clears this field. A control batch would not do, because aiokafka fails on an empty one.
const resetTimestamp = -2

// NewProducerReset returns the placeholder at which a log forgets all producers, because a mirror has skipped
// records that may have ended their transactions.
func NewProducerReset(offset int64) Batch {
	b, timestamp := NewPlaceholder(offset), int64(resetTimestamp)
	binary.BigEndian.PutUint64(b[offBaseTimestamp:], uint64(timestamp))
	b.UpdateCRC()
	return b
}

// IsProducerReset reports whether b is from NewProducerReset. It needs only the header.
func (b Batch) IsProducerReset() bool { return b.Count() == 0 && b.BaseTimestamp() == resetTimestamp }

// Thinned reports whether compaction has removed records from b. A producer reset never had any. It needs only the header.
func (b Batch) Thinned() bool { return b.Count() <= b.LastOffsetDelta() && !b.IsProducerReset() }

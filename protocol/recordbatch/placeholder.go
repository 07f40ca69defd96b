package recordbatch

// NewPlaceholder returns a batch that takes one offset and has no record, like one that compaction has emptied.
func NewPlaceholder(offset int64) Batch { return withoutRecords(BuilderConfig{BaseOffset: offset}) }

// NewProducerReset returns the placeholder at which a log forgets all producers, because the earlier producer ids were
// assigned by another cluster. It is a control batch without a record, so no client can deliver it.
func NewProducerReset(offset int64) Batch {
	return withoutRecords(BuilderConfig{BaseOffset: offset, Control: true})
}

// IsProducerReset reports whether b is from NewProducerReset. It needs only the header.
func (b Batch) IsProducerReset() bool { return b.IsControl() && !b.HasProducerID() && b.Count() == 0 }

// withoutRecords has no timestamp, so that retention and searches by time do not see it.
func withoutRecords(cfg BuilderConfig) Batch {
	b, header := NewBuilder(cfg), make(Batch, HeaderSize)
	b.Append(NoTimestamp, nil, nil)
	b.putHeader(header)
	return header.Empty()
}

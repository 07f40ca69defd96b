package recordbatch

import (
	"bytes"
	"slices"
)

// SameRecord reports whether record a of batch x and record b of batch y are the same for consumers, apart from their offsets.
// A broker that builds its batches again may drop the producer, which only matters in a transaction.
func SameRecord(x Batch, a *Record, y Batch, b *Record) bool {
	sameHeader := func(a, b Header) bool { return a.Key == b.Key && sameBytes(a.Value, b.Value) }
	sameProducer := x.ProducerID() == y.ProducerID() && x.ProducerEpoch() == y.ProducerEpoch()
	sameTxn := x.IsTransactional() == y.IsTransactional() && x.IsControl() == y.IsControl() && (sameProducer || !x.IsTransactional())
	return sameTxn && x.Timestamp(a) == y.Timestamp(b) && x.TimestampType() == y.TimestampType() &&
		sameBytes(a.Key, b.Key) && sameBytes(a.Value, b.Value) &&
		slices.EqualFunc(slices.Collect(a.Headers()), slices.Collect(b.Headers()), sameHeader)
}

// sameBytes tells null from empty.
func sameBytes(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

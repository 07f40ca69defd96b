package index

import (
	"encoding/binary"
	"fmt"

	"kserver/protocol/recordbatch"
)

// Kafka's transaction index: 34 bytes for each aborted transaction whose marker is in the segment, in order of
// the markers: int16 version 0, int64 producer id, first offset, last offset, last stable offset.
const (
	TxnEntryBytes   = 2 + 4*8
	txnEntryVersion = 0
)

// MaxTxnFileBytes returns an upper bound for the transaction index of a segment of the given size.
// Each entry belongs to a marker, which is a batch.
func MaxTxnFileBytes(segmentBytes int64) int64 {
	return max(1<<20, segmentBytes/recordbatch.HeaderSize*TxnEntryBytes)
}

// AbortedTxn is an aborted transaction of a partition.
type AbortedTxn struct {
	ProducerID       int64
	FirstOffset      int64 // of its first record in the partition
	LastOffset       int64 // of its marker
	LastStableOffset int64 // when the marker was appended
}

// AppendTo appends the transaction's index entry to b.
func (t AbortedTxn) AppendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(b, txnEntryVersion)
	for _, v := range [4]int64{t.ProducerID, t.FirstOffset, t.LastOffset, t.LastStableOffset} {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	return b
}

// ParseTxns parses the transaction index of the segment with the given base offset. It returns
// ErrDamaged if the index is damaged.
func ParseTxns(b []byte, base int64) ([]AbortedTxn, error) {
	if len(b)%TxnEntryBytes != 0 {
		return nil, fmt.Errorf("%w: transaction index has the invalid size of %d bytes", ErrDamaged, len(b))
	}
	txns := make([]AbortedTxn, 0, len(b)/TxnEntryBytes)
	last := base - 1
	for ; len(b) > 0; b = b[TxnEntryBytes:] {
		at := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[2+8*i:])) }
		t := AbortedTxn{at(0), at(1), at(2), at(3)}
		if binary.BigEndian.Uint16(b) != txnEntryVersion || t.LastOffset <= last || t.FirstOffset > t.LastOffset ||
			t.FirstOffset < 0 || t.ProducerID < 0 || t.LastStableOffset < 0 || t.LastStableOffset > t.LastOffset+1 {
			return nil, fmt.Errorf("%w: entry %d of a transaction index is invalid", ErrDamaged, len(txns))
		}
		txns, last = append(txns, t), t.LastOffset
	}
	return txns, nil
}

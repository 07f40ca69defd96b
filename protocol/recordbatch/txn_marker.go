package recordbatch

import "encoding/binary"

// TxnMarker ends a producer's transaction on one partition (Kafka's EndTransactionMarker). It is
// the only record of a control batch, whose header identifies the producer.
type TxnMarker struct {
	Commit           bool // true to commit, false to abort
	CoordinatorEpoch int32
}

// Types of the control records that are transaction markers (Kafka's ControlRecordType).
const (
	controlAbort  = 0
	controlCommit = 1
)

// NewTxnMarker builds the control batch that ends a producer's transaction, with timestamp nowMs.
func NewTxnMarker(nowMs, producerID int64, producerEpoch int16, m TxnMarker) (Batch, error) {
	b := NewBuilder(BuilderConfig{
		Producer:      &Producer{ID: producerID, Epoch: producerEpoch, BaseSequence: NoSequence},
		Transactional: true,
		Control:       true,
	})
	key := []byte{0, 0, 0, controlAbort} // version, type
	if m.Commit {
		key[3] = controlCommit
	}
	b.Append(nowMs, key, binary.BigEndian.AppendUint32([]byte{0, 0}, uint32(m.CoordinatorEpoch)))
	return b.Build()
}

// TxnMarker returns the transaction marker in a control batch. ok is false for any other batch.
func (b Batch) TxnMarker() (m TxnMarker, ok bool) {
	if !b.IsControl() {
		return m, false
	}
	for r, err := range b.Records(0) {
		if err != nil || len(r.Key) < 4 || len(r.Value) < 6 {
			return m, false
		}
		kind := binary.BigEndian.Uint16(r.Key[2:])
		m = TxnMarker{Commit: kind == controlCommit, CoordinatorEpoch: int32(binary.BigEndian.Uint32(r.Value[2:]))}
		return m, kind <= controlCommit
	}
	return m, false
}

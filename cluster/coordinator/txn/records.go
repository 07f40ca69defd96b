package txn

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/engine"
	"kserver/protocol"
)

// noTime means that a timestamp is not set.
const noTime = -1

// Versions of the record value. The later version has tagged fields.
const (
	valueBasic  = 0
	valueTagged = 1
)

// kserver's own tagged fields. The numbers are far from Kafka's tags, and Kafka skips the fields.
const (
	lastEpochTag = 7000 // transaction.lastEpoch, an int16
	ownerTag     = 7001 // transaction.owner, a uint32
	foreignTag   = 7002 // transaction.foreign: the producer id, the epoch and a byte for mayBump
	promotionTag = 7003 // its promotion: the link's id and revision
)

// endingBytes is the maximum growth, in bytes, from a transaction's last Ongoing record to the record
// that ends it, which may have more tagged fields.
const endingBytes = 64

var valueSchema = protocol.NewRecordSchema("TransactionLogValue", valueTagged, valueTagged,
	`l h i b [{s [i]}] l l #0l@1+ #1l@1+ #2h@1+ #3h@1+`)

// tombstone returns the record that deletes a transactional id.
func tombstone(id string) coordinator.Record {
	if err := coordinator.CheckStrings(id); err != nil {
		return coordinator.Record{Err: err}
	}
	key := kmsg.TxnMetadataKey{TransactionalID: id}
	return coordinator.Record{Key: key.AppendTo(nil)}
}

// record encodes t in the format that the finalized transaction.version allows.
func record(id string, t *transaction, featureLevel int16) coordinator.Record {
	value := kmsg.NewTxnMetadataValue()
	value.ProducerID, value.ProducerEpoch, value.TimeoutMillis = t.producerID, t.epoch, t.timeoutMs
	value.State = kmsg.TransactionState(t.state)
	value.LastUpdateTimestamp, value.StartTimestamp = t.updateMs, t.startMs
	if t.state != Empty { // in any other state, Kafka fails on a null list and loads no later record
		value.Topics = []kmsg.TxnMetadataValueTopic{}
	}
	for _, tp := range t.partitions {
		if n := len(value.Topics); n == 0 || value.Topics[n-1].Topic != tp.Topic {
			if err := coordinator.CheckStrings(tp.Topic); err != nil {
				return coordinator.Record{Err: err}
			}
			value.Topics = append(value.Topics, kmsg.TxnMetadataValueTopic{Topic: tp.Topic})
		}
		last := &value.Topics[len(value.Topics)-1]
		last.Partitions = append(last.Partitions, tp.Partition)
	}
	if featureLevel >= versionRecords {
		value.Version = valueTagged
		value.PreviousProducerID, value.NextProducerID, value.ClientTransactionVersion = t.previousProducerID, t.nextProducerID, t.version
		if t.lastEpoch != noEpoch {
			value.UnknownTags.Set(lastEpochTag, binary.BigEndian.AppendUint16(nil, uint16(t.lastEpoch)))
		}
		if t.owner != 0 {
			value.UnknownTags.Set(ownerTag, binary.BigEndian.AppendUint32(nil, t.owner))
		}
		if t.foreign != nil {
			value.UnknownTags.Set(foreignTag, t.foreign.encode())
		}
		if t.foreign != nil && t.foreign.promotion != (Promotion{}) {
			value.UnknownTags.Set(promotionTag, t.foreign.promotion.encode())
		}
	}
	r := tombstone(id)
	r.Value = value.AppendTo(nil)
	return r
}

// readRecord decodes the record of a transactional id. t is nil when the record deletes it. ok is false for
// a type of record that is not known.
func readRecord(r coordinator.ReplayedRecord) (id string, t *transaction, ok bool, err error) {
	if len(r.Key) < 2 {
		return "", nil, false, fmt.Errorf("txn: record key is too short: %d bytes", len(r.Key))
	}
	if binary.BigEndian.Uint16(r.Key) != 0 {
		return "", nil, false, nil
	}
	var key kmsg.TxnMetadataKey
	if err := key.ReadFrom(r.Key); err != nil {
		return "", nil, false, fmt.Errorf("txn: record key: %w", err)
	}
	if r.Value == nil {
		return key.TransactionalID, nil, true, nil
	}
	t, err = readValue(r.Value)
	if err != nil {
		return "", nil, false, fmt.Errorf("txn: cannot decode the state of %q: %w", key.TransactionalID, err)
	}
	return key.TransactionalID, t, true, nil
}

func readValue(b []byte) (*transaction, error) {
	if err := valueSchema.Check(b); err != nil {
		return nil, err
	}
	value := kmsg.NewTxnMetadataValue()
	if err := value.ReadFrom(b); err != nil {
		return nil, err
	}
	t := &transaction{
		producerID: value.ProducerID, previousProducerID: value.PreviousProducerID, nextProducerID: value.NextProducerID,
		epoch: value.ProducerEpoch, lastEpoch: noEpoch, version: value.ClientTransactionVersion, state: State(value.State),
		timeoutMs: value.TimeoutMillis, startMs: value.StartTimestamp, updateMs: value.LastUpdateTimestamp,
	}
	if t.state < Empty || t.state > CompleteAbort {
		return nil, fmt.Errorf("%w: unknown transaction state %d", protocol.ErrMalformed, t.state)
	}
	if t.state.preparing() && t.epoch == math.MinInt16 { // an earlier kserver version bumped fencingEpoch, which overflowed
		t.epoch = fencingEpoch
		t.raiseEpoch()
	}
	var partitions []engine.TopicPartition
	for _, topic := range value.Topics {
		for _, p := range topic.Partitions {
			partitions = append(partitions, engine.TopicPartition{Topic: topic.Topic, Partition: p})
		}
	}
	t.partitions = with(nil, partitions)
	var promotion Promotion
	value.UnknownTags.Each(func(tag uint32, b []byte) {
		switch {
		case tag == lastEpochTag && len(b) == 2:
			t.lastEpoch = int16(binary.BigEndian.Uint16(b))
		case tag == ownerTag && len(b) == 4:
			t.owner = binary.BigEndian.Uint32(b)
		case tag == foreignTag && len(b) == foreignBytes:
			t.foreign = decodeForeign(b)
		case tag == promotionTag && len(b) == promotionBytes:
			promotion = decodePromotion(b)
		}
	})
	if t.foreign != nil {
		t.foreign.promotion = promotion
	}
	return t, nil
}

package metadata

import (
	"encoding/binary"
	"fmt"

	"kserver/protocol/recordbatch"
)

// MetadataTopicID is the id of __cluster_metadata in every cluster (Kafka's
// Uuid.METADATA_TOPIC_ID).
var MetadataTopicID = UUID{15: 1}

// QuorumEpoch is the leader epoch of the metadata log of a quorum of one, which never elects again.
const QuorumEpoch int32 = 1

const (
	// MaxBatchBytes bounds one batch of the metadata log (Kafka's
	// KafkaRaftClient.MAX_BATCH_SIZE_BYTES).
	MaxBatchBytes = 8 << 20
	// MaxRecordsPerBatch bounds the records one request may make (Kafka's
	// QuorumController.MAX_RECORDS_PER_USER_OP).
	MaxRecordsPerBatch = 10_000
)

// Committed is one batch of the metadata log.
type Committed struct {
	// BaseOffset is the offset of the first record.
	BaseOffset int64
	// LastOffset is the offset of the last record. A control batch has offsets
	// but no Records.
	LastOffset int64
	Records    []Record
	// Time is when the active controller made the batch, in ms by its clock; 0 if nobody knows.
	Time int64
}

// DecodeBatch reads the records of one batch of the metadata log.
func DecodeBatch(b recordbatch.Batch) (Committed, error) {
	c := Committed{BaseOffset: b.BaseOffset(), LastOffset: b.LastOffset(), Time: b.MaxTimestamp()}
	if b.IsControl() {
		return c, nil
	}
	c.Records = make([]Record, 0, max(0, min(int(b.Count()), MaxRecordsPerBatch))) // a count below 0 is refused below
	for r, err := range b.Records(MaxBatchBytes) {
		if err != nil {
			return c, fmt.Errorf("metadata batch at offset %d: %w", c.BaseOffset, err)
		}
		rec, err := decodeRecord(r.Value)
		if err != nil {
			return c, fmt.Errorf("metadata offset %d: %w", c.BaseOffset+int64(r.OffsetDelta), err)
		}
		c.Records = append(c.Records, rec)
	}
	if got, want := int64(len(c.Records)), c.LastOffset-c.BaseOffset+1; got != want {
		return c, fmt.Errorf("metadata batch at offset %d: %w: %d records for %d offsets", c.BaseOffset, ErrRecord, got, want)
	}
	return c, nil
}

// EncodeBatch makes a batch of the metadata log.
func EncodeBatch(records []Record, nowMs int64) (recordbatch.Batch, error) {
	if len(records) > MaxRecordsPerBatch {
		panic(fmt.Sprintf("metadata: batch of %d records", len(records)))
	}
	builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: QuorumEpoch})
	var value []byte
	for _, r := range records {
		value = appendRecord(value[:0], r)
		builder.Append(nowMs, nil, value)
	}
	b, err := builder.Build()
	if err == nil && len(b) > MaxBatchBytes {
		err = fmt.Errorf("batch of %d bytes, the most is %d", len(b), MaxBatchBytes)
	}
	return b, err
}

// EncodeBatches makes batches of records, as many as their bounds need, for a log
// that ends at offset base: the first record gets that offset. epoch is the leader
// epoch and nowMs the timestamp of all of them.
func EncodeBatches(records []Record, base int64, epoch int32, nowMs int64) ([]byte, error) {
	var out []byte
	for len(records) > 0 {
		n := max(1, fitting(records))
		b, err := EncodeBatch(records[:n], nowMs)
		if err != nil {
			return nil, err
		}
		b.SetBaseOffset(base)
		b.SetPartitionLeaderEpoch(epoch)
		out = append(out, b...)
		records, base = records[n:], base+int64(n)
	}
	return out, nil
}

// Fits reports whether the records fit into one batch. It encodes no more of them than a batch holds.
func Fits(records []Record) bool { return fitting(records) == len(records) }

// fitting is how many of the records go into one batch: 0 if the first is too large by itself.
func fitting(records []Record) int {
	size := recordbatch.HeaderSize
	var value []byte
	for n, r := range records {
		value = appendRecord(value[:0], r)
		// Attributes, timestamp delta, null key and header count take one byte each.
		body := 4 + varintBytes(n) + varintBytes(len(value)) + len(value)
		if size += varintBytes(body) + body; size > MaxBatchBytes || n == MaxRecordsPerBatch {
			return n
		}
	}
	return len(records)
}

func varintBytes(n int) int {
	var buf [binary.MaxVarintLen64]byte
	return binary.PutVarint(buf[:], int64(n))
}

// RecordBytes is the size of an encoded record.
func RecordBytes(r Record) int { return len(appendRecord(nil, r)) }

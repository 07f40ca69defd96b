package metadata

import (
	"encoding/binary"
	"fmt"

	"kserver/protocol/recordbatch"
)

// MetadataTopicID is the id of __cluster_metadata in every cluster (Kafka's
// Uuid.METADATA_TOPIC_ID).
var MetadataTopicID = UUID{15: 1}

// QuorumEpoch is the leader epoch of a metadata log that is written without a quorum, as package adopt
// does. EncodeBatch uses it as the default.
const QuorumEpoch int32 = 1

const (
	// MaxBatchBytes bounds one batch of the metadata log (Kafka's
	// KafkaRaftClient.MAX_BATCH_SIZE_BYTES).
	MaxBatchBytes = 8 << 20
	// MaxRecordsPerBatch limits the records that one request may generate (Kafka's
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
	// KafkaVoters is set by a control batch; see MetadataImage.KafkaVoters.
	KafkaVoters []byte
	// Time is when the active controller created the batch, in Unix milliseconds on its clock, or 0 if unknown.
	Time int64
}

// DecodeBatch reads the records of one batch of the metadata log.
func DecodeBatch(b recordbatch.Batch) (c Committed, err error) {
	c = Committed{BaseOffset: b.BaseOffset(), LastOffset: b.LastOffset(), Time: b.MaxTimestamp()}
	if b.IsControl() {
		c.KafkaVoters, err = lastVoterList(b)
		return c, err
	}
	c.Records = make([]Record, 0, max(0, min(int(b.Count()), MaxRecordsPerBatch))) // the loop rejects a negative count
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
		return c, fmt.Errorf("metadata batch at offset %d: %w: the batch has %d records but spans %d offsets",
			c.BaseOffset, ErrRecord, got, want)
	}
	return c, nil
}

// EncodeBatch encodes records as one batch of the metadata log.
func EncodeBatch(records []Record, nowMs int64) (recordbatch.Batch, error) {
	if len(records) > MaxRecordsPerBatch {
		panic(fmt.Sprintf("metadata: invalid number of records in a batch: %d", len(records)))
	}
	builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: QuorumEpoch})
	var value []byte
	for _, r := range records {
		value = appendRecord(value[:0], r)
		builder.Append(nowMs, nil, value)
	}
	b, err := builder.Build()
	if err == nil && len(b) > MaxBatchBytes {
		err = fmt.Errorf("batch of %d bytes exceeds the limit of %d", len(b), MaxBatchBytes)
	}
	return b, err
}

// EncodeBatches encodes records as one or more batches, as the batch limits require. The first record
// gets offset base. All batches get the leader epoch epoch and the timestamp nowMs.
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

// Fits reports whether the records fit into one batch. It stops encoding when the batch is full.
func Fits(records []Record) bool { return fitting(records) == len(records) }

// fitting returns how many of the leading records fit in one batch, or 0 if the first alone is too large.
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

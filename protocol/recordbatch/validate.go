package recordbatch

import (
	"errors"
	"fmt"
	"strings"
)

// Kind classifies an InvalidError. Its values are Kafka error codes, so a caller can convert it directly.
type Kind int16

// The errors a batch can be rejected with.
const (
	KindCorruptMessage             Kind = 2  // CORRUPT_MESSAGE
	KindMessageTooLarge            Kind = 10 // MESSAGE_TOO_LARGE
	KindRecordListTooLarge         Kind = 18 // RECORD_LIST_TOO_LARGE
	KindInvalidTimestamp           Kind = 32 // INVALID_TIMESTAMP
	KindUnsupportedCompressionType Kind = 76 // UNSUPPORTED_COMPRESSION_TYPE
	KindInvalidRecord              Kind = 87 // INVALID_RECORD
)

// RecordError is one bad record of a rejected batch, as the Produce response
// shows it from version 8 on (KIP-467).
type RecordError struct {
	// Index of the record in its batch, from 0.
	Index   int
	Message string
}

// String returns the form in which Kafka lists a bad record in error messages.
func (e RecordError) String() string {
	return fmt.Sprintf("RecordError(batchIndex=%d, message='%s')", e.Index, e.Message)
}

// InvalidError is the reason a batch was rejected. Message is the text sent to the client.
type InvalidError struct {
	Kind    Kind
	Message string
	// Records lists up to MaxRecordErrors invalid records. It is empty if the error applies to the
	// whole batch.
	Records []RecordError
	// Cause is the underlying error from this package, or nil.
	Cause error
}

// Error implements error.
func (e *InvalidError) Error() string { return e.Message }

// Unwrap returns Cause.
func (e *InvalidError) Unwrap() error { return e.Cause }

func invalid(kind Kind, format string, args ...any) *InvalidError {
	return &InvalidError{Kind: kind, Message: fmt.Sprintf(format, args...)}
}

// MaxRecordErrors limits the records that an InvalidError lists. A batch may hold a hundred
// thousand records with bad timestamps, and the full list would be larger than the batch.
const MaxRecordErrors = 1000

// recordErrorsShown is how many bad records the error message names.
const recordErrorsShown = 3

// ValidateOptions holds the limits and settings against which a batch is validated.
type ValidateOptions struct {
	// Topic and Partition appear in error messages only.
	Topic     string
	Partition int32
	// MaxBatchBytes is the topic's max.message.bytes, the size limit of the whole batch as stored.
	// 0 rejects every batch.
	MaxBatchBytes int
	// MaxRecordBytes is max.decompressed.message.bytes, the size limit of one record of a compressed
	// batch, without its length field. 0 means no limit.
	MaxRecordBytes int
	// MaxSegmentBytes is segment.bytes of the topic, or 0 for no limit.
	MaxSegmentBytes int
	// NowMs is the time of the append in ms since 1970.
	NowMs int64
	// CheckTimestamps enables the two bounds below. They do not apply to LogAppendTime topics or to
	// records without a timestamp.
	CheckTimestamps bool
	// BeforeMaxMs and AfterMaxMs are message.timestamp.before.max.ms and
	// message.timestamp.after.max.ms: how far, inclusive, a record's timestamp may be before or
	// after NowMs.
	BeforeMaxMs, AfterMaxMs int64
	// LogAppendTime says that the topic's message.timestamp.type is
	// LogAppendTime: the batch is stamped with NowMs.
	LogAppendTime bool
	// Compacted says that cleanup.policy includes compact: keys must not be null.
	Compacted bool
	// HeaderOnly says that compressed.batch.validation is header; see SkipsRecords.
	HeaderOnly bool
	// FromBroker says that the batch comes from a coordinator or the controller
	// of this server, not from a client: control batches and any base offset are
	// allowed, and the offset range is not compared with the count.
	FromBroker bool
	// ProduceVersion is the version of the Produce request, 0 if there was none.
	ProduceVersion int16
	// Compression is compression.type of the topic, Level the configured level of
	// its codec (0: the codec's default).
	Compression CompressionType
	Level       int
	// MaxDecompressed limits the bytes the records may decompress to;
	// DefaultMaxDecompressed if 0.
	MaxDecompressed int64
}

// Validated is a batch that may be appended once offsets and leader epoch are
// assigned.
type Validated struct {
	// Batch aliases the bytes that were validated, unless Rebuilt.
	Batch Batch
	// MaxTimestamp is the largest record time in ms, the append time for
	// LogAppendTime, or NoTimestamp.
	MaxTimestamp int64
	// OffsetDeltaOfMaxTimestamp is the offset delta of the first record that has MaxTimestamp, or
	// of the last record for LogAppendTime or if the records were not read.
	OffsetDeltaOfMaxTimestamp int32
	// Rebuilt is true if the batch was re-encoded into newly allocated memory.
	Rebuilt bool
	// Decompressed is the size in bytes of the records that were decompressed to validate them.
	Decompressed int64
}

// zstdProduceVersion is the first Produce version that may carry zstd (KIP-110).
const zstdProduceVersion = 7

// ValidateProduce checks that b is exactly one batch that a leader may append, and applies the
// topic's timestamp and compression settings to it. It combines Kafka's
// ProduceRequest.validateRecords, UnifiedLog.analyzeAndValidateRecords and LogValidator, with the
// same order of checks, errors and messages.
//
// It may modify b. For a LogAppendTime topic, or if the header's max timestamp does not match the
// records, it corrects the header in place and recomputes the CRC. The result aliases b unless the
// batch must be rebuilt, because the topic uses another codec or the offset deltas inside
// compressed data are wrong.
//
// An uncompressed batch that needs no change is read once for the checksum and once for the
// records, without allocation. A compressed batch is decompressed through a fixed buffer, which may
// be slow; use Batch.Codec to decide on which goroutine to run the call.
//
// The error is always an *InvalidError. Safe for concurrent use on different b.
func ValidateProduce(b []byte, o *ValidateOptions) (Validated, error) {
	batch, err := o.single(b)
	if err != nil {
		return Validated{}, err
	}
	if err := o.checkBatch(batch); err != nil {
		return Validated{}, err
	}
	v := validation{o: o, batch: batch, maxTs: NoTimestamp, appendTime: batch.TimestampType() == LogAppendTime}
	if o.SkipsRecords(batch) {
		v.maxTs, v.maxTsDelta = batch.MaxTimestamp(), batch.LastOffsetDelta()
	} else if err := v.records(); err != nil {
		return Validated{}, err
	}
	if err := v.recordErrors(); err != nil {
		return Validated{}, err
	}
	out := Validated{Batch: batch, MaxTimestamp: v.maxTs, OffsetDeltaOfMaxTimestamp: v.maxTsDelta, Decompressed: v.decompressed}
	if o.LogAppendTime {
		out.MaxTimestamp, out.OffsetDeltaOfMaxTimestamp = o.NowMs, batch.LastOffsetDelta()
	}
	if target := o.Compression.Target(batch.Codec()); target != batch.Codec() || v.wrongOffsets {
		if out.Batch, err = o.rebuild(batch, target); err != nil {
			return Validated{}, err
		}
		out.Rebuilt = true
		if err := o.checkRebuiltSize(out.Batch.Size()); err != nil {
			return Validated{}, err
		}
	} else {
		o.Stamp(batch, out.MaxTimestamp)
	}
	if o.MaxSegmentBytes > 0 && out.Batch.Size() > o.MaxSegmentBytes {
		return Validated{}, invalid(KindRecordListTooLarge,
			"Message batch size is %d bytes in append to partition %s, which exceeds the maximum configured segment size of %d.",
			out.Batch.Size(), o.partition(), o.MaxSegmentBytes)
	}
	return out, nil
}

// partition returns the name of the partition as Kafka writes it.
func (o *ValidateOptions) partition() string { return fmt.Sprintf("%s-%d", o.Topic, o.Partition) }

// single returns the batch in b, which must hold exactly one batch.
func (o *ValidateOptions) single(b []byte) (Batch, error) {
	batch, rest, err := Next(b)
	switch {
	case errors.Is(err, ErrTruncated):
		return nil, wrapInvalid(KindInvalidRecord, err,
			"Produce requests with version %d must have at least one record batch per partition", o.ProduceVersion)
	case errors.Is(err, ErrMagic) && b[offMagic] > 2: // not a magic value of any Kafka version
		return nil, wrapInvalid(KindCorruptMessage, err, "Invalid magic found in record: %d", int8(b[offMagic]))
	case errors.Is(err, ErrMagic):
		return nil, wrapInvalid(KindInvalidRecord, err,
			"Produce requests with version %d are only allowed to contain record batches with magic version 2", o.ProduceVersion)
	case err != nil:
		return nil, wrapInvalid(KindCorruptMessage, err,
			"Cannot append record batch with illegal length %d to log for %s. A possible cause is a corrupted produce request.",
			len(b), o.partition())
	}
	if batch.Codec() == CodecZstd && o.ProduceVersion > 0 && o.ProduceVersion < zstdProduceVersion {
		return nil, invalid(KindUnsupportedCompressionType,
			"Produce requests with version %d are not allowed to use ZStandard compression", o.ProduceVersion)
	}
	if len(rest) > 0 {
		return nil, invalid(KindInvalidRecord,
			"Produce requests with version %d are only allowed to contain exactly one record batch per partition", o.ProduceVersion)
	}
	return batch, nil
}

// checkBatch runs the checks that do not need to parse the records.
func (o *ValidateOptions) checkBatch(b Batch) error {
	if !o.FromBroker && b.BaseOffset() != 0 {
		return invalid(KindInvalidRecord, "The baseOffset of the record batch in the append to %s should be 0, but it is %d",
			o.partition(), b.BaseOffset())
	}
	if b.Size() > o.MaxBatchBytes {
		return invalid(KindMessageTooLarge,
			"The record batch size in the append to %s is %d bytes which exceeds the maximum configured value of %d).",
			o.partition(), b.Size(), o.MaxBatchBytes)
	}
	if stored := b.CRC(); stored != b.ComputeCRC() {
		return wrapInvalid(KindCorruptMessage, ErrCRC, "Record is corrupt (stored crc = %d) in topic partition %s.",
			stored, o.partition())
	}
	if !b.Codec().Valid() {
		return invalid(KindUnsupportedCompressionType, "Unknown compression type id: %d", int8(b.Codec()))
	}
	if o.FromBroker {
		return nil
	}
	count, span := int64(b.Count()), int64(b.LastOffsetDelta())+1
	switch {
	case span <= 0:
		return invalid(KindInvalidRecord, "Batch has an invalid offset range: [%d, %d] in topic partition %s",
			b.BaseOffset(), b.LastOffset(), o.partition())
	case count <= 0:
		return invalid(KindInvalidRecord, "Invalid reported count for record batch: %d in topic partition %s",
			count, o.partition())
	case count != span:
		return invalid(KindInvalidRecord,
			"Inconsistent batch offset range [%d, %d] and count of records %d in topic partition %s",
			b.BaseOffset(), b.LastOffset(), count, o.partition())
	case b.IsControl():
		return invalid(KindInvalidRecord, "Clients are not allowed to write control records in topic partition %s",
			o.partition())
	case b.HasProducerID() && b.BaseSequence() < 0:
		return invalid(KindInvalidRecord,
			"Invalid sequence number %d in record batch with producerId %d in topic partition %s",
			b.BaseSequence(), b.ProducerID(), o.partition())
	}
	return nil
}

// Stamp corrects the timestamp fields of a valid batch that is not rebuilt, as ValidateProduce does. maxTs is Validated.MaxTimestamp.
func (o *ValidateOptions) Stamp(b Batch, maxTs int64) {
	switch {
	case o.LogAppendTime:
		b.SetLogAppendTime(o.NowMs)
	case b.MaxTimestamp() != maxTs:
		b.SetMaxTimestamp(maxTs)
	}
}

// rebuild re-encodes the records of b with the target codec and offset deltas 0..n-1.
func (o *ValidateOptions) rebuild(b Batch, target Codec) (Batch, error) {
	cfg := BuilderConfig{
		Codec: target, Transactional: b.IsTransactional(), Control: b.IsControl(),
		BaseOffset: b.BaseOffset(), PartitionLeaderEpoch: b.PartitionLeaderEpoch(),
		Producer: &Producer{b.ProducerID(), b.ProducerEpoch(), b.BaseSequence()},
	}
	if target == Codec(o.Compression-CompressionUncompressed) {
		cfg.Level = o.Level
	}
	if o.LogAppendTime {
		cfg.LogAppendTime = &o.NowMs
	}
	w := NewBuilder(cfg)
	var headers []Header
	for r, err := range b.Records(o.MaxDecompressed) {
		if err != nil {
			return nil, o.parseError(err)
		}
		headers = headers[:0]
		for h := range r.Headers() {
			headers = append(headers, h)
		}
		w.Append(b.BaseTimestamp()+r.TimestampDelta, r.Key, r.Value, headers...)
		if w.Size() > maxRebuilt {
			return nil, o.parseError(ErrDecompressedSize)
		}
	}
	out, err := w.Build()
	if err != nil {
		return nil, wrapInvalid(KindInvalidRecord, err, "Cannot encode record batch for %s as %s: %v", o.partition(), target, err)
	}
	return out, nil
}

// maxRebuilt limits the uncompressed size of a rebuilt batch. Unlike validation, rebuilding needs
// memory for all records at once.
const maxRebuilt = 128 << 20

func (o *ValidateOptions) checkRebuiltSize(size int) error {
	if size > o.MaxBatchBytes {
		return invalid(KindMessageTooLarge,
			"Message batch size is %d bytes in append topartition %s which exceeds the maximum configured size of %d.",
			size, o.partition(), o.MaxBatchBytes)
	}
	return nil
}

// parseError converts an error from reading the records into an *InvalidError.
func (o *ValidateOptions) parseError(err error) error {
	if errors.Is(err, ErrDecompressedSize) {
		return wrapInvalid(KindMessageTooLarge, err,
			"The records in the append to %s decompress to more than the limit", o.partition())
	}
	return wrapInvalid(KindInvalidRecord, err, "Cannot read the records in the append to %s: %v", o.partition(), err)
}

func wrapInvalid(kind Kind, cause error, format string, args ...any) *InvalidError {
	e := invalid(kind, format, args...)
	e.Cause = cause
	return e
}

// recordErrors returns the *InvalidError for the invalid records found, or nil.
func (v *validation) recordErrors() error {
	if v.badCount == 0 {
		return nil
	}
	if v.badTimestamp {
		return &InvalidError{Kind: KindInvalidTimestamp, Records: v.bad,
			Message: "One or more records have been rejected due to invalid timestamp"}
	}
	var shown []string
	for _, e := range v.bad[:min(len(v.bad), recordErrorsShown)] {
		shown = append(shown, e.String())
	}
	return &InvalidError{Kind: KindInvalidRecord, Records: v.bad, Message: fmt.Sprintf(
		"One or more records have been rejected due to %d record errors in total, and only showing the first three errors at most: [%s]",
		v.badCount, strings.Join(shown, ", "))}
}

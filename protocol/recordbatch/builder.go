package recordbatch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

var (
	// ErrEmptyBatch says that Build was called without a record.
	ErrEmptyBatch = errors.New("recordbatch: batch without records")
	// ErrBatchSize says that a batch would not fit its int32 length field.
	ErrBatchSize = errors.New("recordbatch: batch too large")
)

// Producer holds the producer fields of a batch.
type Producer struct {
	ID    int64
	Epoch int16
	// BaseSequence is the sequence of the first record, NoSequence in a control
	// batch.
	BaseSequence int32
}

// BuilderConfig sets the header fields and compression of a Builder's batches. The zero value gives
// uncompressed batches with no producer ID, base offset 0 and leader epoch 0.
type BuilderConfig struct {
	Codec Codec
	// Level is the compression level; 0 is the codec's default. See Codec.CheckLevel.
	Level int
	// Producer is nil for a batch that is neither idempotent nor transactional.
	Producer      *Producer
	Transactional bool
	Control       bool
	BaseOffset    int64
	// PartitionLeaderEpoch is -1 in batches from clients; the leader overwrites it.
	PartitionLeaderEpoch int32
	// LogAppendTime, if not nil, is the time in ms the batch is stamped with.
	LogAppendTime *int64
}

// Builder collects records and encodes them as a batch. It is not safe for concurrent use. Reset
// prepares it for reuse and keeps its memory.
type Builder struct {
	cfg     BuilderConfig
	buf     []byte // header space, then uncompressed records
	count   int32
	baseTs  int64
	maxTs   int64
	tooMany bool
}

// NewBuilder returns an empty builder.
func NewBuilder(cfg BuilderConfig) *Builder {
	b := new(Builder)
	b.Reset(cfg)
	return b
}

// Reset empties the builder for a batch with the given configuration.
func (b *Builder) Reset(cfg BuilderConfig) {
	if cap(b.buf) < HeaderSize {
		b.buf = make([]byte, HeaderSize, 512)
	}
	*b = Builder{cfg: cfg, buf: b.buf[:HeaderSize], maxTs: NoTimestamp}
}

// Append adds a record with the next offset. ts is in ms since 1970, and a nil key or value is
// written as null. The arguments are copied.
func (b *Builder) Append(ts int64, key, value []byte, headers ...Header) {
	if b.count == math.MaxInt32 || len(b.buf) > math.MaxInt32 {
		b.tooMany = true
		return
	}
	if b.count == 0 {
		b.baseTs = ts
	}
	b.maxTs = max(b.maxTs, ts)
	tsDelta, offDelta := ts-b.baseTs, int64(b.count)
	p := appendVarint(b.buf, int64(bodySize(tsDelta, offDelta, key, value, headers)))
	p = append(p, 0) // attributes
	p = appendVarint(p, tsDelta)
	p = appendVarint(p, offDelta)
	p = appendBytes(p, key)
	p = appendBytes(p, value)
	p = appendVarint(p, int64(len(headers)))
	for i := range headers {
		p = appendVarint(p, int64(len(headers[i].Key)))
		p = append(p, headers[i].Key...)
		p = appendBytes(p, headers[i].Value)
	}
	b.buf = p
	b.count++
}

// RecordSize returns the bytes that a record takes in an uncompressed batch.
func RecordSize(timestampDelta int64, offsetDelta int32, key, value []byte, headers []Header) int {
	size := bodySize(timestampDelta, int64(offsetDelta), key, value, headers)
	return varintSize(int64(size)) + size
}

// bodySize returns the size of a record without its length field.
func bodySize(tsDelta, offDelta int64, key, value []byte, headers []Header) int {
	size := 1 + varintSize(tsDelta) + varintSize(offDelta) +
		bytesSize(key) + bytesSize(value) + varintSize(int64(len(headers)))
	for i := range headers {
		size += varintSize(int64(len(headers[i].Key))) + len(headers[i].Key) + bytesSize(headers[i].Value)
	}
	return size
}

func bytesSize(p []byte) int {
	if p == nil {
		return 1
	}
	return varintSize(int64(len(p))) + len(p)
}

func appendBytes(dst, p []byte) []byte {
	if p == nil {
		return appendVarint(dst, -1)
	}
	return append(appendVarint(dst, int64(len(p))), p...)
}

// Count returns the number of records appended.
func (b *Builder) Count() int { return int(b.count) }

// Size returns the uncompressed size of the batch in bytes.
func (b *Builder) Size() int { return len(b.buf) }

// Build returns the batch in newly allocated memory that the caller owns. The builder keeps its
// records until Reset. Errors: ErrEmptyBatch, ErrBatchSize, or an invalid compression level.
func (b *Builder) Build() (Batch, error) {
	if b.count == 0 {
		return nil, ErrEmptyBatch
	}
	if b.tooMany {
		return nil, ErrBatchSize
	}
	records := b.buf[HeaderSize:]
	out := make([]byte, HeaderSize, HeaderSize+b.sizeHint(len(records)))
	out, err := appendCompressed(out, b.cfg.Codec, b.cfg.Level, records)
	if err != nil {
		return nil, err
	}
	if len(out) > math.MaxInt32 {
		return nil, fmt.Errorf("%w: %d bytes", ErrBatchSize, len(out))
	}
	batch := Batch(out[:len(out):len(out)])
	b.putHeader(batch)
	batch.UpdateCRC()
	return batch, nil
}

// sizeHint guesses the size of the compressed records, to allocate once.
func (b *Builder) sizeHint(records int) int {
	if b.cfg.Codec == CodecNone {
		return records
	}
	return records/2 + 64
}

func (b *Builder) putHeader(p Batch) {
	attrs := int16(b.cfg.Codec)
	maxTs := b.maxTs
	if b.cfg.LogAppendTime != nil {
		attrs |= attrLogAppendTime
		maxTs = *b.cfg.LogAppendTime
	}
	if b.cfg.Transactional {
		attrs |= attrTransactional
	}
	if b.cfg.Control {
		attrs |= attrControl
	}
	producer := Producer{NoProducerID, NoProducerEpoch, NoSequence}
	if b.cfg.Producer != nil {
		producer = *b.cfg.Producer
	}
	p.SetBaseOffset(b.cfg.BaseOffset)
	binary.BigEndian.PutUint32(p[offLength:], uint32(len(p)-LengthOverhead))
	p.SetPartitionLeaderEpoch(b.cfg.PartitionLeaderEpoch)
	p[offMagic] = Magic
	binary.BigEndian.PutUint16(p[offAttributes:], uint16(attrs))
	binary.BigEndian.PutUint32(p[offLastOffsetDelta:], uint32(b.count-1))
	binary.BigEndian.PutUint64(p[offBaseTimestamp:], uint64(b.baseTs))
	binary.BigEndian.PutUint64(p[offMaxTimestamp:], uint64(maxTs))
	binary.BigEndian.PutUint64(p[offProducerID:], uint64(producer.ID))
	binary.BigEndian.PutUint16(p[offProducerEpoch:], uint16(producer.Epoch))
	binary.BigEndian.PutUint32(p[offBaseSequence:], uint32(producer.BaseSequence))
	binary.BigEndian.PutUint32(p[offCount:], uint32(b.count))
}

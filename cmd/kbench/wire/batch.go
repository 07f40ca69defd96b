package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Offsets inside a v2 record batch.
const (
	batchLengthOffset   = 8
	batchMagicOffset    = 16
	batchCRCOffset      = 17
	batchAttrOffset     = 21 // the CRC covers everything from here on
	batchLastDelta      = 23
	batchBaseTimeOffset = 27
	batchProducerOffset = 43 // producer id int64, producer epoch int16, base sequence int32
	batchCountOffset    = 57
	batchHeaderSize     = 61
	batchLengthPreamble = 12 // base offset and length, not counted by length
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Codec is a compression type as record batches number them.
type Codec int8

// The codecs of Kafka.
const (
	CodecNone Codec = iota
	CodecGzip
	CodecSnappy
	CodecLZ4
	CodecZstd
)

var codecNames = [...]string{"none", "gzip", "snappy", "lz4", "zstd"}

func (c Codec) String() string { return codecNames[c] }

// ParseCodec returns the codec that Kafka calls by this name.
func ParseCodec(name string) (Codec, error) {
	if i := slices.Index(codecNames[:], name); i >= 0 {
		return Codec(i), nil
	}
	return 0, fmt.Errorf("codec %q is not one of %q", name, codecNames)
}

// ErrCompressed is returned when individual records are requested from a compressed batch.
var ErrCompressed = errors.New("record batch is compressed")

// Batch is one encoded record batch (magic 2). With CodecNone its values can be changed in place; call Seal after.
type Batch struct {
	bytes  []byte
	values [][2]int // start and end of each value; nil when compressed
	count  int
}

// EncodeBatch encodes count records of size bytes each, without keys and headers, with all timestamps timestampMs
// and no producer id. fill writes the value of record i, which starts zeroed.
func EncodeBatch(count, size int, codec Codec, timestampMs int64, fill func(i int, value []byte)) (*Batch, error) {
	if count < 1 || size < 0 {
		return nil, fmt.Errorf("cannot encode a batch of %d records of %d bytes", count, size)
	}
	return encode(slices.Repeat([]int{size}, count), fill, codec, compress, timestampMs)
}

// EncodeValues is like EncodeBatch for values of any sizes. It frames compressed records as Kafka's Java producer does.
func EncodeValues(values [][]byte, codec Codec, timestampMs int64) (*Batch, error) {
	if len(values) == 0 {
		return nil, errors.New("cannot encode a batch without records")
	}
	sizes := make([]int, len(values))
	for i, value := range values {
		sizes[i] = len(value)
	}
	return encode(sizes, func(i int, value []byte) { copy(value, values[i]) }, codec, compressAsJava, timestampMs)
}

func encode(sizes []int, fill func(int, []byte), codec Codec, pack func(Codec, []byte) ([]byte, error), timestampMs int64) (*Batch, error) {
	count := len(sizes)
	b := &Batch{count: count, values: make([][2]int, count)}
	total := batchHeaderSize
	for _, size := range sizes {
		total += size + 16
	}
	b.bytes = make([]byte, batchHeaderSize, total)
	for i, size := range sizes {
		b.bytes = binary.AppendVarint(b.bytes, int64(recordBytes(i, size)))
		b.bytes = append(b.bytes, 0, 0)
		b.bytes = binary.AppendVarint(b.bytes, int64(i))
		b.bytes = binary.AppendVarint(b.bytes, -1)
		b.bytes = binary.AppendVarint(b.bytes, int64(size))
		b.values[i] = [2]int{len(b.bytes), len(b.bytes) + size}
		b.bytes = append(b.bytes, make([]byte, size+1)...)
		fill(i, b.Value(i))
	}
	if codec != CodecNone {
		packed, err := pack(codec, b.bytes[batchHeaderSize:])
		if err != nil {
			return nil, fmt.Errorf("compress with %s: %w", codec, err)
		}
		b.bytes = append(b.bytes[:batchHeaderSize:batchHeaderSize], packed...)
		b.values = nil
	}
	b.writeHeader(int16(codec), timestampMs)
	b.Seal()
	return b, nil
}

// NewBatch returns a batch of count records that are encoded and compressed already. It has no producer id. Seal must follow.
func NewBatch(records []byte, count int, codec Codec, transactional bool, timestampMs int64) *Batch {
	b, attributes := &Batch{bytes: slices.Concat(make([]byte, batchHeaderSize), records), count: count}, int16(codec)
	if transactional {
		attributes |= 1 << 4
	}
	b.writeHeader(attributes, timestampMs)
	return b
}

func (b *Batch) writeHeader(attributes int16, timestampMs int64) {
	h, count := b.bytes, b.count
	binary.BigEndian.PutUint32(h[batchLengthOffset:], uint32(len(h)-batchLengthPreamble))
	binary.BigEndian.PutUint32(h[batchLengthPreamble:], ^uint32(0)) // leader epoch -1
	h[batchMagicOffset] = 2
	binary.BigEndian.PutUint16(h[batchAttrOffset:], uint16(attributes))
	binary.BigEndian.PutUint32(h[batchLastDelta:], uint32(count-1))
	binary.BigEndian.PutUint64(h[batchBaseTimeOffset:], uint64(timestampMs))
	binary.BigEndian.PutUint64(h[batchBaseTimeOffset+8:], uint64(timestampMs))
	binary.BigEndian.PutUint32(h[batchCountOffset:], uint32(count))
	b.SetProducer(-1, -1, -1)
}

// BatchBytes returns the size of an uncompressed batch of count records of size bytes.
func BatchBytes(count, size int) int {
	n := batchHeaderSize
	for i := range count {
		body := recordBytes(i, size)
		n += kbin.VarintLen(int32(body)) + body
	}
	return n
}

// recordBytes counts the attributes, timestamp delta, offset delta, null key, value and empty headers of the ith record.
func recordBytes(i, size int) int {
	return 1 + 1 + kbin.VarintLen(int32(i)) + 1 + kbin.VarintLen(int32(size)) + size + 1
}

// Bytes returns the encoded batch; it belongs to b.
func (b *Batch) Bytes() []byte { return b.bytes }

// Count returns the number of records.
func (b *Batch) Count() int { return b.count }

// Value returns the value of record i inside the encoded batch, to be changed in place. It panics when the batch is
// compressed.
func (b *Batch) Value(i int) []byte { return b.bytes[b.values[i][0]:b.values[i][1]] }

// SetProducer sets producer id, epoch and base sequence (-1 each for a producer without idempotence). Seal must follow.
func (b *Batch) SetProducer(id int64, epoch int16, baseSequence int32) {
	p := b.bytes[batchProducerOffset:]
	binary.BigEndian.PutUint64(p, uint64(id))
	binary.BigEndian.PutUint16(p[8:], uint16(epoch))
	binary.BigEndian.PutUint32(p[10:], uint32(baseSequence))
}

// Seal recomputes the batch's checksum.
func (b *Batch) Seal() {
	binary.BigEndian.PutUint32(b.bytes[batchCRCOffset:], crc32.Checksum(b.bytes[batchAttrOffset:], castagnoli))
}

// VisitRecords calls f with the offset and the value of every record of one uncompressed batch. The values are
// slices of batch. It checks the batch's checksum and shape, and returns ErrCompressed when there is a codec.
func VisitRecords(batch []byte, f func(offset int64, value []byte) error) error {
	if len(batch) < batchHeaderSize || batch[batchMagicOffset] != 2 {
		return fmt.Errorf("record batch of %d bytes is too short, or its magic is not 2", len(batch))
	}
	if got, want := crc32.Checksum(batch[batchAttrOffset:], castagnoli), binary.BigEndian.Uint32(batch[batchCRCOffset:]); got != want {
		return fmt.Errorf("record batch checksum is %08x, header says %08x", got, want)
	}
	attrs := binary.BigEndian.Uint16(batch[batchAttrOffset:])
	if attrs&7 != 0 {
		return ErrCompressed
	}
	if attrs&(1<<5) != 0 {
		return nil // control batch
	}
	base := int64(binary.BigEndian.Uint64(batch))
	rest := kbin.Reader{Src: batch[batchHeaderSize:]}
	for range binary.BigEndian.Uint32(batch[batchCountOffset:]) {
		record := kbin.Reader{Src: rest.VarintBytes()}
		record.Int8()    // attributes
		record.Varlong() // timestamp delta
		delta := record.Varint()
		record.VarintBytes() // key
		value := record.VarintBytes()
		if !record.Ok() {
			return errBadRecord
		}
		if err := f(base+int64(delta), value); err != nil {
			return err
		}
	}
	return nil
}

var errBadRecord = errors.New("malformed record")

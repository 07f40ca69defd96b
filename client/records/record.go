package records

import (
	"bytes"
	"math"
	"time"

	"kserver/client/records/payload"
	"kserver/protocol/recordbatch"
	"kserver/schema"
)

// Record is a record as a search returns it.
type Record struct {
	Partition int32
	Offset    int64
	Time      time.Time
	// AppendTime reports that the broker set the timestamp (LogAppendTime).
	AppendTime bool
	// Key and Value may be truncated; see KeySize and ValueSize. nil is null.
	Key, Value []byte
	// KeySize and ValueSize are the sizes in bytes, -1 for null.
	KeySize, ValueSize int
	Headers            []Header
	// HeaderCount is how many headers there are.
	HeaderCount int
	// Codec is the batch's compression: none, gzip, snappy, lz4 or zstd.
	Codec string
	// Transactional reports that the record was written in a transaction.
	Transactional bool
	// Outcome says why consumers with read_committed do not see the record, or is "".
	Outcome Outcome

	// decoded holds the key and the value of a truncated record, decoded from the original, or is nil.
	decoded []payload.Shown
	// keyHeader and valueHeader hold the ids of schemas, even if Headers is truncated.
	keyHeader, valueHeader []byte
}

// Show decodes the key and the value. schemas may be nil.
func (r *Record) Show(topic string, schemas payload.Schemas) (key, value payload.Shown) {
	if r.decoded != nil {
		return r.decoded[0], r.decoded[1]
	}
	return payload.Record(topic, payload.Input{Bytes: r.Key, Size: r.KeySize, SchemaHeader: r.keyHeader},
		payload.Input{Bytes: r.Value, Size: r.ValueSize, SchemaHeader: r.valueHeader}, schemas)
}

// schemaHeaders returns the last header for the schema of the key, and that for the value.
func schemaHeaders(r *recordbatch.Record) (key, value []byte) {
	for h := range r.Headers() {
		switch h.Key {
		case schema.KeyHeader:
			key = h.Value
		case schema.ValueHeader:
			value = h.Value
		}
	}
	return key, value
}

// Header is a record header. Value may be truncated; Size is the full size, -1 for null.
type Header struct {
	Name  string
	Value []byte
	Size  int
}

// extent limits the copy of a record: the bytes of each key, value and header, and the number of
// headers.
type extent struct{ bytes, headers int }

var (
	listedRecord = extent{64 << 10, 100}
	wholeRecord  = extent{math.MaxInt, math.MaxInt}
)

// newRecord copies a record out of its batch. The caller sets partition, offset and time.
func newRecord(b recordbatch.Batch, r *recordbatch.Record, e extent) *Record {
	out := &Record{
		AppendTime: b.TimestampType() == recordbatch.LogAppendTime, Codec: b.Codec().String(), Transactional: b.IsTransactional(),
		Key: e.of(r.Key), KeySize: size(r.Key), Value: e.of(r.Value), ValueSize: size(r.Value), HeaderCount: r.HeaderCount(),
	}
	keyHeader, valueHeader := schemaHeaders(r)
	out.keyHeader, out.valueHeader = e.of(keyHeader), e.of(valueHeader)
	for h := range r.Headers() {
		if len(out.Headers) == e.headers {
			break
		}
		out.Headers = append(out.Headers, Header{Name: string(e.of([]byte(h.Key))), Value: e.of(h.Value), Size: size(h.Value)})
	}
	return out
}

// of returns a copy of b, truncated to the limit. It returns nil if b is nil.
func (e extent) of(b []byte) []byte { return bytes.Clone(b[:min(len(b), e.bytes)]) }

// size is the length of b, -1 for null.
func size(b []byte) int {
	if b == nil {
		return -1
	}
	return len(b)
}

// memory estimates the record's memory in bytes.
func (r *Record) memory() int {
	if r == nil {
		return 0
	}
	n := 256 + len(r.Key) + len(r.Value) + len(r.keyHeader) + len(r.valueHeader)
	for _, h := range r.Headers {
		n += 64 + len(h.Name) + len(h.Value)
	}
	return n
}

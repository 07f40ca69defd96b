package recordbatch

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

// withLargeRecord returns a batch whose second record of three has a value of the given size, and the
// size of that record without its length field.
func withLargeRecord(t *testing.T, codec Codec, valueBytes int) (Batch, int) {
	t.Helper()
	w, value := NewBuilder(BuilderConfig{Codec: codec}), make([]byte, valueBytes)
	w.Append(now, nil, []byte("first"))
	before := w.Size()
	w.Append(now, nil, value)
	if got := RecordSize(0, 1, nil, value, nil); got != w.Size()-before {
		t.Errorf("RecordSize is %d, but the batch grew by %d", got, w.Size()-before)
	}
	w.Append(now, nil, []byte("last"))
	b, err := w.Build()
	if err != nil {
		t.Fatal(err)
	}
	return b, bodySize(0, 1, nil, value, nil)
}

func TestMaxRecordBytes(t *testing.T) {
	for _, codec := range []Codec{CodecNone, CodecGzip, CodecSnappy, CodecLZ4, CodecZstd} {
		for _, valueBytes := range []int{100, 3 * streamReadSize} {
			b, size := withLargeRecord(t, codec, valueBytes)
			o := testOptions()
			o.MaxRecordBytes, o.HeaderOnly, o.CheckTimestamps = size, true, false
			if _, err := ValidateProduce(b, &o); err != nil {
				t.Errorf("%s, a record of %d bytes at the limit: %v", codec, size, err)
			}
			o.MaxRecordBytes--
			_, err := ValidateProduce(b, &o)
			want := fmt.Sprintf("Invalid record size: %d exceeds the configured maximum record size of %d.", size, size-1)
			e, rejected := errors.AsType[*InvalidError](err)
			if rejected != (codec != CodecNone) || rejected && (e.Kind != KindInvalidRecord || e.Message != want) {
				t.Errorf("%s, a record of %d bytes above the limit: %v", codec, size, err)
			}
		}
	}
}

func TestRecordsUpTo(t *testing.T) {
	b, size := withLargeRecord(t, CodecGzip, 3*streamReadSize)
	for limit, want := range map[int][]int32{size: {0, 1, 2}, size - 1: {0, 2}} {
		var got []int32
		for r, err := range b.RecordsUpTo(limit) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, r.OffsetDelta)
		}
		if !slices.Equal(got, want) {
			t.Errorf("up to %d bytes: records %v, want %v", limit, got, want)
		}
	}
}

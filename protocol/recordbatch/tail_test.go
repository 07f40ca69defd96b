package recordbatch

import (
	"fmt"
	"slices"
	"testing"
)

// The batch has enough records for offset deltas of two bytes, and lacks every third and the last few.
func TestTail(t *testing.T) {
	const base, count = 1000, 200
	list := func(b Batch, from int64) (records []string) {
		for r, err := range b.StoredRecords(0) {
			if err != nil {
				t.Fatal(err)
			}
			if offset := b.BaseOffset() + int64(r.OffsetDelta); offset >= from {
				sequence := AddSequence(b.BaseSequence(), r.OffsetDelta)
				records = append(records, fmt.Sprint(offset, sequence, b.Timestamp(&r), r.Key, r.Value, slices.Collect(r.Headers())))
			}
		}
		return records
	}
	for codec := range CodecZstd + 1 {
		builder := NewBuilder(BuilderConfig{Codec: codec, BaseOffset: base, Producer: &Producer{ID: 7, BaseSequence: 5}})
		for i := range count {
			builder.Append(int64(5000-i), []byte{byte(i)}, fmt.Append(nil, i), Header{Key: "h", Value: []byte{byte(i)}})
		}
		whole, _ := builder.Build()
		keep := func(r *Record) bool { return r.OffsetDelta%3 != 0 && r.OffsetDelta < count-5 }
		b, _, _ := new(Retainer).Retain(whole, RetainOptions{DeleteHorizon: NoDeleteHorizon}, keep)
		for from := int64(base + 1); from < base+count; from += 11 {
			tail, err := b.Tail(from)
			if err != nil || tail.CheckCRC() != nil || tail.BaseOffset() != from || tail.LastOffset() != b.LastOffset() {
				t.Fatalf("%s from %d: %v", codec, from, err)
			}
			if got, want := list(tail, 0), list(b, from); !slices.Equal(got, want) {
				t.Fatalf("%s from %d: got %q, want %q", codec, from, got, want)
			}
		}
	}
}

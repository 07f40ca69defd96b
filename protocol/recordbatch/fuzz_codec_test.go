package recordbatch

import (
	"bytes"
	"errors"
	"testing"

	"github.com/klauspost/compress/snappy"

	"kserver/internal/testkit/fuzzing"
)

const (
	// fuzzLimit is the maximum decompressed size of a payload.
	fuzzLimit = 256 << 10
	// codecMemory is what a decompressor allocates before it produces output: its own windows and tables,
	// and the window that a zstd frame declares, up to zstdStreamWindow (twice that if history is kept).
	codecMemory = 2*zstdStreamWindow + 4<<20
)

// fuzzCodec checks a codec's decompressor on any payload: the result is deterministic, the output is
// within the limit, and a claimed size alone allocates nothing. The payload also survives a
// compression round trip.
func fuzzCodec(f *testing.F, codec Codec) {
	for _, size := range []int{0, 1, 100, 5000} {
		src := bytes.Repeat([]byte("seed "), size/5+1)[:size]
		packed, err := appendCompressed(nil, codec, DefaultLevel, src)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(packed)
		f.Add(packed[:len(packed)/2])
	}
	for _, b := range capturedBatches(f) {
		if b.Codec() == codec {
			f.Add([]byte(b.Payload()))
		}
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		var out []byte
		var err error
		fuzzing.Bounded(t, codecMemory+4*fuzzLimit+uint64(len(payload)), func() { out, err = decompress(codec, payload, fuzzLimit) })
		if len(out) > fuzzLimit {
			t.Errorf("%d bytes, more than %d", len(out), fuzzLimit)
		}
		if err != nil && !errors.Is(err, ErrCompression) && !errors.Is(err, ErrDecompressedSize) {
			t.Errorf("error %v", err)
		}
		again, err2 := decompress(codec, payload, fuzzLimit)
		if (err == nil) != (err2 == nil) || !bytes.Equal(out, again) {
			t.Errorf("first %d bytes and %v, then %d and %v", len(out), err, len(again), err2)
		}
		if len(payload) > fuzzLimit {
			return
		}
		packed, err := appendCompressed(nil, codec, DefaultLevel, payload)
		if err != nil {
			t.Fatal(err)
		}
		if back, err := decompress(codec, packed, fuzzLimit); err != nil || !bytes.Equal(back, payload) {
			t.Errorf("%d bytes came back as %d, %v", len(payload), len(back), err)
		}
	})
}

func FuzzGzip(f *testing.F)   { fuzzCodec(f, CodecGzip) }
func FuzzSnappy(f *testing.F) { fuzzCodec(f, CodecSnappy) }
func FuzzLZ4(f *testing.F)    { fuzzCodec(f, CodecLZ4) }
func FuzzZstd(f *testing.F)   { fuzzCodec(f, CodecZstd) }

// FuzzSnappyBlock compares the snappy decompressor with an independent decoder that accepts exactly
// the standard format.
func FuzzSnappyBlock(f *testing.F) {
	f.Add(snappy.Encode(nil, bytes.Repeat([]byte("seed "), 100)))
	f.Add(snappy.Encode(nil, make([]byte, streamReadSize+1)))
	f.Add([]byte{9, 0, 'a', 1, 1, 1, 1})                   // a literal and two copies
	f.Add([]byte{9, 0, 'a', 1, 1, 1, 0})                   // offset 0, which s2 reads as "as before"
	f.Add([]byte{0x81, 0x80, 0x80, 0x80, 0x80, 0, 0, 'a'}) // a size of six bytes
	f.Fuzz(func(t *testing.T, block []byte) {
		if size, _ := snappy.DecodedLen(block); size > fuzzLimit || len(block) == 0 || bytes.HasPrefix(block, xerialMagic) {
			return
		}
		want, wantErr := snappy.DecodeStrict(nil, block)
		got, err := decompress(CodecSnappy, block, fuzzLimit)
		if (err == nil) != (wantErr == nil) || !bytes.Equal(got, want) {
			t.Errorf("%d bytes and %v, want %d and %v", len(got), err, len(want), wantErr)
		}
	})
}

// FuzzStreamRecord checks that a record gets the same verdict wherever the stream's buffer ends.
func FuzzStreamRecord(f *testing.F) {
	for _, b := range capturedBatches(f) {
		if b.Codec() == CodecNone {
			f.Add([]byte(b.Payload()))
		}
	}
	f.Fuzz(func(t *testing.T, records []byte) {
		open := func() *stream {
			return &stream{src: new(zstdWhole), buf: append(bytes.Clone(records), 0), w: len(records), limit: fuzzLimit}
		}
		whole, pieces := open(), open()
		got, ok := whole.bufferedRecord()
		want, err := pieces.skipRecord()
		if ok != (err == nil) || ok && (got != want || whole.consumed() != pieces.consumed()) || !ok && whole.r != 0 {
			t.Errorf("in the buffer: %+v, %v; field by field: %+v, %v", got, ok, want, err)
		}
	})
}

// FuzzBuilder checks that a batch of any codec contains the appended records and passes validation.
func FuzzBuilder(f *testing.F) {
	f.Add(byte(0), int64(now), []byte("key"), []byte("value"), "header", uint8(3))
	f.Add(byte(4), int64(-1), []byte{}, []byte(nil), "", uint8(0))
	f.Fuzz(func(t *testing.T, codec byte, ts int64, key, value []byte, header string, more uint8) {
		w := NewBuilder(BuilderConfig{Codec: Codec(codec % (byte(CodecZstd) + 1))})
		count := int32(more%8) + 1
		for i := range count {
			w.Append(ts+int64(i), key, value[:min(len(value), int(i)*10)], Header{Key: header, Value: value})
		}
		b, err := w.Build()
		if err != nil {
			t.Fatal(err)
		}
		read := int32(0)
		for r, err := range b.Records(DefaultMaxDecompressed) {
			if err != nil {
				t.Fatal(err)
			}
			if r.OffsetDelta != read || b.Timestamp(&r) != ts+int64(read) || !bytes.Equal(r.Key, key) || !bytes.Equal(r.Value, value[:min(len(value), int(read)*10)]) {
				t.Fatalf("record %d is %+v", read, r)
			}
			for h := range r.Headers() {
				if h.Key != header || !bytes.Equal(h.Value, value) {
					t.Fatalf("record %d has the header %q", read, h.Key)
				}
			}
			read++
		}
		if read != count || b.Count() != count {
			t.Errorf("%d records of %d were read", read, count)
		}
		o := testOptions()
		o.CheckTimestamps = false
		if _, err := ValidateProduce(bytes.Clone(b), &o); err != nil && len(b) <= o.MaxBatchBytes {
			t.Errorf("validation: %v", err)
		}
	})
}

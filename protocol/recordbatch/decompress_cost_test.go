package recordbatch

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"time"
	"weak"

	"github.com/golang/snappy"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"golang.org/x/sys/unix"
)

// eventBatch is a batch of JSON log events from a real client: see testdata/README.md.
type eventBatch struct {
	Batch
	name    string
	records []byte // decompressed
}

func eventBatches(t testing.TB) []eventBatch {
	t.Helper()
	var batches []eventBatch
	for _, client := range []string{"java", "librdkafka"} {
		for codec := CodecGzip; codec <= CodecZstd; codec++ {
			b := eventBatch{name: client + "-" + codec.String()}
			var err error
			if b.Batch, err = os.ReadFile("testdata/events/" + b.name + ".bin"); err != nil {
				t.Fatal(err)
			}
			if b.records, err = Decompress(codec, b.Payload(), DefaultMaxDecompressed); err != nil {
				t.Fatal(err)
			}
			batches = append(batches, b)
		}
	}
	return batches
}

// eventOptions enables the checks of a topic with default settings.
func eventOptions() *ValidateOptions {
	return &ValidateOptions{MaxBatchBytes: 1 << 20, CheckTimestamps: true, BeforeMaxMs: math.MaxInt64, AfterMaxMs: math.MaxInt64}
}

func TestCompressedValidationAllocations(t *testing.T) {
	o := eventOptions()
	for _, b := range eventBatches(t) {
		// Take the minimum, because a sync.Pool may drop what it holds, and often does under the race
		// detector.
		least := math.Inf(1)
		for i := 0; i < 100 && least > 0; i++ {
			least = min(least, testing.AllocsPerRun(1, func() {
				if _, err := ValidateProduce(b.Batch, o); err != nil {
					t.Fatal(err)
				}
			}))
		}
		if least > 0 {
			t.Errorf("%s: %v allocations", b.name, least)
		}
	}
}

// Large snappy blocks, also corrupt ones and those of other sizes, share one buffer until a collection, which frees it.
func TestLargeSnappyBlocksShareBuffer(t *testing.T) {
	const size = 8 * snappyMaxPooled
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	filled := func(value byte, n int) []byte { return snappy.Encode(nil, bytes.Repeat([]byte{value}, n)) }
	open := func(block []byte, want error) *snappyDecompressor {
		d, err := openSnappy(block, size)
		if err == nil {
			_, err = d.Read(make([]byte, 1))
		}
		if err != want {
			t.Fatalf("got %v, want %v", err, want)
		}
		return d.(*snappyDecompressor)
	}
	whole := filled(1, size)
	first := open(whole[:len(whole)-1], snappy.ErrCorrupt)
	buffer := weak.Make(&first.block[0])
	first.release()
	open(filled(1, snappyMaxPooled+1), nil).release()
	second, third := open(filled(2, size), nil), open(filled(3, size), nil)
	if &second.block[0] != buffer.Value() {
		t.Error("the second block has a new buffer")
	}
	if bytes.Count(second.unread, []byte{2}) != size-1 || bytes.Count(third.unread, []byte{3}) != size-1 {
		t.Error("two open blocks have overwritten each other")
	}
	third.release()
	second.release()
	runtime.GC()
	if buffer.Value() != nil {
		t.Error("the buffer has outlived a collection")
	}
}

// spyDecompressor records the reads of a stream.
type spyDecompressor struct {
	decompressor
	sizes []int // of the buffers
	bytes int
}

func (d *spyDecompressor) Read(p []byte) (int, error) {
	n, err := d.decompressor.Read(p)
	d.sizes, d.bytes = append(d.sizes, len(p)), d.bytes+n
	return n, err
}

// Validation decodes each byte once, decodes snappy and LZ4 blocks into the stream's buffer, and
// reads field by field only the records that cross the end of that buffer.
func TestCompressedValidationWork(t *testing.T) {
	for _, b := range eventBatches(t) {
		t.Run(b.name, func(t *testing.T) {
			s, err := openStream(b.Codec(), b.Payload(), 0)
			if err != nil {
				t.Fatal(err)
			}
			defer s.close()
			snappyState, _ := s.src.(*snappyDecompressor)
			if snappyState != nil {
				snappyState.block = nil
			}
			spy := &spyDecompressor{decompressor: s.src}
			s.src = spy
			slow := 0
			for range b.Count() {
				if _, ok := s.bufferedRecord(); !ok {
					slow++
					if _, err := s.skipRecord(); err != nil {
						t.Fatal(err)
					}
				}
			}
			if err := s.expectEnd(); err != nil {
				t.Fatal(err)
			}
			if spy.bytes != len(b.records) {
				t.Errorf("%d bytes decoded, the records have %d", spy.bytes, len(b.records))
			}
			if most := 1 + len(b.records)/(32<<10); slow > most {
				t.Errorf("%d of %d records read field by field, want at most %d", slow, b.Count(), most)
			}
			if snappyState != nil && snappyState.block != nil {
				t.Errorf("a block of %d bytes was copied", len(snappyState.block))
			}
			if slices.ContainsFunc(spy.sizes, func(n int) bool { return n != int(lz4BlockSize) }) {
				t.Errorf("reads of %v bytes, want one LZ4 block each", spy.sizes)
			}
		})
	}
}

// BenchmarkCompressed reports CPU time per uncompressed byte: bare-ns/B for the codec library alone,
// which is the floor, and validate-ns/B for ValidateProduce. Each is the median of the iterations.
//
//	go test ./protocol/recordbatch -run '^$' -bench Compressed -benchtime 300x
func BenchmarkCompressed(b *testing.B) {
	batches, o, bare := eventBatches(b), eventOptions(), newBareDecoder(b)
	for _, batch := range batches {
		if got := bare.decode(b, batch.Batch); !bytes.Equal(got, batch.records) {
			b.Fatalf("%s: bare decoding returned %d bytes, want %d", batch.name, len(got), len(batch.records))
		}
	}
	decode := func(batch Batch) { bare.decode(b, batch) }
	validate := func(batch Batch) {
		if _, err := ValidateProduce(batch, o); err != nil {
			panic(err)
		}
	}
	for _, batch := range batches {
		// A processor that decodes the same batch repeatedly learns its branches, and runs up to twice
		// as fast as in a broker. The other batches make it forget them.
		measure := func(f func(Batch)) float64 {
			for _, other := range batches {
				if other.name != batch.name {
					f(other.Batch)
				}
			}
			start := processCPU(b)
			f(batch.Batch)
			return float64(processCPU(b)-start) / float64(len(batch.records))
		}
		b.Run(batch.name, func(b *testing.B) {
			var floor, full []float64
			for b.Loop() {
				floor, full = append(floor, measure(decode)), append(full, measure(validate))
			}
			b.ReportMetric(0, "ns/op") // it would include the other batches
			b.ReportMetric(median(floor), "bare-ns/B")
			b.ReportMetric(median(full), "validate-ns/B")
			b.ReportMetric(median(full)/median(floor), "validate/bare")
		})
	}
}

func median(v []float64) float64 {
	slices.Sort(v)
	return v[len(v)/2]
}

func processCPU(t testing.TB) time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &ts); err != nil {
		t.Fatal(err)
	}
	return time.Duration(ts.Nano())
}

// bareDecoder decodes the event batches with each library's most direct API, into a reused buffer.
type bareDecoder struct {
	out  []byte
	src  bytes.Reader
	gzip gzip.Reader
	zstd *zstd.Decoder
}

func newBareDecoder(t testing.TB) *bareDecoder {
	dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(dec.Close)
	return &bareDecoder{out: make([]byte, 1<<20), zstd: dec}
}

func (d *bareDecoder) decode(t testing.TB, b Batch) []byte {
	decode := [...]func([]byte) (int, error){
		CodecGzip: d.decodeGzip, CodecSnappy: d.decodeSnappy, CodecLZ4: d.decodeLZ4, CodecZstd: d.decodeZstd,
	}[b.Codec()]
	n, err := decode(b.Payload())
	if err != nil {
		t.Fatal(err)
	}
	return d.out[:n]
}

func (d *bareDecoder) decodeGzip(p []byte) (size int, err error) {
	d.src.Reset(p)
	for err = d.gzip.Reset(&d.src); err == nil; {
		var n int
		n, err = d.gzip.Read(d.out[size:])
		size += n
	}
	if err == io.EOF {
		err = nil
	}
	return size, err
}

func (d *bareDecoder) decodeSnappy(p []byte) (size int, err error) {
	if !bytes.HasPrefix(p, xerialMagic) {
		out, err := snappy.Decode(d.out, p)
		return len(out), err
	}
	for p = p[xerialHeaderSize:]; len(p) > 0 && err == nil; {
		end := 4 + binary.BigEndian.Uint32(p)
		var out []byte
		out, err = snappy.Decode(d.out[size:], p[4:end])
		p, size = p[end:], size+len(out)
	}
	return size, err
}

// decodeLZ4 handles only the frames that both clients wrote: compressed blocks without checksums.
func (d *bareDecoder) decodeLZ4(p []byte) (size int, err error) {
	const header, endMark = 7, 4
	for p = p[header:]; len(p) > endMark && err == nil; {
		end := 4 + binary.LittleEndian.Uint32(p)
		var n int
		n, err = lz4.UncompressBlock(p[4:end], d.out[size:])
		p, size = p[end:], size+n
	}
	return size, err
}

func (d *bareDecoder) decodeZstd(p []byte) (int, error) {
	out, err := d.zstd.DecodeAll(p, d.out[:0])
	return len(out), err
}

package load

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/traffic"
)

// timeBytes is the size of the time at the start of a generated value. A shorter value has none.
const timeBytes = 8

// draws returns the values of a distribution in an order in which even a short run has the right frequencies: it goes round the
// circle of all fractions in irrational steps. Fractional values are rounded so that their mean stays.
type draws struct {
	from              traffic.Distribution
	at, step, rounded float64
}

func newDraws(from traffic.Distribution, prime float64) draws {
	return draws{from: from, at: rand.Float64(), step: math.Sqrt(prime), rounded: rand.Float64()}
}

func (d *draws) next() int {
	_, d.at = math.Modf(d.at + d.step)
	whole, rest := math.Modf(d.rounded + d.from.At(d.at))
	d.rounded = rest
	return int(whole)
}

// generator makes the records of one producer of recorded traffic.
type generator struct {
	*traffic.Producers
	partitions                     int // of all topics of the set
	filler                         []byte
	at                             int // in filler
	size, batch, request, nHeaders draws
	rng                            *rand.Rand
}

func newGenerator(p *traffic.Producers, partitions int, filler []byte) *generator {
	return &generator{
		Producers: p, partitions: partitions, filler: filler, at: rand.IntN(len(filler)), rng: rand.New(rand.NewPCG(rand.Uint64(), 0)),
		size: newDraws(p.Size, 2), batch: newDraws(p.Batch, 3), request: newDraws(traffic.Constant(min(p.Request, float64(partitions))), 5),
		nHeaders: newDraws(traffic.Constant(p.Headers), 7),
	}
}

// fill appends n bytes of filler to b.
func (g *generator) fill(b []byte, n int) []byte {
	for b = slices.Grow(b, n); n > 0; {
		part := g.filler[g.at:min(g.at+n, len(g.filler))]
		b, n, g.at = append(b, part...), n-len(part), (g.at+len(part))%len(g.filler)
	}
	return b
}

// record returns a record for a partition of the set. Its value reuses buf, and begins with a time if it is long enough.
func (g *generator) record(buf []byte, partition int, time int64) *kgo.Record {
	r := new(kgo.Record)
	switch size := g.size.next(); {
	case size >= timeBytes:
		r.Value = g.fill(binary.BigEndian.AppendUint64(buf[:0], uint64(time)), size-timeBytes)
	case size > 0:
		r.Value = g.fill(buf[:0], size)
	}
	if g.Keys > 0 {
		digits := strconv.Itoa(g.keyIn(partition))
		r.Key = append(bytes.Repeat([]byte("k"), max(0, g.KeySize-len(digits))), digits[max(0, len(digits)-g.KeySize):]...)
	}
	for range g.nHeaders.next() {
		const name = "header"
		named := min(len(name), g.HeaderSize)
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name[:named], Value: g.fill(nil, g.HeaderSize-named)})
	}
	return r
}

// keyIn chooses the rank of a key by Zipf's law. A partition has every nth rank, so the first partition has the most frequent key.
func (g *generator) keyIn(partition int) int {
	own := float64(traffic.Share(g.Keys, partition, g.partitions))
	// The jth key of the partition has the weight (first+j)^-KeySkew. An integral stands for the sum of those after the first.
	first, power := float64(partition+1)/float64(g.partitions), 1-g.KeySkew
	if math.Abs(power) < 1e-6 {
		power = 1e-6
	}
	from, to := math.Pow(first+0.5, power), math.Pow(first+max(own, 1)-0.5, power)
	head := math.Pow(first, -g.KeySkew)
	x := g.rng.Float64()*(head+(to-from)/power) - head
	if x < 0 {
		return partition
	}
	j := math.Round(math.Pow(from+x*power, 1/power) - first)
	return partition + g.partitions*int(max(0, min(j, own-1)))
}

const fillerBytes = 256 << 10

// eventText is the base of all filler. A broker decompresses text more slowly than runs of one byte.
var eventText = sync.OnceValue(func() (text []byte) {
	for events := NewEvents(1); len(text) < fillerBytes; {
		text = events.Append(text)
	}
	return text[:fillerBytes]
})

// newFiller returns text of which a share is replaced: by random bytes if noise is positive, and by one letter if it is negative.
func newFiller(noise float64) []byte {
	const cellBytes = 32
	filler, rng := slices.Clone(eventText()), rand.NewChaCha8([32]byte{})
	chosen := draws{from: traffic.Constant(math.Abs(noise))}
	for cell := range slices.Chunk(filler, cellBytes) {
		switch {
		case chosen.next() == 0:
		case noise > 0:
			_, _ = rng.Read(cell) // it cannot fail
		default:
			copy(cell, bytes.Repeat([]byte("k"), cellBytes))
		}
	}
	return filler
}

// fitFiller returns the filler with which the producers' batches come nearest to their compression ratio.
func fitFiller(p *traffic.Producers, partitions int, codec kgo.CompressionCodec) ([]byte, error) {
	compressor, err := kgo.DefaultCompressor(codec)
	if compressor == nil {
		return eventText(), err
	}
	low, high := -1.0, 1.0
	for range 9 {
		middle := (low + high) / 2
		if ratioOf(newGenerator(p, partitions, newFiller(middle)), compressor) > p.Ratio {
			low = middle
		} else {
			high = middle
		}
	}
	return newFiller((low + high) / 2), nil
}

// ratioOf compresses some batches of a generator.
func ratioOf(g *generator, compressor kgo.Compressor) float64 {
	const enoughBytes, enoughBatches, timeStep = 1 << 20, 300, 1_234_567
	var plain, packed int
	var records []byte
	var out bytes.Buffer
	for batch := 0; batch < enoughBatches && plain < enoughBytes; batch++ {
		records = records[:0]
		for i, n := 0, g.batch.next(); i < n && len(records) < enoughBytes; i++ {
			records = appendRecord(records, i, g.record(nil, batch%g.partitions, int64(batch)*timeStep))
		}
		out.Reset()
		compressed, _ := compressor.Compress(&out, records)
		plain, packed = plain+len(records), packed+min(len(records), len(compressed))
	}
	return float64(plain) / float64(packed)
}

// appendRecord encodes the ith record of a batch.
func appendRecord(b []byte, i int, r *kgo.Record) []byte {
	encoded := kmsg.Record{OffsetDelta: int32(i), Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		encoded.Headers = append(encoded.Headers, kmsg.Header{Key: h.Key, Value: h.Value})
	}
	encoded.Length = int32(len(encoded.AppendTo(nil)) - 1)
	return encoded.AppendTo(b)
}

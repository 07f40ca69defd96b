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

func newDraws(from traffic.Distribution, prime float64, rng *rand.Rand) draws {
	return draws{from: from, at: rng.Float64(), step: math.Sqrt(prime), rounded: rng.Float64()}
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
	partitions            int // of all topics of the set
	filler                []byte
	at                    int // in filler
	size, batch, nHeaders draws
	rng                   *rand.Rand
	value, records        []byte // reused
	packed                bytes.Buffer
}

func newGenerator(p *traffic.Producers, partitions int, filler []byte, rng *rand.Rand) *generator {
	return &generator{
		Producers: p, partitions: partitions, filler: filler, at: rng.IntN(len(filler)), rng: rng,
		size: newDraws(p.Size, 2, rng), batch: newDraws(p.Batch, 3, rng), nHeaders: newDraws(traffic.Constant(p.Headers), 7, rng),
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

// record returns a record for a partition of the set. Its value begins with a time if it is long enough, and lasts until the next call.
func (g *generator) record(partition int, time int64) (r kmsg.Record) {
	buf := g.value
	switch size := g.size.next(); {
	case size >= timeBytes:
		r.Value = g.fill(binary.BigEndian.AppendUint64(buf[:0], uint64(time)), size-timeBytes)
	case size > 0:
		r.Value = g.fill(buf[:0], size)
	}
	g.value = r.Value
	if g.Keys > 0 {
		digits := strconv.Itoa(g.keyIn(partition))
		r.Key = append(bytes.Repeat([]byte("k"), max(0, g.KeySize-len(digits))), digits[max(0, len(digits)-g.KeySize):]...)
	}
	for range g.nHeaders.next() {
		const name = "header"
		named := min(len(name), g.HeaderSize)
		r.Headers = append(r.Headers, kmsg.Header{Key: name[:named], Value: g.fill(nil, g.HeaderSize-named)})
	}
	return r
}

// encode returns the n records of a batch before and after compression, until the next call. compressor may be nil.
func (g *generator) encode(n, partition int, time int64, compressor kgo.Compressor) (plain, packed []byte, valueBytes int) {
	g.records = g.records[:0]
	for i := range n {
		r, start := g.record(partition, time), len(g.records)
		r.OffsetDelta, valueBytes = int32(i), valueBytes+len(r.Value)
		g.records = r.AppendTo(g.records)
		r.Length = int32(len(g.records) - start - 1) // the length of 0 has taken one byte
		g.records = r.AppendTo(g.records[:start])
	}
	if compressor == nil {
		return g.records, g.records, valueBytes
	}
	g.packed.Reset()
	packed, _ = compressor.Compress(&g.packed, g.records)
	return g.records, packed, valueBytes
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
func fitFiller(p *traffic.Producers, partitions int, compressor kgo.Compressor) []byte {
	if compressor == nil {
		return eventText()
	}
	low, high := -1.0, 1.0
	for range 9 {
		middle := (low + high) / 2
		if ratioOf(newGenerator(p, partitions, newFiller(middle), rand.New(rand.NewPCG(0, 0))), compressor) > p.Ratio {
			low = middle
		} else {
			high = middle
		}
	}
	return newFiller((low + high) / 2)
}

// ratioOf compresses some batches of a generator.
func ratioOf(g *generator, compressor kgo.Compressor) float64 {
	const enoughBytes, enoughBatches, timeStep = 1 << 20, 300, 1_234_567
	var plain, packed int
	for batch := 0; batch < enoughBatches && plain < enoughBytes; batch++ {
		n := min(g.batch.next(), 1+enoughBytes/int(1+g.Size.Mean()))
		records, compressed, _ := g.encode(n, batch%g.partitions, int64(batch)*timeStep, compressor)
		plain, packed = plain+len(records), packed+min(len(records), len(compressed))
	}
	return float64(plain) / float64(packed)
}

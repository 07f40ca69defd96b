package usage

import (
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// Batches counts accepted record batches. See operations.Batches.
type Batches struct {
	bytes, records                  int64
	count, recompressed, backToBack int32
	codecs                          uint8 // a bit for each recordbatch.Codec
}

// Add counts a valid batch. It reads only the header.
func (b *Batches) Add(batch recordbatch.Batch, recompressed bool) {
	b.add(Batches{bytes: int64(batch.Size()), records: int64(batch.Count()), count: 1, codecs: 1 << batch.Codec()})
	if recompressed {
		b.recompressed++
	}
}

// BackToBack returns the batches of a request that Meter.Produced has found to be back to back.
func (b Batches) BackToBack() Batches {
	b.backToBack = b.count
	return b
}

func (b *Batches) add(c Batches) {
	b.bytes += c.bytes
	b.records += c.records
	b.count += c.count
	b.recompressed += c.recompressed
	b.backToBack += c.backToBack
	b.codecs |= c.codecs
}

// rates returns the average over operations.UsageSeconds.
func (b *Batches) rates() operations.Batches {
	const n = operations.UsageSeconds
	r := operations.Batches{
		Count: float64(b.count) / n, Bytes: float64(b.bytes) / n, Records: float64(b.records) / n,
		Recompressed: float64(b.recompressed) / n, BackToBack: float64(b.backToBack) / n,
	}
	for codec := recordbatch.CodecNone; codec.Valid(); codec++ {
		if b.codecs&(1<<codec) != 0 {
			r = r.Plus(operations.Batches{Codecs: codec.String()})
		}
	}
	return r
}

// Produced notes that a Produce request was appended, and reports whether it followed the previous one within operations.BackToBackGap.
func (m *Meter) Produced() (backToBack bool) {
	if m.Table == nil {
		return false
	}
	previous := m.produced
	m.produced = m.Table.now()
	return m.produced.Sub(previous) < operations.BackToBackGap
}

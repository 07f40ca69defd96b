package operations

import (
	"slices"
	"strings"
	"time"
)

// BackToBackGap is the time within which a Produce request follows the previous one of its connection, if it is back to back.
// A producer that lingers for longer would have sent the two as one.
const BackToBackGap = 10 * time.Millisecond

// Batches describes the record batches that a broker accepted from producers, as they were sent. All numbers are per second.
type Batches struct {
	Count   float64 `json:"per_second"`
	Bytes   float64 `json:"bytes_per_second"`
	Records float64 `json:"records_per_second"`
	// Recompressed counts the batches that the broker rewrote, because the topic's compression.type names another codec.
	Recompressed float64 `json:"recompressed_per_second"`
	// BackToBack counts the batches in requests that came within BackToBackGap.
	BackToBack float64 `json:"back_to_back_per_second"`
	// Codecs has the names of the producers' codecs, sorted, and separated by commas.
	Codecs string `json:"codecs"`
}

// Plus returns the sum of two rates.
func (b Batches) Plus(c Batches) Batches {
	codecs := strings.FieldsFunc(b.Codecs+","+c.Codecs, func(r rune) bool { return r == ',' })
	slices.Sort(codecs)
	return Batches{
		b.Count + c.Count, b.Bytes + c.Bytes, b.Records + c.Records, b.Recompressed + c.Recompressed, b.BackToBack + c.BackToBack,
		strings.Join(slices.Compact(codecs), ","),
	}
}

// BytesEach returns the mean size of a batch. Like RecordsEach and RecompressedPercent, it needs a Count.
func (b Batches) BytesEach() int64 { return int64(b.Bytes / b.Count) }

// RecordsEach returns the mean number of records in a batch.
func (b Batches) RecordsEach() float64 { return b.Records / b.Count }

// RecompressedPercent returns the share of the batches that the broker rewrote.
func (b Batches) RecompressedPercent() float64 { return 100 * b.Recompressed / b.Count }

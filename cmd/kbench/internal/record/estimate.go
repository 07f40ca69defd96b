package record

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"

	"kserver/protocol/recordbatch"
)

// moments holds some batches of a topic's samples in one round, by producer id.
type moments map[int64][]moment

type moment struct {
	of *tally
	// ms is the time of the batch's last record, and spanMs how much earlier its first one is.
	ms, spanMs int64
	epoch      int16
	partition  int
	weight     float64
}

// add notes a batch of a tally, or a marker that ends records of it. That is nil if the sample has none.
func (m moments) add(of *tally, b recordbatch.Batch, partition int, weight float64) {
	if id := b.ProducerID(); of != nil && id >= 0 {
		m[id] = append(m[id], moment{of, b.MaxTimestamp(), max(0, b.MaxTimestamp()-b.BaseTimestamp()), b.ProducerEpoch(), partition, weight})
	}
}

// together yields the batches that a producer has written to different partitions at nearly the same time, and their weight.
// Batches that wait for the same request differ by up to the producer's linger, for which its longest batch stands.
func (m moments) together(withinMs int64) iter.Seq2[[]moment, float64] {
	return func(yield func([]moment, float64) bool) {
		for _, own := range m {
			slices.SortFunc(own, func(a, b moment) int { return cmp.Or(cmp.Compare(a.ms, b.ms), cmp.Compare(a.epoch, b.epoch)) })
			lingerMs := slices.MaxFunc(own, func(a, b moment) int { return cmp.Compare(a.spanMs, b.spanMs) }).spanMs
			for len(own) > 0 {
				first, seen, weight := own[0], map[int]bool{}, 0.0
				for _, next := range own {
					if next.epoch != first.epoch || next.ms-first.ms-lingerMs > withinMs || seen[next.partition] {
						break
					}
					seen[next.partition], weight = true, weight+next.weight
				}
				if !yield(own[:len(seen)], weight) {
					return
				}
				own = own[len(seen):]
			}
		}
	}
}

// countTransactions adds markers to the tallies. A transaction has one in each of its partitions.
func (m moments) countTransactions() {
	for markers, weight := range m.together(20) {
		markers[0].of.transactions += weight / float64(len(markers))
	}
}

// countCompanions adds batches to the tallies. Each partition of the sample stands for perSampled ones.
func (m moments) countCompanions(perSampled float64) {
	for batches, weight := range m.together(2) {
		batches[0].of.companions += weight * float64(len(batches)-1) * perSampled
	}
}

// bisect returns the x from low to high at which a rising function reaches y.
func bisect(low, high, y float64, f func(x float64) float64) float64 {
	for range 40 {
		if middle := math.Sqrt(low * high); f(middle) < y {
			low = middle
		} else {
			high = middle
		}
	}
	return low
}

// batchesAtOnce estimates the partitions to which a producer sends at once. No batch says which request has brought it. But a client
// that waits until a batch has several keys has meanwhile got records for the other partitions too, and sends those with it.
// shares holds the share of each partition in the topic's records.
func batchesAtOnce(keysPerBatch float64, shares []float64) float64 {
	batches := func(records float64) (n float64) {
		for _, share := range shares {
			n -= math.Expm1(-records * share)
		}
		return n
	}
	records := bisect(1e-3, 1e9, keysPerBatch, func(records float64) float64 { return records / batches(records) })
	return max(1, batches(records))
}

// maxDistinctKeys stands for keys that hardly ever repeat.
const maxDistinctKeys = 1e9

// estimateKeys fits Zipf's law to the counts of a sample's keys. The exponent is the slope of the most frequent ones. The number of
// keys is the one with which a sample of that size has as many distinct keys as this one.
func estimateKeys(sample map[uint64]int32) (keys, exponent float64) {
	const frequent, ranks, noticeable = 5, 100, 0.25
	counts := slices.SortedFunc(maps.Values(sample), func(a, b int32) int { return cmp.Compare(b, a) })
	var records, n, sumX, sumY, sumXX, sumXY float64
	for i, count := range counts {
		records += float64(count)
		if i < min(ranks, len(counts)/2) && count >= frequent {
			x, y := math.Log(float64(i+1)), math.Log(float64(count))
			n, sumX, sumY, sumXX, sumXY = n+1, sumX+x, sumY+y, sumXX+x*x, sumXY+x*y
		}
	}
	if slope := (n*sumXY - sumX*sumY) / (n*sumXX - sumX*sumX); n >= 3 && -slope >= noticeable {
		exponent = min(-slope, 10)
	}
	distinct := float64(len(counts))
	return bisect(distinct, maxDistinctKeys, distinct-0.5, func(keys float64) float64 {
		var total, seen float64
		eachRank(keys, func(rank, width float64) { total += width * math.Pow(rank, -exponent) })
		eachRank(keys, func(rank, width float64) { seen -= width * math.Expm1(-records*math.Pow(rank, -exponent)/total) })
		return seen
	}), exponent
}

// eachRank divides the ranks from 1 to keys into ranges, and passes the middle and the width of each to f.
func eachRank(keys float64, f func(rank, width float64)) {
	for from := 0.5; from < keys+0.5; {
		to := min(max(from+1, 1.2*from), keys+0.5)
		f((from+to)/2, to-from)
		from = to
	}
}

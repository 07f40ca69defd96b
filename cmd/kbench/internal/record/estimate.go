package record

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"kserver/cmd/kbench/traffic"
	"kserver/protocol/recordbatch"
)

// moments holds some batches of the samples in one round, by producer id.
type moments map[int64][]moment

type moment struct {
	of *tally
	// ms is the time of the batch's last record, and spanMs how much earlier its first one is.
	ms, spanMs int64
	dataMs     int64 // of a marker, the time of the last batch that it ends; 0 if that is unknown
	epoch      int16
	from       *cursor
}

// add notes a batch of a tally, or a marker that ends records of it.
func (m moments) add(of *tally, b recordbatch.Batch, dataMs int64, from *cursor) {
	if id := b.ProducerID(); id >= 0 {
		m[id] = append(m[id], moment{of, b.MaxTimestamp(), max(0, b.MaxTimestamp()-b.BaseTimestamp()), dataMs, b.ProducerEpoch(), from})
	}
}

// follows reports whether a marker ends a later transaction than first does: its batch is newer, and was written after first, or just
// before it. A client begins its next transaction while the markers are under way.
func (m moment) follows(first moment) bool {
	return first.dataMs > 0 && m.dataMs > first.dataMs && max(m.dataMs-first.ms, first.ms-m.dataMs) < m.ms-first.ms
}

// company counts batches that a producer has written together, to different partitions of any topics. Each batch adds its share of
// its group, and its companions in partitions without a sample.
type company struct{ batches, groups, unseen float64 }

func (c *company) add(other company, weight float64) {
	*c = company{c.batches + weight*other.batches, c.groups + weight*other.groups, c.unseen + weight*other.unseen}
}

// size returns the mean number of batches of a group.
func (c company) size() float64 {
	if c.batches == 0 {
		return 1
	}
	return c.batches/c.groups + c.unseen/c.batches
}

// count adds the batches with nearly the same time to their companies. Each sampled partition stands for so many unseen ones.
// Batches that wait for the same request differ by up to the producer's linger, for which its longest batch stands.
func (m moments) count(withinMs int64, unseen float64, in func(*tally) *company) {
	for _, own := range m {
		slices.SortFunc(own, func(a, b moment) int { return cmp.Or(cmp.Compare(a.ms, b.ms), cmp.Compare(a.epoch, b.epoch)) })
		lingerMs := slices.MaxFunc(own, func(a, b moment) int { return cmp.Compare(a.spanMs, b.spanMs) }).spanMs
		left := map[*cursor]int{}
		for _, batch := range own {
			left[batch.from]++
		}
		for whole := true; whole && len(own) > 0; { // after the end of a sample that was cut short, companions would be missing
			first, seen := own[0], map[*cursor]bool{}
			for _, next := range own {
				if next.epoch != first.epoch || next.ms-first.ms-lingerMs > withinMs || seen[next.from] || next.follows(first) {
					break
				}
				seen[next.from] = true
			}
			n := float64(len(seen))
			for _, batch := range own[:len(seen)] {
				in(batch.of).add(company{1, 1 / n, (n - 1) * unseen}, 1)
				left[batch.from]--
				whole = whole && (left[batch.from] > 0 || !batch.from.behind())
			}
			own = own[len(seen):]
		}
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

// isBurst reports whether the offsets of a round are well above the mean, by more than chance explains.
func isBurst(grown, mean float64) bool { return grown > 1.5*mean+50 }

// estimateBursts fits two rates to the offsets of some rounds: the highest, and that between the bursts. Without any it returns nil.
func estimateBursts(grown, seconds []float64) (rates traffic.Distribution, period float64) {
	var all, elapsed, inBursts, burstTime, peak, bursts float64
	for i, n := range grown {
		all, elapsed = all+n, elapsed+seconds[i]
	}
	wasHigh := false
	for i, n := range grown {
		high := isBurst(n, all/elapsed*seconds[i])
		if high {
			inBursts, burstTime, peak = inBursts+n, burstTime+seconds[i], max(peak, n/seconds[i])
		}
		if high && !wasHigh {
			bursts++
		}
		wasHigh = high
	}
	if bursts == 0 {
		return nil, 0
	}
	base := (all - inBursts) / (elapsed - burstTime)
	percent := 100 * (all/elapsed - base) / (peak - base)
	rates = traffic.Distribution{{Value: peak, Weight: percent}, {Value: base, Weight: 100 - percent}}
	return rates, max(1, math.Round(elapsed/bursts))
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

package lag

import "time"

const growthSamples, growthInterval = 16, time.Minute

// growth has the end offsets of a partition in the last minutes. They show which records have waited longest, without a read.
type growth struct {
	ends    [growthSamples]int64 // the newest first
	sampled time.Time
	end     int64 // in the last round
	tail    tail
}

// with returns g, which may be nil, with the end offset of a round. It returns a new value if that has gone back: the partition was
// created again or truncated, and the timestamps that are kept under the old value are stale.
func (g *growth) with(end int64, now time.Time) *growth {
	if g == nil || end < g.end {
		g = new(growth)
	}
	if g.end = end; now.Sub(g.sampled) >= growthInterval {
		copy(g.ends[1:], g.ends[:])
		g.ends[0], g.sampled = end, now
	}
	return g
}

// waited counts the samples that had the record at an offset.
func (g *growth) waited(offset int64) (n int) {
	for n < growthSamples && g.ends[n] > offset {
		n++
	}
	return n
}

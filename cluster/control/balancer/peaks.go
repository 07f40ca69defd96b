package balancer

import (
	"time"

	"kserver/cluster/metadata"
)

const (
	// peakPeriod is how long a size is remembered at least. By default, a segment is closed after this time.
	peakPeriod = 7 * 24 * time.Hour
	// peakSegment is the default size of a segment.
	peakSegment = 1 << 30
)

// peaks holds the largest recent size of each partition. Retention and compaction make a partition grow
// and shrink for ever. A balancer that followed its current size would never stop moving replicas.
type peaks struct {
	began time.Time // of the current period
	sizes map[metadata.PartitionID]peak
}

// peak is the largest size in the current period, and in the one before.
type peak struct{ current, earlier int64 }

// next returns the empty peaks of the next plan.
func (p *peaks) next(now time.Time) peaks {
	next := peaks{began: p.began, sizes: make(map[metadata.PartitionID]peak, len(p.sizes))}
	if p.sizes == nil || now.Sub(p.began) >= peakPeriod {
		next.began = now
	}
	return next
}

// add notes the size of a partition, and returns its peak. Retention removes about a segment at a time, and
// compaction about half of a log. A partition that has lost more is not expected to grow back.
func (p *peaks) add(id metadata.PartitionID, bytes int64, before *peaks) int64 {
	is := before.sizes[id]
	if !p.began.Equal(before.began) {
		is = peak{earlier: is.current}
	}
	if is.current = max(is.current, bytes); is != (peak{}) {
		p.sizes[id] = is
	}
	return min(max(is.current, is.earlier), 2*bytes+peakSegment)
}

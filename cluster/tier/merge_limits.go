package tier

import (
	"time"

	"kserver/cluster/tier/manifest"
)

const (
	// mergedBytes bounds a merged segment, and so the memory of a merge. Reads download no more at once.
	mergedBytes = manifest.ChunkBytes
	// mergedSpan bounds the time between the uploads of its pieces. A segment expires as a whole, so it also spans no more than
	// the retention divided by spansPerRetention.
	mergedSpan        = 24 * time.Hour
	spansPerRetention = 24
	// minPieces is the number of segments that are worth a merge although the result may be merged again.
	minPieces = 8
)

// mergeLimits says which segments may become one.
type mergeLimits struct {
	bytes, spanMs int64
	from, upTo    int64 // the offsets of the pieces
	closed        bool  // no segment will join the last one
}

func (l *leader) mergeLimits() mergeLimits {
	cfg := l.log.Config()
	limits := mergeLimits{
		bytes: min(mergedBytes, int64(cfg.SegmentBytes)), spanMs: min(mergedSpan.Milliseconds(), cfg.SegmentMs),
		from: max(l.log.LogStartOffset(), l.merges.damaged), upTo: l.log.HighWatermark(),
	}
	if cfg.RetentionMs >= 0 {
		limits.spanMs = min(limits.spanMs, cfg.RetentionMs/spansPerRetention)
	}
	if cfg.RetentionBytes >= 0 {
		limits.bytes = min(limits.bytes, cfg.RetentionBytes/spansPerRetention)
	}
	limits.spanMs = max(limits.spanMs, 1)
	return limits
}

// choose returns the bounds of the first run of segments to merge, which are equal if there is none.
//
// The segments fall into groups, each of which is to become one segment in the end. A complete group is merged when no point ends in
// it. Before that, only many pieces of which none outweighs the rest are, so that a record is copied a few times at most.
func (limits mergeLimits) choose(segments []manifest.Segment, endsIn func(base, end int64) bool) (from, to int) {
	for ; from < len(segments); from = to {
		to = from + limits.group(segments[from:])
		group := segments[from:to]
		complete := to < len(segments) || limits.closed
		if complete && len(group) > 1 && !endsIn(group[0].Base, group[len(group)-1].End) {
			return from, to
		}
		for first, last := from, from; last < to; last++ {
			if last+1 < to && !endsIn(segments[last].End-1, segments[last].End+1) {
				continue
			}
			for first < last && segments[first].Bytes > bytesOf(segments[first+1:last+1]) {
				first++
			}
			if last+1-first >= minPieces {
				return first, last + 1
			}
			first = last + 1
		}
	}
	return 0, 0
}

// group returns how many of the first segments fit into one. That is at least 1.
func (limits mergeLimits) group(segments []manifest.Segment) int {
	first, size := segments[0], segments[0].Bytes
	for i, s := range segments[1:] {
		sameSpan := s.Uploaded/limits.spanMs == first.Uploaded/limits.spanMs
		if size += s.Bytes; size > limits.bytes || !sameSpan || first.Base < limits.from || s.End > limits.upTo {
			return i + 1
		}
	}
	return len(segments)
}

func bytesOf(segments []manifest.Segment) (n int64) {
	for _, s := range segments {
		n += s.Bytes
	}
	return n
}

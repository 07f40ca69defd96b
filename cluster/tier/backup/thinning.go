package backup

import (
	"slices"
	"time"

	"kserver/cluster/tier/manifest"
)

// slotOf returns the period in which one point of an age is enough. Each period is a multiple of the shorter ones, so the
// first point of a day has also been the first of its hour.
func slotOf(age time.Duration) time.Duration {
	switch {
	case age >= 48*time.Hour:
		return 24 * time.Hour
	case age >= time.Hour:
		return time.Hour
	case age >= 5*time.Minute:
		return time.Minute
	case age >= 10*time.Second:
		return time.Second
	}
	return 0
}

// maxBridges bounds the points that stay in addition to the first of each slot.
const maxBridges = 300

// Thin keeps the first point of each slot, and those that bridge a gap.
func (p *Points) Thin(now time.Time) {
	all, bridges := slices.Collect(p.Kept()), 0
	var kept []*Point
	for i, point := range p.History {
		slot := slotOf(now.Sub(point.Taken))
		switch {
		case len(kept) == 0 || i+1 == len(all) || !point.Taken.Truncate(slot).Equal(kept[len(kept)-1].Taken.Truncate(slot)):
		case bridges < maxBridges && point.bridges(kept[len(kept)-1], all[i+1]):
			bridges++
		default:
			continue
		}
		kept = append(kept, point)
	}
	p.History = kept
}

// bridges reports whether p continues a partition of the point before it with records that the point after it has lost. That is so
// for the last point before a wrong retention. It is not so for a topic that deletes its records sooner than points are taken.
func (p *Point) bridges(before, after *Point) bool {
	for id, marks := range p.Topics {
		for i, m := range marks {
			partition := manifest.Partition{TopicID: id, Index: int32(i)}
			had := before.Mark(partition).End
			if m.Start <= had && had < m.End && (had < after.Mark(partition).Start || after.Topics[id] == nil) {
				return true
			}
		}
	}
	return false
}

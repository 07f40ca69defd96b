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

// maxBridges bounds the points that stay in addition to the first of each slot. The oldest give way.
const maxBridges = 300

// Thin keeps the first point of each slot, and those that bridge a gap.
func (p *Points) Thin(now time.Time) {
	all := slices.Collect(p.Kept())
	var kept, bridges []*Point
	for i, point := range p.History {
		slot := slotOf(now.Sub(point.Taken))
		switch {
		case len(kept) == 0 || i+1 == len(all) || !point.Taken.Truncate(slot).Equal(kept[len(kept)-1].Taken.Truncate(slot)):
		case point.bridges(kept, all[i+1]):
			bridges = append(bridges, point)
		default:
			continue
		}
		kept = append(kept, point)
	}
	surplus := bridges[:max(0, len(bridges)-maxBridges)]
	p.History = slices.DeleteFunc(kept, func(point *Point) bool { return slices.Contains(surplus, point) })
}

// bridges reports whether p has records that neither the kept points before it nor the point after it have. That is so for the last
// point before a wrong retention. It is also so for each point of a partition that keeps its records for less than the interval, as
// a repartition topic does. So a partition does not count if it has lost records between two points twice in a row.
func (p *Point) bridges(kept []*Point, after *Point) bool {
	before := kept[len(kept)-1]
	for id, marks := range p.Topics {
		for i, m := range marks {
			partition := manifest.Partition{TopicID: id, Index: int32(i)}
			own := max(m.Start, before.Mark(partition).End)
			lost := own < m.End && (own < after.Mark(partition).Start || after.Topics[id] == nil)
			fleeting := len(kept) > 1 && before.skips(kept[len(kept)-2], partition) && p.skips(before, partition)
			if lost && !fleeting {
				return true
			}
		}
	}
	return false
}

// skips reports whether a partition has had records between an earlier point and p that neither has.
func (p *Point) skips(earlier *Point, of manifest.Partition) bool {
	return earlier.Topics[of.TopicID] != nil && p.Mark(of).Start > earlier.Mark(of).End
}

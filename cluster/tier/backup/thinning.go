package backup

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"kserver/cluster/metadata"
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

// A bridge is a point that stays beside the first of its slot, because it has records that its neighbours lack. The last point before
// a wrong retention is one. So is each point of a topic that keeps its records only for minutes, which must not crowd out the others.
const (
	bridgesPerTopic = 12
	maxBridges      = 300
)

// bridge is a point with the number of a topic's offsets that the next point has lost. rank is 0 for the topic's largest loss.
type bridge struct {
	point *Point
	lost  int64
	rank  int
}

// Thin keeps the first point of each slot, and the bridges before each topic's largest losses.
func (p *Points) Thin(now time.Time) {
	all, stays := slices.Collect(p.Kept()), map[*Point]bool{}
	bridges := map[metadata.UUID][]bridge{}
	// A topic's records are compared with the first point of the slot, or its own last bridge since. Another topic's may not stay.
	var before *Point
	lastBridge := map[metadata.UUID]*Point{}
	for i, point := range p.History {
		slot := slotOf(now.Sub(point.Taken))
		if before == nil || i+1 == len(all) || !point.Taken.Truncate(slot).Equal(before.Taken.Truncate(slot)) {
			stays[point], before = true, point
			clear(lastBridge)
			continue
		}
		for id := range point.Topics {
			previous := cmp.Or(lastBridge[id], before)
			if lost := point.lossAfter(id, previous, all[i+1]); lost > 0 {
				bridges[id], lastBridge[id] = append(bridges[id], bridge{point: point, lost: lost}), point
			}
		}
	}
	maps.Copy(stays, largest(bridges))
	p.History = slices.DeleteFunc(slices.Clone(p.History), func(point *Point) bool { return !stays[point] })
}

// lossAfter counts the offsets of a topic that p has and the point after it lacks, in the partitions where the point before it lacks
// some of them too.
func (p *Point) lossAfter(topic metadata.UUID, before, after *Point) (lost int64) {
	for i, m := range p.Topics[topic] {
		partition := manifest.Partition{TopicID: topic, Index: int32(i)}
		own, next := max(m.Start, before.Mark(partition).End), after.Mark(partition)
		if own < m.End && (own < next.Start || next.End < m.End) {
			lost += m.End - m.Start - max(0, min(m.End, next.End)-max(m.Start, next.Start))
		}
	}
	return lost
}

// largest chooses among the bridges of each topic. Every topic gets its first before any gets its second.
func largest(bridges map[metadata.UUID][]bridge) map[*Point]bool {
	newestFirst := func(a, b bridge) int { return b.point.Taken.Compare(a.point.Taken) }
	var ranked []bridge
	for _, own := range bridges {
		slices.SortFunc(own, func(a, b bridge) int { return cmp.Or(cmp.Compare(b.lost, a.lost), newestFirst(a, b)) })
		for rank, b := range own[:min(len(own), bridgesPerTopic)] {
			ranked = append(ranked, bridge{b.point, b.lost, rank})
		}
	}
	slices.SortFunc(ranked, func(a, b bridge) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(b.lost, a.lost), newestFirst(a, b))
	})
	chosen := map[*Point]bool{}
	for _, b := range ranked {
		if len(chosen) < maxBridges {
			chosen[b.point] = true
		}
	}
	return chosen
}

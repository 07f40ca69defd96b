package planner

import (
	"cmp"
	"slices"
	"sort"
)

// evenBytes exchanges large replicas of the brokers with the most bytes for small replicas of those with
// the fewest. The numbers of replicas stay even, in each topic and in total.
func (p *planner) evenBytes() {
	if p.TolerancePercent == 0 || len(p.active) == 0 {
		return
	}
	var mean int64
	for _, b := range p.active {
		mean += b.bytes / int64(len(p.active))
	}
	tolerance := max(mean/100*int64(p.TolerancePercent), p.ToleranceBytes)
	sorted := make([][]*partition, len(p.brokers))
	offers := func(from, to *broker) []*partition {
		if sorted[from.index] == nil {
			sorted[from.index] = bySize(from.movable.parts, (*partition).weight)
		}
		return slices.DeleteFunc(slices.Clone(sorted[from.index]), func(part *partition) bool { return !p.canEven(part, from, to) })
	}
	level(p.active, func(b *broker) figure { return figure{b.bytes} }, figure{tolerance}, func(from, to *broker) bool {
		if !from.movable.reach(from, to) {
			return false
		}
		// The narrower searches may hit on a pair that this one passes over. They must not wake a cluster that is at rest.
		all := exchange{from: from, to: to, large: offers(from, to), small: offers(to, from)}
		if large, _ := p.find(&all); large == nil {
			return false
		}
		planned := len(p.moves)
		uneven := func() bool { return from.bytes > mean && to.bytes < mean && from.bytes-to.bytes > tolerance }
		for _, e := range all.keepingTopics() {
			for (len(p.moves) == planned || uneven()) && p.exchangeOnce(e) {
			}
		}
		return len(p.moves) > planned
	})
}

// exchange holds the replicas that two brokers can give each other, smallest first.
type exchange struct {
	from, to     *broker
	large, small []*partition // of from, and of to
	// onlySpare restricts it to the replicas that their topics can spare, and onlyPairs to moves in both directions.
	onlySpare, onlyPairs bool
}

// keepingTopics divides an exchange into those that keep each topic spread as evenly: one for the replicas that
// the two brokers can spare, and then one within each topic.
func (e *exchange) keepingTopics() []*exchange {
	spare := &exchange{from: e.from, to: e.to, onlySpare: true}
	parts, byTopic := []*exchange{spare}, map[int]*exchange{}
	for _, part := range e.large {
		if part.spare(e.from, e.to) {
			spare.large = append(spare.large, part)
		}
		if byTopic[part.topic] == nil {
			byTopic[part.topic] = &exchange{from: e.from, to: e.to, onlyPairs: true}
			parts = append(parts, byTopic[part.topic])
		}
		byTopic[part.topic].large = append(byTopic[part.topic].large, part)
	}
	for _, part := range e.small {
		if part.spare(e.to, e.from) {
			spare.small = append(spare.small, part)
		}
		if within := byTopic[part.topic]; within != nil {
			within.small = append(within.small, part)
		}
	}
	slices.Reverse(parts[1:]) // the topics with the largest replicas first
	return parts
}

// exchangeOnce plans the move or the exchange that best closes the difference, and reports whether to try again.
func (p *planner) exchangeOnce(e *exchange) bool {
	large, small := p.find(e)
	if large == nil {
		return false
	}
	// Earlier moves may have used a replica, or what its topic could spare. To drop it only now keeps a plan linear.
	fit := func(part *partition, from, to *broker) bool {
		return !part.moved && (!e.onlySpare || part.spare(from, to))
	}
	largeFits, smallFits := fit(large, e.from, e.to), small == nil || fit(small, e.to, e.from)
	if largeFits && smallFits {
		p.move(large, e.from, e.to, EvenBytes)
		if p.moves[len(p.moves)-1].Paired = small != nil; small != nil {
			p.move(small, e.to, e.from, EvenBytes)
		}
	}
	if !largeFits || large.moved {
		e.large = drop(e.large, large)
	}
	if small != nil && (!smallFits || small.moved) {
		e.small = drop(e.small, small)
	}
	return true
}

// find returns the replicas to exchange, or nil if none are worthwhile. small is nil for a single move.
func (p *planner) find(e *exchange) (large, small *partition) {
	if e.from.replicas > e.to.replicas && !e.onlyPairs { // then one move leaves the numbers of replicas as even as they are
		if i := nearest(e.large, e.ideal()); i >= 0 && e.worthwhile(e.large[i].weight(), 0) && p.fitsAtPeak(e.large[i], e.to) {
			return e.large[i], nil
		}
	}
	if len(e.large) == 0 || len(e.small) == 0 {
		return nil, nil
	}
	// The cheapest exchange uses the smallest replica. Larger pairs are tried if that one is not worthwhile.
	for _, large := range e.large[max(0, atLeast(e.large, e.ideal()+e.small[0].weight())-1):] {
		small := e.small[nearest(e.small, large.weight()-e.ideal())]
		if e.worthwhile(large.weight(), small.weight()) && p.fitsAtPeak(large, e.to) && p.fitsAtPeak(small, e.from) {
			return large, small
		}
	}
	return nil, nil
}

// drop removes a partition from a list that bySize has sorted by weight. It shifts the shorter side.
func drop(sorted []*partition, part *partition) []*partition {
	at, _ := slices.BinarySearchFunc(sorted, part, func(a, b *partition) int {
		return cmp.Or(cmp.Compare(a.weight(), b.weight()), cmp.Compare(a.index, b.index))
	})
	if at < len(sorted)/2 {
		copy(sorted[1:], sorted[:at])
		return sorted[1:]
	}
	return slices.Delete(sorted, at, at+1)
}

// ideal returns the number of bytes that would make the two brokers equal.
func (e *exchange) ideal() int64 { return (e.from.bytes - e.to.bytes) / 2 }

// worthwhile reports whether an exchange of replicas with these sizes gains enough for the bytes that it
// copies, and does not merely reverse the difference. It must also gain its share of the difference: if one
// huge partition is the cause, shuffling all the tiny ones does not help.
func (e *exchange) worthwhile(large, small int64) bool {
	gain := large - small
	return gain > 0 && gain >= (large+small)/10 && gain >= e.ideal()/int64(e.from.replicas) && gain <= e.ideal()+e.ideal()/2
}

// nearest returns the index of the partition whose size is closest to bytes, or -1 if there is none.
func nearest(sorted []*partition, bytes int64) int {
	i := atLeast(sorted, bytes)
	if i == len(sorted) || i > 0 && bytes-sorted[i-1].weight() < sorted[i].weight()-bytes {
		return i - 1
	}
	return i
}

// atLeast returns the index of the first partition that has at least this size.
func atLeast(sorted []*partition, bytes int64) int {
	return sort.Search(len(sorted), func(i int) bool { return sorted[i].weight() >= bytes })
}

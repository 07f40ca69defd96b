package planner

import (
	"slices"
	"sort"
)

// evenBytes exchanges large replicas of the brokers with the most bytes for small replicas of those with
// the fewest. The numbers of replicas stay even.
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
			sorted[from.index] = bySize(from.movable, (*partition).weight)
		}
		return slices.DeleteFunc(slices.Clone(sorted[from.index]), func(part *partition) bool { return !p.canMove(part, from, to) })
	}
	p.level(func(b *broker) int64 { return b.bytes }, tolerance, func(from, to *broker) bool {
		e := exchange{from: from, to: to, large: offers(from, to), small: offers(to, from)}
		planned := len(p.moves)
		for p.exchangeOnce(&e) && from.bytes > mean && to.bytes < mean && from.bytes-to.bytes > tolerance {
		}
		return len(p.moves) > planned
	})
}

// exchange holds the replicas that two brokers can give each other, smallest first.
type exchange struct {
	from, to     *broker
	large, small []*partition // of from, and of to
}

// exchangeOnce plans the move or the exchange that best closes the difference, if any is worthwhile.
func (p *planner) exchangeOnce(e *exchange) bool {
	if e.from.replicas > e.to.replicas { // then one move leaves the numbers of replicas as even as they are
		if i := nearest(e.large, e.ideal()); i >= 0 && e.worthwhile(e.large[i].weight(), 0) && p.fitsAtPeak(e.large[i], e.to) {
			p.move(e.large[i], e.from, e.to, EvenBytes)
			e.large = slices.Delete(e.large, i, i+1)
			return true
		}
	}
	if len(e.large) == 0 || len(e.small) == 0 {
		return false
	}
	// The cheapest exchange uses the smallest replica. Larger pairs are tried if that one is not worthwhile.
	for i := max(0, atLeast(e.large, e.ideal()+e.small[0].weight())-1); i < len(e.large); i++ {
		large := e.large[i]
		j := nearest(e.small, large.weight()-e.ideal())
		small := e.small[j]
		if e.worthwhile(large.weight(), small.weight()) && p.fitsAtPeak(large, e.to) && p.fitsAtPeak(small, e.from) {
			p.move(large, e.from, e.to, EvenBytes)
			p.moves[len(p.moves)-1].Paired = true
			p.move(small, e.to, e.from, EvenBytes)
			e.large, e.small = slices.Delete(e.large, i, i+1), slices.Delete(e.small, j, j+1)
			return true
		}
	}
	return false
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

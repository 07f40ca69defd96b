package planner

import (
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
		return slices.DeleteFunc(slices.Clone(sorted[from.index]), func(part *partition) bool {
			return !p.canEven(part, from, to) || (part.Held && part.leader() == from)
		})
	}
	level(p.active, func(b *broker) figure { return figure{b.bytes} }, figure{tolerance}, func(from, to *broker) bool {
		if !from.movable.reach(from, to) {
			return false
		}
		planned := len(p.moves)
		uneven := func() bool {
			return len(p.moves) == planned || (from.bytes > mean && to.bytes < mean && from.bytes-to.bytes > tolerance)
		}
		for _, e := range newExchanges(from, to, offers(from, to), offers(to, from)) {
			for uneven() && p.exchangeOnce(e) {
			}
		}
		return len(p.moves) > planned
	})
}

// exchange holds the replicas that two brokers can give each other, smallest first.
type exchange struct {
	from, to     *broker
	large, small []*partition // of from, and of to
	oneTopic     bool
}

// newExchanges returns the exchanges that keep each topic spread as evenly: one for the replicas that the
// two brokers can spare, and one within each topic, the largest first.
func newExchanges(from, to *broker, large, small []*partition) []*exchange {
	all, byTopic := []*exchange{{from: from, to: to, large: large, small: small}}, map[int]*exchange{}
	for _, part := range large {
		if byTopic[part.topic] == nil {
			byTopic[part.topic] = &exchange{from: from, to: to, oneTopic: true}
			all = append(all, byTopic[part.topic])
		}
		byTopic[part.topic].large = append(byTopic[part.topic].large, part)
	}
	for _, part := range small {
		if e := byTopic[part.topic]; e != nil {
			e.small = append(e.small, part)
		}
	}
	slices.Reverse(all[1:])
	return all
}

// refresh drops the replicas that earlier moves have made unfit.
func (e *exchange) refresh() {
	unfit := func(from, to *broker) func(*partition) bool {
		return func(part *partition) bool { return part.moved || !(e.oneTopic || part.spare(from, to)) }
	}
	e.large, e.small = slices.DeleteFunc(e.large, unfit(e.from, e.to)), slices.DeleteFunc(e.small, unfit(e.to, e.from))
}

// exchangeOnce plans the move or the exchange that best closes the difference, if any is worthwhile.
func (p *planner) exchangeOnce(e *exchange) bool {
	e.refresh()
	if e.from.replicas > e.to.replicas && !e.oneTopic { // then one move leaves the numbers of replicas as even as they are
		if i := nearest(e.large, e.ideal()); i >= 0 && e.worthwhile(e.large[i].weight(), 0) && p.fitsAtPeak(e.large[i], e.to) {
			p.move(e.large[i], e.from, e.to, EvenBytes)
			return true
		}
	}
	if len(e.large) == 0 || len(e.small) == 0 {
		return false
	}
	// The cheapest exchange uses the smallest replica. Larger pairs are tried if that one is not worthwhile.
	for _, large := range e.large[max(0, atLeast(e.large, e.ideal()+e.small[0].weight())-1):] {
		small := e.small[nearest(e.small, large.weight()-e.ideal())]
		if e.worthwhile(large.weight(), small.weight()) && p.fitsAtPeak(large, e.to) && p.fitsAtPeak(small, e.from) {
			p.move(large, e.from, e.to, EvenBytes)
			p.moves[len(p.moves)-1].Paired = true
			p.move(small, e.to, e.from, EvenBytes)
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

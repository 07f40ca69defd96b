package planner

import "slices"

// sample is how many of a broker's replicas are compared for one move. Comparing all of them would
// make the time of a plan quadratic in the number of partitions.
const sample = 32

// spreadTopics evens out the replicas of each topic. Of the brokers that have equally many, the one with the
// most replicas in total gives first, and the one with the fewest takes first.
func (p *planner) spreadTopics() {
	if !p.SpreadTopics {
		return
	}
	for topic, parts := range p.topics {
		if !p.uneven(parts) {
			continue
		}
		held := make([]offers, len(p.brokers))
		for _, part := range parts {
			for _, b := range part.on {
				if part.settled() {
					held[b.index].add(part)
				}
			}
		}
		figureOf := func(b *broker) figure { return figure{int64(b.topics[topic].replicas), int64(b.replicas)} }
		level(p.active, figureOf, firstByOne, func(from, to *broker) bool {
			return p.moveOne(&held[from.index], from, to, SpreadTopic)
		})
	}
}

// uneven reports whether two active brokers' replicas of a topic differ by more than one.
func (p *planner) uneven(topic []*partition) bool {
	most := 0
	for _, part := range topic {
		for _, b := range part.on {
			most = max(most, b.topics[part.topic].replicas)
		}
	}
	return most > 1 && slices.ContainsFunc(p.active, func(b *broker) bool { return b.topics[topic[0].topic].replicas+1 < most })
}

// evenReplicas moves replicas from the brokers that have the most to those that have the fewest.
func (p *planner) evenReplicas() {
	level(p.active, func(b *broker) figure { return figure{int64(b.replicas)} }, firstByOne, func(from, to *broker) bool {
		return p.moveOne(&from.movable, from, to, EvenReplicas)
	})
}

// moveOne moves one of the offers between two brokers, and reports whether any could move.
func (p *planner) moveOne(o *offers, from, to *broker, reason Reason) bool {
	if !o.reach(from, to) {
		return false
	}
	part := p.pick(o, from, to)
	if part != nil {
		p.move(part, from, to, reason)
	}
	return part != nil
}

// offers holds settled partitions of one broker. It may include some that have moved in this round.
type offers struct {
	parts  []*partition
	cursor int // where the next search starts
	// reached caches the results of reach, by rack.
	reached map[int]bool
}

// reach reports whether the racks let any offer move to a broker. They let none leave its rack in the usual cluster,
// which has a replica in each.
func (o *offers) reach(from, to *broker) bool {
	if _, known := o.reached[to.rack]; !known {
		if o.reached == nil {
			o.reached = map[int]bool{}
		}
		o.reached[to.rack] = slices.ContainsFunc(o.parts, func(part *partition) bool { return part.keepsRacks(from, to) })
	}
	return o.reached[to.rack]
}

func (o *offers) add(part *partition) { o.parts = append(o.parts, part) }

// pick returns the partition to move between two brokers, or nil if none can move. Its choice also
// spreads each topic, the leaders and the bytes, which leaves less to do for the later goals.
func (p *planner) pick(o *offers, from, to *broker) (best *partition) {
	difference := max(1, from.replicas-to.replicas)
	wantLeader := (from.leaders-to.leaders)*from.replicas > difference*from.leaders
	wantBytes := (from.bytes - to.bytes) / int64(difference)
	var lowest [3]int64
	tried := 0
	// If few partitions can move, it settles for fewer choices: a search for all of them would visit the whole list each time.
	for found := 0; tried < len(o.parts) && found < sample && (found == 0 || tried < 8*sample); tried++ {
		// The stride visits all topics early, although the list is sorted by topic.
		o.cursor = (o.cursor + stride) % len(o.parts)
		part := o.parts[o.cursor]
		if !p.canEven(part, from, to) || !part.spare(from, to) {
			continue
		}
		found++
		cost := [...]int64{
			int64(3 * to.topics[part.topic].replicas / from.topics[part.topic].replicas),
			max(part.weight()-wantBytes, wantBytes-part.weight()) / (max(wantBytes, 0)/4 + 1),
			oneIf((part.leader() == from) != wantLeader),
		}
		if best == nil || slices.Compare(cost[:], lowest[:]) < 0 {
			best, lowest = part, cost
		}
		if lowest == [3]int64{} {
			break
		}
	}
	if tried > len(o.parts)/4 {
		o.parts = slices.DeleteFunc(o.parts, func(part *partition) bool { return part.moved })
	}
	return best
}

// spare reports whether the move of a replica between two brokers leaves its topic spread at least as evenly.
func (part *partition) spare(from, to *broker) bool {
	return from.topics[part.topic].replicas > to.topics[part.topic].replicas
}

// stride is a prime above any number of replicas on a broker, so that its multiples reach every position.
const stride = 1_000_000_007

func oneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

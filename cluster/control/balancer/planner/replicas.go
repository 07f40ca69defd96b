package planner

import "slices"

// sample is how many of a broker's replicas are compared for one move. Comparing all of them would
// make the time of a plan quadratic in the number of partitions.
const sample = 32

// evenReplicas moves replicas from the brokers that have the most to those that have the fewest.
func (p *planner) evenReplicas() {
	p.level(func(b *broker) int64 { return int64(b.replicas) }, 1, func(from, to *broker) bool {
		part := p.pick(from, to)
		if part != nil {
			p.move(part, from, to, EvenReplicas)
		}
		return part != nil
	})
}

// pick returns the partition to move between two brokers, or nil if none can move. Its choice also
// spreads each topic, the leaders and the bytes, which leaves less to do for the later goals.
func (p *planner) pick(from, to *broker) (best *partition) {
	difference := from.replicas - to.replicas
	wantLeader := (from.leaders-to.leaders)*from.replicas > difference*from.leaders
	wantBytes := (from.bytes - to.bytes) / int64(difference)
	var lowest [3]int64
	tried := 0
	for found := 0; tried < len(from.movable) && found < sample; tried++ {
		// The stride visits all topics early, although the list is sorted by topic.
		from.cursor = (from.cursor + stride) % len(from.movable)
		part := from.movable[from.cursor]
		if !p.canMove(part, from, to) {
			continue
		}
		found++
		cost := [...]int64{
			int64(min(3, 3*to.topics[part.topic]/from.topics[part.topic])),
			max(part.weight()-wantBytes, wantBytes-part.weight()) / (max(wantBytes, 0)/4 + 1),
			oneIf((part.on[0] == from) != wantLeader),
		}
		if best == nil || slices.Compare(cost[:], lowest[:]) < 0 {
			best, lowest = part, cost
		}
		if lowest == [3]int64{} {
			break
		}
	}
	if tried > 4*sample {
		from.movable = slices.DeleteFunc(from.movable, func(part *partition) bool { return part.moved })
	}
	return best
}

// stride is a prime above any number of replicas on a broker, so that its multiples reach every position.
const stride = 1_000_000_007

func oneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

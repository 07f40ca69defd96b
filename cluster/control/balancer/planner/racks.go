package planner

import "slices"

// spreadRacks moves one replica of each partition that has two more replicas in one rack than in another, or
// says why it cannot. It moves none while only some brokers have a rack: the racks that are known first would
// otherwise draw the replicas of the others.
func (p *planner) spreadRacks() {
	if !slices.ContainsFunc(p.brokers, func(b *broker) bool { return b.Rack != p.brokers[0].Rack }) {
		return
	}
	incomplete := slices.ContainsFunc(p.brokers, func(b *broker) bool { return b.Rack == "" && !b.evacuated() })
	for i := range p.partitions {
		part := &p.partitions[i]
		if part.moved || !part.stable() {
			continue
		}
		from, to, obstacle := p.spread(part)
		switch {
		case obstacle == NoBroker:
			continue
		case part.Pin == Excluded:
			obstacle = IsExcluded
		case part.Pin == Pinned:
			obstacle = IsPinned
		case incomplete:
			obstacle = NoRack
		case obstacle == "":
			p.move(part, from, to, SpreadRacks)
			continue
		}
		p.stuck = append(p.stuck, Stuck{part.index, from.ID, SpreadRacks, obstacle})
	}
}

// spread returns the move that spreads a partition better. The obstacle is NoBroker if the racks allow no better spread.
func (p *planner) spread(part *partition) (from, to *broker, obstacle Obstacle) {
	better := func(b *broker) bool {
		return !b.evacuated() && !slices.Contains(part.on, b) && part.inRack(b, from) < part.inRack(from, from)
	}
	if from = part.mostCrowded(func(b *broker) bool { return b.State == Active }); from != nil {
		if to, obstacle = p.target(part, from, better); obstacle != NoBroker {
			return from, to, obstacle
		}
	}
	if from = part.mostCrowded(anyBroker); from != nil && slices.ContainsFunc(p.brokers, better) {
		return from, nil, IsClosed
	}
	return nil, nil, NoBroker
}

// mostCrowded returns the suitable broker that shares its rack with the most other replicas of the
// partition, or nil if none shares its rack.
func (part *partition) mostCrowded(suitable func(*broker) bool) (crowded *broker) {
	others := 0
	for _, b := range part.on {
		n := part.inRack(b, b)
		if suitable(b) && n > 0 && (n > others || n == others && b.replicas >= crowded.replicas) {
			crowded, others = b, n
		}
	}
	return crowded
}

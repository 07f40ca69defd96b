package planner

import "slices"

// leader returns the preferred leader: the first replica that may lead.
func (part *partition) leader() *broker {
	return part.on[max(0, slices.IndexFunc(part.on, part.inLeaderRacks))]
}

func (part *partition) inLeaderRacks(b *broker) bool {
	return slices.Contains(part.LeaderRacks, b.Rack)
}

// mayLead reports whether a broker that has a replica could be made the preferred leader.
func (part *partition) mayLead(b *broker) bool {
	return b.State == Active && (part.inLeaderRacks(b) || !part.inLeaderRacks(part.leader()))
}

// strands reports whether a move would take the partition's last replica out of its LeaderRacks.
func (part *partition) strands(from, to *broker) bool {
	stays := func(b *broker) bool { return b != from && part.inLeaderRacks(b) }
	return part.inLeaderRacks(from) && !part.inLeaderRacks(to) && !slices.ContainsFunc(part.on, stays)
}

// listLeadersFirst moves the preferred leader to the front where LeaderRacks has passed the first replica over.
// That changes no leader, but Kafka's tools take the first replica for the preferred one.
func (p *planner) listLeadersFirst() {
	for i := range p.partitions {
		if part := &p.partitions[i]; part.leader() != part.on[0] && part.settled() {
			p.promote(part, part.leader(), PreferRacks)
		}
	}
}

// spreadLeaders evens out the preferred leaders of each topic.
func (p *planner) spreadLeaders() { p.levelTopics(firstByOne) }

// evenLeaders evens out the brokers' total numbers of preferred leaders. A broker can give away the leader of a topic
// only if it has more of them than the other, or gets one back. Chains across topics do the first, and chains
// within a topic the second.
func (p *planner) evenLeaders() {
	if slices.ContainsFunc(p.partitions, func(part partition) bool { return part.Held }) {
		return // the numbers are uneven on purpose, and to make up for that could move traffic back
	}
	g := newLeaderGraph(slices.Concat(p.topics...))
	g.allows = func(part *partition, from, to *broker) bool {
		return from.topics[part.topic].leaders > to.topics[part.topic].leaders
	}
	p.levelLeaders(g, func(b *broker) figure { return figure{int64(b.leaders)} }, firstByOne)
	if len(p.moves) == 0 {
		p.levelTopics(bothByOne)
	}
}

func (p *planner) levelTopics(gap figure) {
	for topic, parts := range p.topics {
		if len(parts) > 1 {
			figureOf := func(b *broker) figure { return figure{int64(b.topics[topic].leaders), int64(b.leaders)} }
			p.levelLeaders(newLeaderGraph(parts), figureOf, gap)
		}
	}
}

// levelLeaders evens out a figure by reordering replicas. Two brokers may have no partition in common. A chain
// of brokers then passes one leadership along.
func (p *planner) levelLeaders(g *leaderGraph, figureOf func(*broker) figure, gap figure) {
	level(g.brokers, figureOf, gap, func(from, to *broker) bool {
		chain := g.path(from, to)
		for i, part := range chain {
			next := to
			if i+1 < len(chain) {
				next = chain[i+1].leader()
			}
			p.promote(part, next, EvenLeaders)
			p.moves[len(p.moves)-1].Paired = next != to
		}
		return len(chain) > 0
	})
}

// promote makes one of the partition's brokers its first replica. The others keep their order.
func (p *planner) promote(part *partition, b *broker, reason Reason) {
	part.countLeader(-1)
	at := slices.Index(part.on, b)
	d := part.in[at]
	copy(part.on[1:], part.on[:at])
	copy(part.in[1:], part.in[:at])
	part.on[0], part.in[0] = b, d
	part.countLeader(1)
	p.record(part, reason)
}

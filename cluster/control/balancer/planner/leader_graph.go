package planner

import "slices"

// leaderGraph has an edge from each broker to the brokers to which it can give the leadership of a partition.
type leaderGraph struct {
	brokers []*broker
	next    map[*broker][]*broker       // has a key for each of brokers
	edges   map[[2]*broker][]*partition // by leader and follower
	// allows restricts the edges further, unless it is nil. A partition that it rejects is not tried again.
	allows func(part *partition, from, to *broker) bool
	// reached is the result of the last search that failed. It started at origin, and is valid until an edge is used.
	origin  *broker
	reached map[*broker]*partition
}

func newLeaderGraph(parts []*partition) *leaderGraph {
	g := &leaderGraph{next: map[*broker][]*broker{}, edges: map[[2]*broker][]*partition{}}
	for _, part := range parts {
		leader := part.leader()
		if part.Held || leader.State != Active || !part.settled() {
			continue
		}
		for _, b := range part.on {
			if _, known := g.next[b]; !known && part.mayLead(b) {
				g.brokers, g.next[b] = append(g.brokers, b), nil
			}
		}
		for _, b := range part.on {
			if pair := [2]*broker{leader, b}; b != leader && part.mayLead(b) {
				if g.edges[pair] = append(g.edges[pair], part); len(g.edges[pair]) == 1 {
					g.next[leader] = append(g.next[leader], b)
				}
			}
		}
	}
	return g
}

// edge returns a partition whose leadership can pass directly from one broker to another, or nil.
func (g *leaderGraph) edge(from, to *broker) *partition {
	pair := [2]*broker{from, to}
	for _, part := range g.edges[pair] {
		if !part.moved && (g.allows == nil || g.allows(part, from, to)) {
			return part
		}
		g.edges[pair] = g.edges[pair][1:]
	}
	return nil
}

// path returns the partitions of a shortest chain between two brokers, or nil if there is none.
func (g *leaderGraph) path(from, to *broker) (chain []*partition) {
	if g.origin != from || g.reached[to] != nil {
		g.search(from, to)
	}
	if g.reached[to] == nil {
		return nil
	}
	for b := to; b != from; b = g.reached[b].leader() {
		chain = append(chain, g.reached[b])
	}
	g.origin = nil
	slices.Reverse(chain)
	return chain
}

// search visits the brokers breadth first until it reaches to. It notes the partition that led to each.
func (g *leaderGraph) search(from, to *broker) {
	g.origin, g.reached = from, map[*broker]*partition{}
	arrives := func(b *broker) bool {
		g.reached[to] = g.edge(b, to)
		return g.reached[to] != nil
	}
	if arrives(from) {
		return
	}
	for queue := []*broker{from}; len(queue) > 0; queue = queue[1:] {
		for _, next := range g.next[queue[0]] {
			if next == from || g.reached[next] != nil {
				continue
			}
			if part := g.edge(queue[0], next); part != nil {
				if g.reached[next], queue = part, append(queue, next); arrives(next) {
					return
				}
			}
		}
	}
}

package planner

import "slices"

// evenLeaders reorders replicas, so that each broker is the preferred leader of equally many partitions.
// Two brokers may have no partition in common. A chain of brokers then passes one leadership along.
func (p *planner) evenLeaders() {
	g := newLeaderGraph(p)
	p.level(func(b *broker) int64 { return int64(b.leaders) }, 1, func(from, to *broker) bool {
		chain := g.path(from, to)
		for i, part := range chain {
			next := to
			if i+1 < len(chain) {
				next = chain[i+1].on[0]
			}
			part.promote(next)
			p.record(part, EvenLeaders)
			p.moves[len(p.moves)-1].Paired = next != to
		}
		return len(chain) > 0
	})
}

// promote makes one of the partition's brokers its preferred leader. The others keep their order.
func (part *partition) promote(b *broker) {
	part.on[0].leaders--
	b.leaders++
	at := slices.Index(part.on, b)
	d := part.in[at]
	copy(part.on[1:], part.on[:at])
	copy(part.in[1:], part.in[:at])
	part.on[0], part.in[0] = b, d
}

// leaderGraph has an edge from each broker to the active followers of the partitions that it can give away.
type leaderGraph struct {
	active []*broker
	edges  []map[*broker][]*partition // by the index of the leader
	// reached is the result of the last search that failed. It started at origin, and is valid until an edge is used.
	origin  *broker
	reached map[*broker]*partition
}

func newLeaderGraph(p *planner) *leaderGraph {
	g := &leaderGraph{active: p.active, edges: make([]map[*broker][]*partition, len(p.brokers))}
	for _, leader := range p.active {
		edges := map[*broker][]*partition{}
		for _, part := range leader.movable {
			if part.on[0] != leader {
				continue
			}
			for _, follower := range part.on[1:] {
				edges[follower] = append(edges[follower], part)
			}
		}
		g.edges[leader.index] = edges
	}
	return g
}

// edge returns a partition whose leadership can pass directly from one broker to another, or nil.
func (g *leaderGraph) edge(from, to *broker) *partition {
	edges := g.edges[from.index]
	for len(edges[to]) > 0 && edges[to][0].moved {
		edges[to] = edges[to][1:]
	}
	if len(edges[to]) == 0 {
		return nil
	}
	return edges[to][0]
}

// path returns the partitions of a shortest chain between two brokers, or nil if there is none.
func (g *leaderGraph) path(from, to *broker) (chain []*partition) {
	if g.origin != from || g.reached[to] != nil {
		g.search(from, to)
	}
	if g.reached[to] == nil {
		return nil
	}
	for b := to; b != from; b = g.reached[b].on[0] {
		chain = append(chain, g.reached[b])
	}
	g.origin = nil
	slices.Reverse(chain)
	return chain
}

// search visits the brokers breadth first until it reaches to. It notes the partition that led to each.
func (g *leaderGraph) search(from, to *broker) {
	g.origin, g.reached = from, map[*broker]*partition{}
	if part := g.edge(from, to); part != nil {
		g.reached[to] = part
		return
	}
	for queue := []*broker{from}; len(queue) > 0; queue = queue[1:] {
		for _, next := range g.active {
			if next == from || g.reached[next] != nil {
				continue
			}
			if part := g.edge(queue[0], next); part != nil {
				g.reached[next], queue = part, append(queue, next)
				if last := g.edge(next, to); last != nil && next != to {
					g.reached[to] = last
				}
				if g.reached[to] != nil {
					return
				}
			}
		}
	}
}

package placement

import "slices"

// Broker is a broker that has replicas or may get some.
type Broker struct {
	ID    int32
	Rack  string // empty for none
	State State
	// Preferred brokers get the first replica of a partition, which is to lead it, before other active brokers.
	Preferred bool
}

// State says whether a broker gets new replicas and keeps its old ones.
type State int8

const (
	// Active brokers get new replicas.
	Active State = iota
	// Fenced brokers get a new replica only if no active broker gives an equally good spread over the racks.
	Fenced
	// Closed brokers keep their replicas and get no new ones. A broker that is not listed is closed and has no rack.
	Closed
	// Leaving brokers lose their replicas. Each replacement takes the same position in the list.
	Leaving
)

// Partition holds a partition's current replicas and its desired replication factor.
type Partition struct {
	// Replicas is empty for a new partition.
	Replicas []int32
	// Factor is the number of replicas wanted; 0 keeps the present number.
	Factor int
	// OutOfSync are the replicas that are removed first if there are too many.
	OutOfSync []int32
}

// Place returns the replicas for each partition of one topic. Pass the partitions that need no change
// as well: the others are placed around them. A list is shorter than wanted if too few brokers can take
// a replica. If brokers are equally good, the one listed first in brokers is chosen.
//
// Place does not modify or retain its arguments. The caller must add the result to cluster before it
// places another topic. Each new replica takes time proportional to the number of brokers.
func Place(brokers []Broker, cluster Load, topic []Partition) [][]int32 {
	p := newPlacer(brokers, cluster)
	rows := make([]row, len(topic))
	for i, partition := range topic {
		rows[i] = p.existing(partition.Replicas)
	}
	widest := 0
	for i, partition := range topic {
		if partition.Factor > 0 {
			rows[i] = p.resize(rows[i], partition)
		}
		widest = max(widest, len(rows[i]))
	}
	// All leaders are placed first, then all second replicas, and so on: later replicas compensate for any
	// imbalance in the earlier ones.
	for at := range widest {
		for _, r := range rows {
			if at < len(r) && r[at].node == nil {
				p.fill(r, at)
			}
		}
	}
	for p.level(rows, widest) {
	}
	placed := make([][]int32, len(rows))
	for i, r := range rows {
		p.chooseSuccessor(r)
		placed[i] = r.ids()
	}
	return placed
}

// node is a broker with its share of the topic and of the cluster.
type node struct {
	Broker
	rack                            int // the same number for the same rack
	leaders, replicas               int // of the topic
	clusterLeaders, clusterReplicas int
	taken                           bool // during best: the partition has a replica here
}

// slot is a position in the replica list of a partition.
type slot struct {
	node  *node // nil while vacant
	added bool  // chosen by this call, so it can still be changed at no cost
}

// row is the replica list of a partition.
type row []slot

// inRack counts the replicas in the rack of n, without the one at position except.
func (r row) inRack(n *node, except int) (count int) {
	for at, s := range r {
		if at != except && s.node != nil && s.node.rack == n.rack {
			count++
		}
	}
	return count
}

func (r row) ids() []int32 {
	ids := make([]int32, 0, len(r))
	for _, s := range r {
		if s.node != nil {
			ids = append(ids, s.node.ID)
		}
	}
	return ids
}

// placer is the state of one call of Place.
type placer struct {
	cluster    Load
	nodes      map[int32]*node
	racks      map[string]int
	candidates []*node            // the brokers that can get new replicas
	successors map[succession]int // of the topic
	inRack     []int              // during best: the partition's other replicas, by rack
}

func newPlacer(brokers []Broker, cluster Load) *placer {
	p := &placer{cluster: cluster, nodes: make(map[int32]*node, len(brokers)), racks: map[string]int{}, successors: map[succession]int{}}
	for _, b := range brokers {
		if n := p.node(b); b.State == Active || b.State == Fenced {
			p.candidates = append(p.candidates, n)
		}
	}
	return p
}

// node returns the node with the id of b, and creates it from b if there is none.
func (p *placer) node(b Broker) *node {
	if p.nodes[b.ID] == nil {
		if _, ok := p.racks[b.Rack]; !ok || b.Rack == "" {
			p.racks[b.Rack], p.inRack = len(p.inRack), append(p.inRack, 0)
		}
		p.nodes[b.ID] = &node{
			Broker: b, rack: p.racks[b.Rack], clusterLeaders: p.cluster.leaders[b.ID], clusterReplicas: p.cluster.replicas[b.ID],
		}
	}
	return p.nodes[b.ID]
}

// existing counts the replicas that a partition has. Those of leaving brokers become vacant slots.
func (p *placer) existing(replicas []int32) row {
	r := make(row, len(replicas))
	for at, id := range replicas {
		if n := p.node(Broker{ID: id, State: Closed}); n.State != Leaving {
			r[at].node = n
		}
	}
	p.count(r, 1)
	return r
}

// count adds a partition to the counts of the topic, or with -1 subtracts it.
func (p *placer) count(r row, sign int) {
	for at, s := range r {
		if s.node == nil {
			continue
		}
		s.node.replicas += sign
		if at == 0 {
			s.node.leaders += sign
		} else if at == 1 && r[0].node != nil {
			p.successors[succession{r[0].node.ID, s.node.ID}] += sign
		}
	}
}

func (p *placer) set(r row, at int, n *node) {
	p.count(r, -1)
	r[at] = slot{node: n, added: true}
	p.count(r, 1)
}

// score ranks a choice. Scores are compared element by element.
type score [7]int

func (s score) less(other score) bool { return slices.Compare(s[:], other[:]) < 0 }

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}

// resize appends vacant slots to a partition, or removes the replicas that it needs least.
func (p *placer) resize(r row, want Partition) row {
	for len(r) > want.Factor {
		worst, highest := 0, score{}
		for at, s := range r {
			surplus := score{2} // a vacant slot goes first
			if n := s.node; n != nil {
				surplus = score{oneIf(slices.Contains(want.OutOfSync, n.ID)), oneIf(at > 0), r.inRack(n, at), n.replicas, n.clusterReplicas}
			}
			if !surplus.less(highest) {
				worst, highest = at, surplus
			}
		}
		p.count(r, -1)
		r = slices.Delete(r, worst, worst+1)
		p.count(r, 1)
	}
	return append(r, make(row, min(want.Factor-len(r), len(p.candidates)))...)
}

// cost ranks a broker for a position in a partition, by the goals of the package; lower is better.
func (p *placer) cost(r row, at int, n *node) score {
	inRack, fenced := p.inRack[n.rack], oneIf(n.State == Fenced)
	switch {
	case at == 0:
		return score{fenced, inRack, oneIf(!n.Preferred), n.leaders, n.replicas, n.clusterLeaders, n.clusterReplicas}
	case at == 1 && r[0].node != nil:
		s := succession{r[0].node.ID, n.ID}
		return score{inRack, fenced, p.successors[s], n.replicas, p.cluster.successors[s], n.clusterReplicas}
	}
	return score{inRack, fenced, n.replicas, n.clusterReplicas}
}

// best returns the lowest-cost broker for a position among those for which accept is true, or nil.
func (p *placer) best(r row, at int, accept func(*node) bool) (best *node) {
	p.mark(r, at, 1)
	defer p.mark(r, at, -1)
	var lowest score
	for _, n := range p.candidates {
		if n.taken || !accept(n) {
			continue
		}
		if cost := p.cost(r, at, n); best == nil || cost.less(lowest) {
			best, lowest = n, cost
		}
	}
	return best
}

// mark sets node.taken and placer.inRack for a position in a partition, or with -1 clears them.
func (p *placer) mark(r row, except, sign int) {
	for at, s := range r {
		if s.node == nil {
			continue
		}
		s.node.taken = sign > 0
		if at != except {
			p.inRack[s.node.rack] += sign
		}
	}
}

func (p *placer) fill(r row, at int) {
	if n := p.best(r, at, func(*node) bool { return true }); n != nil {
		p.set(r, at, n)
	}
}

// level moves newly added followers to brokers that have at least two fewer replicas. A move must not
// worsen the spread over racks or the spread of second replicas. Filling slots one by one leaves such
// gaps when the emptiest broker is already in the last partitions. level reports whether it moved a
// replica. Each move improves the balance, so repeated calls terminate.
func (p *placer) level(rows []row, widest int) (moved bool) {
	for at := widest - 1; at > 0; at-- {
		for _, r := range rows {
			if at >= len(r) || !r[at].added {
				continue
			}
			from := r[at].node
			emptier := func(n *node) bool {
				return n.replicas+1 < from.replicas && n.State == from.State && p.inRack[n.rack] <= p.inRack[from.rack] &&
					(at > 1 || p.takesOver(r, n) <= p.takesOver(r, from))
			}
			if n := p.best(r, at, emptier); n != nil {
				p.set(r, at, n)
				moved = true
			}
		}
	}
	return moved
}

// takesOver counts the partitions of the topic that have the same leader as r and n as their second replica.
func (p *placer) takesOver(r row, n *node) int {
	if r[0].node == nil {
		return 0
	}
	return p.successors[succession{r[0].node.ID, n.ID}]
}

// chooseSuccessor picks the second replica among the newly added followers: the one that takes over
// the fewest partitions if the leader fails. level may have moved the original choice.
func (p *placer) chooseSuccessor(r row) {
	if len(r) < 3 || r[0].node == nil || !r[1].added {
		return
	}
	p.count(r, -1)
	leader := r[0].node
	cost := func(n *node) score {
		s := succession{leader.ID, n.ID}
		return score{oneIf(n.rack == leader.rack), oneIf(n.State == Fenced), p.successors[s], p.cluster.successors[s]}
	}
	for at := 2; at < len(r); at++ {
		if r[at].added && cost(r[at].node).less(cost(r[1].node)) {
			r[1], r[at] = r[at], r[1]
		}
	}
	p.count(r, 1)
}

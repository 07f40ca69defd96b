package planner

import (
	"cmp"
	"slices"
)

// Plan returns the moves that bring a cluster to the goals of the package. It does not modify its
// arguments, but the result shares replica lists with them.
func Plan(c Cluster, o Options) Result {
	p := newPlanner(c, o)
	var result Result
	for first := true; ; first = false {
		early := p.round()
		if first {
			result.Stuck = p.stuck
		}
		switch {
		case first && (early || !p.moving):
			result.Moves = p.moves
		default:
			result.Later = append(result.Later, p.moves...)
		}
		if len(p.moves) == 0 {
			return result
		}
		p.freeSpace()
	}
}

// round plans at most one move for each partition, for the first goals that need any. It reports
// whether those are among the first five, whose moves need not wait for the moves in progress.
func (p *planner) round() (early bool) {
	p.begin()
	if p.evacuate(); p.EvacuateOnly {
		return true
	}
	p.relieveDisks(OutOfSpace)
	p.spreadRacks()
	p.relieveDisks(DiskFull)
	if p.evenReplicas(); len(p.moves) > 0 {
		return true
	}
	if p.evenBytes(); len(p.moves) == 0 {
		p.evenLeaders()
	}
	return false
}

// planner is the cluster as it will be after the moves planned so far.
type planner struct {
	Options
	brokers    []*broker
	active     []*broker // those in the state Active
	partitions []partition
	moving     bool // some partition is Moving

	moves []Move // of this round
	stuck []Stuck
}

type broker struct {
	Broker
	index, rack       int // rack is the same number for the same rack
	replicas, leaders int
	bytes             int64       // the sum of the weights
	topics            map[int]int // replicas by topic number
	dirs              []*dir
	// movable holds the settled partitions. It may include some that have moved in this round.
	movable []*partition
	cursor  int // where the next search in movable starts
}

type partition struct {
	Partition
	index, topic int
	on           []*broker // parallel to Replicas
	in           []*dir    // parallel to Replicas; nil for a directory that is unknown
	copies       []Copy    // of the move that is being planned
	moved        bool      // in this round
}

func newPlanner(c Cluster, o Options) *planner {
	p := &planner{Options: o, partitions: make([]partition, len(c.Partitions))}
	byID, racks, topics := map[int32]*broker{}, map[string]int{}, map[string]int{}
	find := func(b Broker) *broker {
		if byID[b.ID] == nil {
			added := &broker{Broker: b, index: len(p.brokers), rack: number(racks, b.Rack), topics: map[int]int{}}
			if b.Rack == "" {
				added.rack = -1 - added.index
			}
			for i, d := range b.Dirs {
				added.dirs = append(added.dirs, &dir{Dir: d, index: i})
			}
			byID[b.ID], p.brokers = added, append(p.brokers, added)
		}
		return byID[b.ID]
	}
	for _, b := range c.Brokers {
		if found := find(b); b.State == Active {
			p.active = append(p.active, found)
		}
	}
	for i, in := range c.Partitions {
		part := &p.partitions[i]
		*part = partition{Partition: in, index: i, topic: number(topics, in.Topic)}
		part.on, part.in = make([]*broker, len(in.Replicas)), make([]*dir, len(in.Replicas))
		for at, id := range in.Replicas {
			part.on[at] = find(Broker{ID: id})
			part.in[at] = part.firstDir(at)
			part.count(at, 1)
		}
		p.moving = p.moving || in.Moving
	}
	return p
}

// number returns the same small integer for the same name.
func number(numbers map[string]int, name string) int {
	n, ok := numbers[name]
	if !ok {
		n = len(numbers)
		numbers[name] = n
	}
	return n
}

// begin starts a round. The moves of earlier rounds count as completed.
func (p *planner) begin() {
	p.moves, p.stuck = nil, nil
	for _, b := range p.brokers {
		b.movable, b.cursor = b.movable[:0], 0
	}
	for i := range p.partitions {
		part := &p.partitions[i]
		if part.moved = false; part.settled() {
			for _, b := range part.on {
				b.movable = append(b.movable, part)
			}
		}
	}
}

// settled reports whether the partition may move for any reason.
func (part *partition) settled() bool { return part.Pin == Free && part.stable() }

// stable reports whether the partition is in sync, and neither moves nor has to be evacuated.
func (part *partition) stable() bool {
	return !part.Moving && part.InSync >= len(part.on) && !part.evacuated()
}

func (part *partition) evacuated() bool {
	return len(part.Lost) > 0 || slices.ContainsFunc(part.on, (*broker).evacuated)
}

func (b *broker) evacuated() bool { return b.State == Gone || b.State == Draining }

// weight is the size by which bytes are evened out.
func (part *partition) weight() int64 { return max(part.Bytes, part.Peak) }

// count adds the replica at a position to the figures of its broker, or with -1 subtracts it.
func (part *partition) count(at, sign int) {
	b := part.on[at]
	b.replicas += sign
	b.topics[part.topic] += sign
	b.bytes += int64(sign) * part.weight()
	if d := part.in[at]; d != nil {
		d.replicas += sign
		d.regrowth += int64(sign) * (part.weight() - part.Bytes)
	}
	if at == 0 {
		b.leaders += sign
	}
}

// replace gives the replica of from to a broker on which it fits, at the same position.
func (p *planner) replace(part *partition, from, to *broker) {
	at, created := slices.Index(part.on, from), Copy{to.ID, UnknownDir}
	part.count(at, -1)
	if d := part.in[at]; d != nil {
		d.Leaving += part.Bytes
	}
	d := p.chooseDir(part, to)
	if d != nil {
		d.Used, created.Dir = d.Used+part.Bytes, d.index
	}
	part.on[at], part.in[at], part.copies = to, d, append(part.copies, created)
	part.count(at, 1)
	if from.State == Gone || slices.Contains(part.OutOfSync, from.ID) {
		part.InSync++
	}
	part.OutOfSync, part.Lost = without(part.OutOfSync, from.ID), without(part.Lost, from.ID)
}

func without(ids []int32, id int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(other int32) bool { return other == id })
}

// record appends the move from the partition's Replicas to the brokers that it is now on.
func (p *planner) record(part *partition, reason Reason) {
	to := make([]int32, len(part.on))
	for at, b := range part.on {
		to[at] = b.ID
	}
	p.moves = append(p.moves, Move{Partition: part.index, From: part.Replicas, To: to, Copies: part.copies, Reason: reason})
	part.Replicas, part.copies, part.moved = to, nil, true
}

func (p *planner) move(part *partition, from, to *broker, reason Reason) {
	p.replace(part, from, to)
	p.record(part, reason)
}

// inRack counts the partition's replicas in the rack of b, apart from the replica on except.
func (part *partition) inRack(b, except *broker) (n int) {
	for _, other := range part.on {
		if other != except && other.rack == b.rack {
			n++
		}
	}
	return n
}

// canMove reports whether a movable replica can go to another broker without a worse spread over the racks.
func (p *planner) canMove(part *partition, from, to *broker) bool {
	return !part.moved && !slices.Contains(part.on, to) && part.inRack(to, from) <= part.inRack(from, from) && p.fitsAtPeak(part, to)
}

// level evens out a figure of the active brokers. It calls shift for the broker with the highest figure and
// each broker that is more than gap below it, lowest first, until shift reports that it has planned a
// move. Then it starts again. A broker that can give nothing is not tried again in this round.
func (p *planner) level(figure func(*broker) int64, gap int64, shift func(from, to *broker) bool) {
	order, exhausted := slices.Clone(p.active), make([]bool, len(p.brokers))
	for shifted := true; shifted; {
		slices.SortStableFunc(order, func(a, b *broker) int { return cmp.Compare(figure(a), figure(b)) })
		shifted = false
		for high := len(order) - 1; high > 0 && !shifted; high-- {
			from := order[high]
			for low := 0; !shifted && !exhausted[from.index] && figure(from)-figure(order[low]) > gap; low++ {
				shifted = shift(from, order[low])
			}
			exhausted[from.index] = !shifted
		}
	}
}

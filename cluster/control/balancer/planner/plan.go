package planner

import (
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
// whether those are among the first six, whose moves need not wait for the moves in progress.
func (p *planner) round() (early bool) {
	p.begin()
	if p.evacuate(); p.EvacuateOnly {
		return true
	}
	p.relieveDisks(OutOfSpace)
	p.spreadRacks()
	p.relieveDisks(DiskFull)
	repairs := len(p.moves)
	if p.spreadTopics(); len(p.moves) == repairs {
		p.evenReplicas()
	}
	if len(p.moves) > 0 {
		return true
	}
	for _, goal := range []func(){p.evenBytes, p.spreadLeaders, p.evenLeaders, p.listLeadersFirst} {
		if len(p.moves) == 0 {
			goal()
		}
	}
	return false
}

// planner is the cluster as it will be after the moves planned so far.
type planner struct {
	Options
	brokers    []*broker
	active     []*broker // those in the state Active
	partitions []partition
	topics     [][]*partition // by topic number
	moving     bool           // some partition is Moving

	moves []Move // of this round
	stuck []Stuck
}

type broker struct {
	Broker
	index, rack       int // rack is the same number for the same rack
	replicas, leaders int
	bytes             int64         // the sum of the weights
	topics            map[int]share // by topic number
	dirs              []*dir
	movable           offers
}

// share is a broker's part of one topic.
type share struct{ replicas, leaders int }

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
			added := &broker{Broker: b, index: len(p.brokers), rack: number(racks, b.Rack), topics: map[int]share{}}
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
		part.countLeader(1)
		if part.topic == len(p.topics) {
			p.topics = append(p.topics, nil)
		}
		p.topics[part.topic] = append(p.topics[part.topic], part)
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
		b.movable = offers{parts: b.movable.parts[:0]}
	}
	for i := range p.partitions {
		part := &p.partitions[i]
		if part.moved = false; part.settled() {
			for _, b := range part.on {
				b.movable.add(part)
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
	b.topics[part.topic] = share{b.topics[part.topic].replicas + sign, b.topics[part.topic].leaders}
	b.bytes += int64(sign) * part.weight()
	if d := part.in[at]; d != nil {
		d.replicas += sign
		d.regrowth += int64(sign) * (part.weight() - part.Bytes)
	}
}

// countLeader is count for the preferred leader.
func (part *partition) countLeader(sign int) {
	b := part.leader()
	b.leaders += sign
	b.topics[part.topic] = share{b.topics[part.topic].replicas, b.topics[part.topic].leaders + sign}
}

// replace gives the replica of from to a broker on which it fits, at the same position.
func (p *planner) replace(part *partition, from, to *broker) {
	at, created := slices.Index(part.on, from), Copy{to.ID, UnknownDir}
	part.count(at, -1)
	part.countLeader(-1)
	if d := part.in[at]; d != nil {
		d.Leaving += part.Bytes
	}
	d := p.chooseDir(part, to)
	if d != nil {
		d.Used, created.Dir = d.Used+part.Bytes, d.index
	}
	part.on[at], part.in[at], part.copies = to, d, append(part.copies, created)
	part.count(at, 1)
	part.countLeader(1)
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

// keepsRacks reports whether a move leaves the partition spread over the racks at least as well.
func (part *partition) keepsRacks(from, to *broker) bool {
	return part.inRack(to, from) <= part.inRack(from, from)
}

// canMove reports whether a movable replica can go to another broker without a worse spread over the racks.
func (p *planner) canMove(part *partition, from, to *broker) bool {
	return !part.moved && !slices.Contains(part.on, to) && part.keepsRacks(from, to) && p.fitsAtPeak(part, to)
}

// canEven is canMove for the goals that only even out the brokers.
func (p *planner) canEven(part *partition, from, to *broker) bool {
	return p.canMove(part, from, to) && !part.strands(from, to) && !(part.Held && part.leader() == from)
}

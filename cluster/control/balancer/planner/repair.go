package planner

import (
	"cmp"
	"slices"
)

// evacuate replaces the replicas on brokers that are gone or draining, and on lost disks. The partitions with the
// fewest replicas in sync come first, because they are closest to losing data.
func (p *planner) evacuate() {
	var affected []*partition
	for i := range p.partitions {
		if part := &p.partitions[i]; !part.Moving && part.evacuated() {
			affected = append(affected, part)
		}
	}
	slices.SortStableFunc(affected, func(a, b *partition) int { return cmp.Compare(a.InSync, b.InSync) })
	for _, part := range affected {
		p.evacuatePartition(part)
	}
}

// evacuatePartition replaces all such replicas of a partition in one move. A full number of replicas
// matters more than racks, so a second replica in one rack is accepted if there is no other place.
func (p *planner) evacuatePartition(part *partition) {
	var moved Reason
	var rebuilds *broker
	for _, reason := range []Reason{BrokerGone, DiskLost, BrokerDraining} {
		for _, from := range part.on {
			if part.mustLeave(from) != reason {
				continue
			}
			switch to, obstacle := p.replacement(part, from, reason); {
			case obstacle != "":
				p.stuck = append(p.stuck, Stuck{part.index, from.ID, reason, obstacle})
			case to == from:
				rebuilds = from
			default:
				p.replace(part, from, to)
				moved = cmp.Or(moved, reason)
			}
		}
	}
	if moved != "" {
		p.record(part, moved)
	} else if rebuilds != nil { // no reassignment can do this, so it is a move of its own
		p.move(part, rebuilds, rebuilds, DiskLost)
	}
}

// mustLeave returns the reason to evacuate the partition's replica on a broker, or "".
func (part *partition) mustLeave(b *broker) Reason {
	switch {
	case b.State == Gone:
		return BrokerGone
	case b.State == Draining:
		return BrokerDraining
	case slices.Contains(part.Lost, b.ID):
		return DiskLost
	}
	return ""
}

// replacement returns the broker that takes over the partition's replica on from, or why there is none. A
// replica on a lost disk stays on its broker if the operator has chosen that broker, or no other is as good.
func (p *planner) replacement(part *partition, from *broker, reason Reason) (*broker, Obstacle) {
	to, obstacle := p.target(part, from, anyBroker)
	mayStay := reason == DiskLost && from.State == Active && p.chooseDir(part, from) != nil
	switch {
	case part.InSync == 0:
		return nil, NoLeader
	case mayStay && (to == nil || part.Pin != Free || !part.keepsRacks(from, to)):
		return from, ""
	case part.Pin == Excluded && reason != BrokerDraining:
		return nil, IsExcluded
	case to == nil && reason == DiskLost && from.State == Active && len(from.dirs) > 0:
		return nil, NoSpace
	}
	return to, obstacle
}

func anyBroker(*broker) bool { return true }

// target returns the best of the suitable brokers for the partition's replica on from, or why there is none.
func (p *planner) target(part *partition, from *broker, suitable func(*broker) bool) (*broker, Obstacle) {
	var best *broker
	var lowest [5]int64
	obstacle := NoBroker
	for _, b := range p.active {
		if slices.Contains(part.on, b) || !suitable(b) {
			continue
		}
		if !p.fits(part, b) {
			obstacle = NoSpace
			continue
		}
		cost := [...]int64{
			int64(part.inRack(b, from)), oneIf(part.strands(from, b)), int64(b.topics[part.topic].replicas), int64(b.replicas), b.bytes,
		}
		if best == nil || slices.Compare(cost[:], lowest[:]) < 0 {
			best, lowest = b, cost
		}
	}
	if best == nil {
		return nil, obstacle
	}
	return best, ""
}

package planner

import (
	"cmp"
	"slices"
)

const (
	// diskMargin is how many percentage points above Options.MaxDiskPercent a directory must be to give replicas
	// away. Without a margin, one that was just filled to the limit would soon have to give them back.
	diskMargin = 5
	// outOfSpacePercent is the use from which a directory rejects appends, or is about to.
	outOfSpacePercent = 99
	// reliefPercent is the highest Options.MaxDiskPercent with which such a directory is relieved.
	reliefPercent = 90
)

// dir is a log directory as it will be after the moves planned so far. They add to Leaving, because their
// space is free only in the next round.
type dir struct {
	Dir
	index, replicas int
	regrowth        int64 // how much its replicas grow until they reach their peaks
}

func (d *dir) percent(n int) int64 { return d.Capacity / 100 * int64(n) }

// firstDir returns the directory that the input names for the replica at a position, or nil.
func (part *partition) firstDir(at int) *dir {
	index, dirs := 0, part.on[at].dirs
	if part.Dirs != nil {
		index = part.Dirs[at]
	}
	if index == UnknownDir || index >= len(dirs) {
		return nil
	}
	return dirs[index]
}

// freeSpace ends a round.
func (p *planner) freeSpace() {
	for _, b := range p.brokers {
		for _, d := range b.dirs {
			d.Used, d.Leaving = d.Used-d.Leaving, 0
		}
	}
}

// roomiest returns the directory that has the most room for each of its replicas, among those of a broker in
// which the partition fits. It returns nil if there is none.
func (p *planner) roomiest(part *partition, b *broker, atPeak bool) (best *dir) {
	var most int64
	for _, d := range b.dirs {
		room := d.percent(min(cmp.Or(p.MaxDiskPercent, 100), outOfSpacePercent-1)) - d.Used - part.Bytes
		if atPeak {
			room -= d.regrowth + part.weight() - part.Bytes
		}
		if each := room / int64(d.replicas+1); !d.Closed && room >= 0 && (best == nil || each > most) {
			best, most = d, each
		}
	}
	return best
}

// chooseDir returns the directory for a new replica of the partition, or nil if none is known to have space.
func (p *planner) chooseDir(part *partition, b *broker) *dir {
	return cmp.Or(p.roomiest(part, b, true), p.roomiest(part, b, false))
}

// fits reports whether a broker has space for a replica of the partition.
func (p *planner) fits(part *partition, b *broker) bool {
	return len(b.dirs) == 0 || p.roomiest(part, b, false) != nil
}

// fitsAtPeak is fits with all replicas at their peaks. A broker that is filled beyond that would have to give
// replicas back.
func (p *planner) fitsAtPeak(part *partition, b *broker) bool {
	return len(b.dirs) == 0 || p.roomiest(part, b, true) != nil
}

// overfull is a directory that gives replicas away.
type overfull struct {
	*dir
	broker *broker
	offers []*partition // the last is tried first
}

func (o *overfull) share() float64 { return float64(o.Used-o.Leaving) / float64(o.Capacity) }

// relieveDisks moves the largest replicas away from the directories that are too full or, for the reason
// OutOfSpace, from those that reject appends. The fullest directory goes next, so that they share the free space.
//
// A directory that is out of space stops clients. So its replicas also move if they are pinned or out of sync,
// and if that spreads them over fewer racks.
func (p *planner) relieveDisks(reason Reason) {
	if limit := p.MaxDiskPercent; reason == OutOfSpace && limit > reliefPercent {
		p.MaxDiskPercent = reliefPercent
		defer func() { p.MaxDiskPercent = limit }()
	}
	for dirs := p.findOverfull(reason); len(dirs) > 0; {
		o := slices.MaxFunc(dirs, func(a, b *overfull) int { return cmp.Compare(a.share(), b.share()) })
		if p.excess(o.dir) <= 0 || len(o.offers) == 0 {
			dirs = slices.DeleteFunc(dirs, func(other *overfull) bool { return other == o })
			continue
		}
		part := o.offers[len(o.offers)-1]
		o.offers = o.offers[:len(o.offers)-1]
		// Other programs may have filled the disk. Moving tiny replicas does not help then.
		if part.moved || part.Bytes*int64(o.replicas) < p.excess(o.dir) {
			continue
		}
		suitable := func(b *broker) bool { return reason == OutOfSpace || p.canMove(part, o.broker, b) }
		if to, _ := p.target(part, o.broker, suitable); to != nil {
			p.move(part, o.broker, to, reason)
		}
	}
}

// excess returns the bytes that a directory must give away.
func (p *planner) excess(d *dir) int64 {
	return d.Used - d.Leaving - d.percent(p.MaxDiskPercent+diskMargin)
}

func (p *planner) findOverfull(reason Reason) (dirs []*overfull) {
	found := map[*dir]*overfull{}
	for _, b := range p.active {
		for _, d := range b.dirs {
			if p.MaxDiskPercent > 0 && p.excess(d) > 0 && (reason == DiskFull || d.Used >= d.percent(outOfSpacePercent)) {
				found[d] = &overfull{dir: d, broker: b}
				dirs = append(dirs, found[d])
			}
		}
	}
	for i := 0; i < len(p.partitions) && len(dirs) > 0; i++ {
		part := &p.partitions[i]
		for _, d := range part.in {
			if o := found[d]; o != nil && (part.settled() || reason == OutOfSpace && part.canEscape(o.broker)) {
				o.offers = append(o.offers, part)
			}
		}
	}
	for _, o := range dirs {
		o.offers = bySize(o.offers, func(part *partition) int64 { return part.Bytes })
		slices.SortStableFunc(o.offers, func(a, b *partition) int { return cmp.Compare(oneIf(a.Pin == Free), oneIf(b.Pin == Free)) })
	}
	return dirs
}

// canEscape reports whether a move away from a broker would complete, although the other replicas that are out
// of sync may have no space to catch up. The controller completes every move of a replica that is out of sync.
func (part *partition) canEscape(from *broker) bool {
	inSync := len(part.on) - len(without(part.OutOfSync, from.ID))
	completes := slices.Contains(part.OutOfSync, from.ID) || inSync >= min(part.MinISR, len(part.on))
	return !part.Moving && part.Pin != Excluded && part.InSync > 0 && completes
}

// bySize returns a copy of partitions, smallest first.
func bySize(partitions []*partition, size func(*partition) int64) []*partition {
	sorted := slices.Clone(partitions)
	slices.SortFunc(sorted, func(a, b *partition) int { return cmp.Or(cmp.Compare(size(a), size(b)), cmp.Compare(a.index, b.index)) })
	return sorted
}

package evidence

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
)

// This file decides which disks and links are slow. It is pure: slow.go feeds it.
//
//	fine --far slower than its peers for slowAfter, and not just busy--> slow --no longer so for a probation--> fine

const (
	// A delay is far slower than another if it is at least slowFloor, and slowRatio times as long.
	slowFloor, slowRatio = 40 * time.Millisecond, 4
	// A part becomes slow after at least slowReadings consecutive readings that span slowAfter.
	slowAfter, slowReadings = 4 * time.Second, 3
	// lightLoad, in bytes per second, is a load that no working disk or link has an excuse to fail at.
	lightLoad = 10 << 20
	// The probation doubles, up to maxProbations times the first, if a part is slow again within that longest time.
	maxProbations = 8
)

// reading is the mean delay of the operations in a period of about a second, which ended at the given time.
type reading struct {
	delay time.Duration
	at    time.Time
}

// brokerTimings holds the recent readings of a broker. An idle disk or link has none.
type brokerTimings struct {
	disks     map[metadata.UUID]reading // commits, by log directory
	followers map[int32]reading         // how long each follower took to confirm this broker's records
	// load is the broker's recent traffic in bytes per second, and usual is its traffic when its disks were last fast.
	load, usual          float64
	periods, fastPeriods int // that they have been measured in
}

// slowestDisk returns the highest delay of the broker's disks, or 0.
func (b *brokerTimings) slowestDisk() (d time.Duration) {
	for _, r := range b.disks {
		d = max(d, r.delay)
	}
	return d
}

// timingsByBroker holds the brokers that report their timings, by id.
type timingsByBroker map[int32]*brokerTimings

// compare returns when a part was last measured, or zero, and whether it was far slower than its peers then. With
// wasSlow, load is no excuse, because a replica that catches up makes its own load.
func (all timingsByBroker) compare(part metadata.SlowPart, wasSlow bool) (at time.Time, slow bool) {
	b := all[part.Broker]
	if b == nil {
		return at, false
	}
	if part.IsLink() {
		at, slow = all.compareLink(part.Broker)
	} else {
		at, slow = all.compareDisk(part)
	}
	return at, slow && (wasSlow || !all.busy(part.Broker))
}

// compareDisk compares a disk with the slowest disk of each other broker.
func (all timingsByBroker) compareDisk(part metadata.SlowPart) (at time.Time, slow bool) {
	own := all[part.Broker].disks[part.Dir]
	if !exceeds(own.delay, 0) {
		return own.at, false
	}
	var others []time.Duration
	for id, b := range all {
		if id != part.Broker && len(b.disks) > 0 {
			others = append(others, b.slowestDisk())
		}
	}
	return own.at, exceedsMost(own.delay, others)
}

// compareLink finds a link slow if all leaders wait for the broker far longer than its disks explain, and one of them
// waits far less for its other followers. A leader that is slow itself waits for all followers alike.
func (all timingsByBroker) compareLink(broker int32) (at time.Time, slow bool) {
	disk, cleared := all[broker].slowestDisk(), false
	for _, leader := range all {
		own, ok := leader.followers[broker]
		if !ok {
			continue
		}
		if own.at.After(at) {
			at = own.at
		}
		if cleared = cleared || !exceeds(own.delay, disk); cleared {
			continue
		}
		var others []time.Duration
		for id, r := range leader.followers {
			if id != broker {
				others = append(others, r.delay)
			}
		}
		slow = slow || exceedsMost(own.delay, others)
	}
	return at, slow && !cleared
}

// exceeds reports whether a delay is far longer than another.
func exceeds(own, other time.Duration) bool { return own >= slowFloor && own/slowRatio >= other }

// exceedsMost reports whether own exceeds more than half of others. So only a minority can be slow.
func exceedsMost(own time.Duration, others []time.Duration) bool {
	slices.Sort(others)
	return len(others) > 0 && exceeds(own, others[len(others)/2])
}

// busy reports whether its load may explain a broker's delays: it carries more than it used to, or than any other broker.
func (all timingsByBroker) busy(broker int32) bool {
	b, others := all[broker], 0.0
	for id, other := range all {
		if id != broker {
			others = max(others, other.load)
		}
	}
	return b.load > lightLoad && (b.fastPeriods > 0 && b.load > 1.25*b.usual || b.load > 1.5*others)
}

// verdict is the state of one disk or link. The zero value is a part that has never been slow.
type verdict struct {
	slow bool
	// readings counts the consecutive readings that were far slower, from first to last.
	readings    int
	first, last time.Time
	// probation is how long the part must not be far slower to be fine again, or 0. released is when it last was.
	probation time.Duration
	released  time.Time
}

// next returns the verdict after a result of compare. Time without readings counts towards the probation, because
// a replica of an idle partition delays nobody.
func (v verdict) next(now, at time.Time, slower bool, firstProbation time.Duration) verdict {
	switch {
	case !slower:
		v.readings = 0
	case at.After(v.last):
		if v.last, v.readings = at, v.readings+1; v.readings == 1 {
			v.first = at
		}
	}
	switch longest := maxProbations * firstProbation; {
	case v.slow && now.Sub(v.last) >= v.probation:
		v.slow, v.readings, v.released = false, 0, now
	case !v.slow && v.readings >= slowReadings && v.last.Sub(v.first) >= slowAfter:
		if now.Sub(v.released) > longest {
			v.probation = 0
		}
		v.slow, v.probation = true, min(max(2*v.probation, firstProbation), longest)
	}
	return v
}

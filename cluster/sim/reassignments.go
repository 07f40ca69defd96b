package sim

import (
	"slices"

	"kserver/protocol"
)

// reassignOnce moves a partition of a broker to random brokers.
func (w *world) reassignOnce(m *machine) bool {
	name, ok := w.partitionOn(m)
	if ok {
		w.reassignTo(name, w.placements()[:w.checks.logNamed(name).factor])
	}
	return ok
}

// reassignAndRevert moves a partition away from a broker, and a while later moves it back. The broker may be down
// all that time.
func (w *world) reassignAndRevert(m *machine) bool {
	name, ok := w.partitionOn(m)
	if !ok {
		return false
	}
	known := w.checks.logNamed(name)
	before, others := known.state.Replicas, slices.DeleteFunc(w.placements(), func(id int32) bool { return id == m.id })
	if len(before) != known.factor || len(others) < known.factor {
		return false
	}
	away := w.upTo(maxOutage)
	if m.up() && w.chance(0.7) {
		m.die(false)
		m.startIn(away + w.upTo(maxDown))
	}
	w.reassignTo(name, others[:known.factor])
	w.AfterFunc(away, func() {
		if !w.healing && !w.settled && known == w.checks.logNamed(name) {
			w.reassignTo(name, before)
		}
	})
	return true
}

// partitionOn picks a partition of a broker, with a bias towards the compacted topic.
func (w *world) partitionOn(m *machine) (_ partition, ok bool) {
	var names []partition
	for name, p := range partitionsOf(w.checks.newest) {
		switch {
		case !slices.Contains(p.Replicas, m.id):
		case name.topic == compactedTopic && w.chance(0.5):
			return name, true
		default:
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return partition{}, false
	}
	return pick(w, names...), true
}

// reassignTo requests a reassignment, which pins the partition half of the time.
func (w *world) reassignTo(name partition, target []int32) {
	req, pins := newReassignment(), w.chance(0.5)
	reassign(req, name, target)
	if known := w.checks.logNamed(name); pins {
		known.pinned = append(known.pinned, target)
	} else {
		req.UnknownTags.Set(protocol.TagUnpinned, []byte{})
	}
	w.note("the operator reassigns %s to %v, pinned %t", name, target, pins)
	w.reassigned = true
	w.counts.Moves++
	w.newAdmin().order(req)
}

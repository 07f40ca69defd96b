package controller

import (
	"slices"

	"kserver/cluster/control/balance"
	"kserver/cluster/metadata"
	"kserver/internal/planted"
)

// maxMovesPerTick bounds the records of one tick. It matters for moves that only reorder replicas, because
// balancer.max.moves.per.broker does not limit them.
const maxMovesPerTick = 1000

// startMoves returns the records that start the next moves of the plan. It starts none while a plan is
// being made, because that plan would not know of them.
func (c *Controller) startMoves(image *metadata.MetadataImage) (records []metadata.Record) {
	b := c.balancer
	p := b.currentPlan()
	if p == nil || b.planning || len(b.situation.unmeasured) > 0 || image.KServerVersion() < 1 {
		return nil
	}
	copies := map[int32]int{} // to and from each broker
	for id := range b.progress {
		_, part := partitionOf(image, id)
		countCopies(copies, part.Leader, arrivingOf(image, id, part))
	}
	evens := b.situation.enabled && b.pause == "" && c.delayLeft() == 0
	started, reordered, displaced := 0, 0, newPinning(image)
	p.queue = slices.DeleteFunc(p.queue, func(group []move) bool {
		allowed := evens || b.situation.urgent(group[0].reason)
		if !allowed || started >= maxMovesPerTick || slices.ContainsFunc(group, func(m move) bool { return c.mustWait(image, &m, copies) }) {
			return false
		}
		if slices.ContainsFunc(group, func(m move) bool { return c.outdated(image, &m) }) {
			return true
		}
		for _, m := range group {
			t, part := partitionOf(image, m.PartitionID)
			if started++; m.reason == balance.EvenLeaders {
				reordered++
			} else {
				c.log.Info("moving a partition", "topic", t.Name, "partition", m.Index, "from", m.from, "to", m.to, "reason", m.reason)
				c.metrics.Balancer.Started.Add(1)
				countCopies(copies, part.Leader, m.added)
				b.progress[m.PartitionID] = progress{at: c.awake.Now()}
				records = append(records, moveNotesOf(image).set(m.NoteName(), string(m.reason)))
				note := metadata.MoveNote{Rate: drainRate(image, &m), Dirs: m.dirs, Rebuilt: unbuiltOf(image, m.PartitionID, part)}
				if m.inPlace() {
					note.Rebuilt = append(without(note.Rebuilt, m.added...), m.added...)
				}
				records = append(records, image.SetMoveNote(m.PartitionID, note)...)
			}
			if m.inPlace() {
				records = append(records, c.rebuild(image, t, &m))
				continue
			}
			if pinsOf(image, t).has(m.Index) {
				displaced.mark(t, noteDisplaced, m.Index, m.Index+1, true)
			}
			records = append(records, c.beginMove(image, t, &m))
		}
		return true
	})
	if reordered > 0 {
		c.log.Info("changing preferred leaders to even them out", "partitions", reordered)
	}
	return append(displaced.records(), records...)
}

// rebuild returns the change that assigns a replica on a failed disk to another log directory of its broker. The
// broker then creates it there, empty. The partition has another leader.
func (c *Controller) rebuild(image *metadata.MetadataImage, t *metadata.Topic, m *move) metadata.Record {
	pc, broker := c.change(image, t, m.Index), m.added[0]
	pc.doubt(broker, emptied)
	pc.newEpoch() // so that the leader forgets how far the old replica had come
	pc.setDirectory(broker, m.dirs[broker])
	return pc.record()
}

// beginMove returns the change that starts a move.
func (c *Controller) beginMove(image *metadata.MetadataImage, t *metadata.Topic, m *move) metadata.Record {
	if p := t.Partitions[m.Index]; planted.Is(planted.MoveDropsFirst) && slices.Contains(m.to, p.Leader) {
		pc := c.change(image, t, m.Index)
		pc.setReplicas(m.to, without(m.to, p.Replicas...), nil)
		return pc.record()
	}
	return c.beginReassignment(image, t, m.Index, m.to)
}

// countCopies counts the copies from a leader to new replicas, on both sides.
func countCopies(copies map[int32]int, leader int32, targets []int32) {
	for _, id := range targets {
		copies[leader]++
		copies[id]++
	}
}

// mustWait reports whether a move is postponed, or one of its brokers has too many copies in progress.
func (c *Controller) mustWait(image *metadata.MetadataImage, m *move, copies map[int32]int) bool {
	if m.reason == balance.EvenLeaders {
		return false
	}
	busy := func(id int32) bool { return copies[id] >= c.balancer.situation.settings.MaxMoves }
	if _, postponed := c.balancer.postponed[m.PartitionID]; postponed || slices.ContainsFunc(m.added, busy) {
		return true
	}
	_, p := partitionOf(image, m.PartitionID)
	return p != nil && busy(p.Leader)
}

// outdated reports whether a partition has changed since the plan, so that its move is no longer right. The
// brokers have not, or the plan would not be current.
func (c *Controller) outdated(image *metadata.MetadataImage, m *move) bool {
	t, p := partitionOf(image, m.PartitionID)
	switch {
	case p == nil || p.Leader == metadata.NoLeader || !slices.Equal(targetOf(p), m.from):
		return true
	case m.inPlace() && (p.Leader == m.added[0] || !onFailedDisk(image, p, slices.Index(p.Replicas, m.added[0]))):
		return true
	case evacuates(m.reason):
		return !c.balancer.situation.blocked(image, p) && p.Reassigning()
	}
	pin := c.balancer.situation.pinOf(t, notesOf(image, t), m.Index)
	return len(p.ISR) < len(p.Replicas) || pin != balance.Free && (pin != balance.Displaced || m.reason != balance.SpreadRacks)
}

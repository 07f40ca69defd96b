package balancer

import (
	"slices"

	"kserver/cluster/control/balancer/planner"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/internal/planted"
)

// maxMovesPerTick bounds the records of one tick. It matters for moves that only reorder replicas, because
// balancer.max.moves.per.broker does not limit them.
const maxMovesPerTick = 1000

// startMoves returns the records that start the next moves of the plan. It starts none while a plan is
// being made, because that plan would not know of them.
func (b *Balancer) startMoves(changes *elect.Plan) (records []metadata.Record) {
	image := changes.Image
	p := b.currentPlan()
	if p == nil || b.planning || len(b.situation.unmeasured) > 0 || !image.HasOwnFeatures() {
		return nil
	}
	copies := map[int32]int{} // to and from each broker
	for id := range b.progress {
		_, part := image.Partition(id)
		countCopies(copies, part.Leader, arrivingOf(image, id, part))
	}
	evens := b.situation.enabled && b.pause == "" && b.delayLeft() == 0
	started, reordered, displaced := 0, 0, NewPinning(image)
	p.queue = slices.DeleteFunc(p.queue, func(group []move) bool {
		allowed := evens || b.situation.urgent(group[0].reason)
		if !allowed || started >= maxMovesPerTick || slices.ContainsFunc(group, func(m move) bool { return b.mustWait(image, &m, copies) }) {
			return false
		}
		if slices.ContainsFunc(group, func(m move) bool { return b.outdated(image, &m) }) {
			return true
		}
		for _, m := range group {
			t, part := image.Partition(m.PartitionID)
			if started++; m.reorders() {
				reordered++
			} else {
				b.cfg.Logger.Info("moving a partition", "topic", t.Name, "partition", m.Index, "from", m.from, "to", m.to, "reason", m.reason)
				b.cfg.Metrics.Started.Add(1)
				countCopies(copies, part.Leader, m.added)
				b.progress[m.PartitionID] = progress{at: b.cfg.Now()}
				records = append(records, moveNotesOf(image).Set(m.NoteName(), string(m.reason)))
				note := metadata.MoveNote{Rate: drainRate(image, &m), Dirs: m.dirs, Rebuilt: image.Unbuilt(m.PartitionID, part)}
				if m.inPlace() {
					note.Rebuilt = append(idset.Without(note.Rebuilt, m.added...), m.added...)
				}
				records = append(records, image.SetMoveNote(m.PartitionID, note)...)
			}
			if m.inPlace() {
				records = append(records, changes.Rebuild(t, m.Index, m.added[0], m.dirs[m.added[0]]))
				continue
			}
			if pinsOf(image, t).has(m.Index) {
				displaced.mark(t, noteDisplaced, m.Index, m.Index+1, true)
			}
			records = append(records, beginMove(changes, t, &m))
		}
		return true
	})
	if reordered > 0 {
		b.cfg.Logger.Info("changing preferred leaders to even them out", "partitions", reordered)
	}
	return append(displaced.Records(), records...)
}

// beginMove returns the change that starts a move.
func beginMove(changes *elect.Plan, t *metadata.Topic, m *move) metadata.Record {
	if p := t.Partitions[m.Index]; planted.Is(planted.MoveDropsFirst) && slices.Contains(m.to, p.Leader) {
		return changes.Replace(t, m.Index, m.to, idset.Without(m.to, p.Replicas...), nil, nil)
	}
	return changes.BeginReassignment(t, m.Index, m.to)
}

// countCopies counts the copies from a leader to new replicas, on both sides.
func countCopies(copies map[int32]int, leader int32, targets []int32) {
	for _, id := range targets {
		copies[leader]++
		copies[id]++
	}
}

// mustWait reports whether a move is postponed, or one of its brokers has too many copies in progress.
func (b *Balancer) mustWait(image *metadata.MetadataImage, m *move, copies map[int32]int) bool {
	if m.reorders() {
		return false
	}
	busy := func(id int32) bool { return copies[id] >= b.situation.settings.MaxMoves }
	if _, postponed := b.postponed[m.PartitionID]; postponed || slices.ContainsFunc(m.added, busy) {
		return true
	}
	_, p := image.Partition(m.PartitionID)
	return p != nil && busy(p.Leader)
}

// outdated reports whether a partition has changed since the plan, so that its move is no longer right. The
// brokers have not, or the plan would not be current.
func (b *Balancer) outdated(image *metadata.MetadataImage, m *move) bool {
	t, p := image.Partition(m.PartitionID)
	switch {
	case p == nil || p.Leader == metadata.NoLeader || !slices.Equal(p.Target(), m.from):
		return true
	case m.inPlace() && (p.Leader == m.added[0] || !onFailedDisk(image, p, slices.Index(p.Replicas, m.added[0]))):
		return true
	case m.reason == planner.EvenLeaders && image.TopicNotes(t).Has(noteHeld):
		return true
	case evacuates(m.reason):
		return !b.situation.blocked(image, p) && p.Reassigning()
	}
	pin := b.situation.pinOf(t, image.TopicNotes(t), m.Index)
	return len(p.ISR) < len(p.Replicas) || pin != planner.Free && (pin != planner.Displaced || m.reason != planner.SpreadRacks)
}

package balancer

import (
	"fmt"
	"slices"
	"time"

	"kserver/cluster/control/balancer/planner"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
)

const (
	// progressTimeout is how long the new replicas of a move may stay the same size. The move is then
	// cancelled, so that it does not keep others waiting, and is tried again after the same time.
	progressTimeout = 10 * time.Minute
	// diskMargin is how many points above balancer.max.disk.percent a target may get while a move runs.
	diskMargin = 5
)

// progress is the size of a move's new replicas, and the time at which it last changed.
type progress struct {
	bytes int64
	at    time.Time
}

// cancelMoves returns the records that cancel the reassignments that cannot complete, and updates
// Balancer.progress. The next plan finds other targets. An operator's reassignment is cancelled only if
// its target is lost, because it would keep the partition from healing or draining.
func (b *Balancer) cancelMoves(changes *elect.Plan) (records []metadata.Record) {
	image := changes.Image
	cancel := func(id metadata.PartitionID, why string) bool {
		t, p := image.Partition(id)
		change := rollBack(changes, t, id.Index)
		if change != nil {
			b.cfg.Logger.Warn("cancelling the move of a partition", "topic", t.Name, "partition", id.Index, "target", p.Target(), "reason", why)
			b.cfg.Metrics.Cancelled.Add(1)
			records = append(records, change)
		}
		return change != nil
	}
	before, own := b.progress, moveNotesOf(image)
	b.progress = map[metadata.PartitionID]progress{}
	for _, name := range own.Names() {
		id := metadata.ParsePartitionID(name)
		_, p := image.Partition(id)
		if p == nil || p.Leader == metadata.NoLeader || len(arrivingOf(image, id, p)) == 0 {
			continue
		}
		if why := b.failedTarget(image, id, p); why != "" && cancel(id, why) {
			continue
		}
		now := b.progressOf(id, slices.Concat(p.Adding, rebuildingOf(image, id, p)), before[id])
		stalled := b.cfg.Now().Sub(now.at) >= progressTimeout
		if stalled && !copying(p) { // a rebuild has nothing to roll back: it only stops holding up other moves
			records = append(records, image.SetMoveNote(id, metadata.MoveNote{Rebuilt: image.Unbuilt(id, p)})...)
			continue
		}
		if stalled && allDamaged(image, id, p) { // see rollBack; it goes on like an operator's, and holds up no other move
			records = append(records, own.Remove(name))
			continue
		}
		if stalled && cancel(id, "it makes no progress") {
			b.postponed[id] = b.cfg.Now().Add(progressTimeout)
			continue
		}
		b.progress[id] = now
	}
	if b.plan == nil || !slices.ContainsFunc(b.situation.down, b.situation.lost) && len(b.situation.disksLost) == 0 {
		return records
	}
	for _, id := range b.plan.manual {
		if _, p := image.Partition(id); p != nil && !own.Has(id.NoteName()) && len(records) < maxMovesPerTick {
			if at := slices.IndexFunc(p.Adding, func(broker int32) bool { return b.situation.lostReplica(image, p, broker) }); at >= 0 {
				cancel(id, fmt.Sprintf("broker %d or its disk is gone", p.Adding[at]))
			}
		}
	}
	return records
}

// rollBack returns the change that cancels a reassignment. It returns nil if that would remove a replica
// that is in sync or may lead, or that may have the only intact copy of a record.
func rollBack(changes *elect.Plan, t *metadata.Topic, index int32) metadata.Record {
	p := t.Partitions[index]
	complete := func(id int32) bool { return slices.Contains(p.ISR, id) || slices.Contains(p.ELR, id) }
	if p.Leader == metadata.NoLeader || slices.ContainsFunc(p.Adding, complete) ||
		allDamaged(changes.Image, metadata.PartitionID{TopicID: t.ID, Index: index}, p) {
		return nil
	}
	change, err := changes.CancelReassignment(t, index, false)
	if err != nil {
		return nil
	}
	return change
}

// allDamaged reports whether no intact replica is in sync.
func allDamaged(image *metadata.MetadataImage, id metadata.PartitionID, p *metadata.Partition) bool {
	return !slices.ContainsFunc(p.ISR, func(broker int32) bool { return !image.Damaged(id.TopicID, id.Index, broker) })
}

// failedTarget says why a new replica of the balancer's move should not be waited for, or returns "". It
// closes a log directory that has become too full.
func (b *Balancer) failedTarget(image *metadata.MetadataImage, partition metadata.PartitionID, p *metadata.Partition) string {
	settings := &b.situation.settings
	for _, id := range pendingOf(p) {
		broker, dirs, at := b.brokers[id], dirsOf(b.cfg.Evidence.Usage()[id]), slices.Index(p.Replicas, id)
		dir := dirIndex(image, partition, p, at, dirs)
		switch state := b.situation.stateOf(id); {
		case state == planner.Draining:
			return fmt.Sprintf("broker %d is draining", id)
		case broker == nil || state == planner.Gone || !broker.up && b.cfg.Now().Sub(broker.since) >= settings.Delay:
			return fmt.Sprintf("broker %d is down", id)
		case !broker.up:
		case !elect.Eligible(image, p, at):
			return fmt.Sprintf("the log directory on broker %d is offline", id)
		case dir != planner.UnknownDir && diskAbove(dirs[dir], settings.MaxDiskPercent+diskMargin):
			b.closed[dirID{id, dirs[dir].ID}] = b.cfg.Now().Add(progressTimeout)
			return fmt.Sprintf("the disk of broker %d is too full", id)
		}
	}
	return ""
}

// progressOf returns the progress of a move, given that of the last tick.
func (b *Balancer) progressOf(id metadata.PartitionID, targets []int32, before progress) progress {
	now := progress{at: b.cfg.Now()}
	for _, broker := range targets {
		now.bytes += b.cfg.Evidence.Usage()[broker].Size(id)
	}
	if now.bytes == before.bytes && !before.at.IsZero() {
		return before
	}
	return now
}

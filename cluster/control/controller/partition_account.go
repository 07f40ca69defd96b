package controller

import (
	"slices"

	"kserver/cluster/metadata"
)

// account sums up the partition changes of one operation.
type account struct {
	shrinks, expansions int64
	unclean             [][]any // the log fields of each unclean election
	// notes records these elections, so that no broker takes the records that they lose for uncommitted.
	notes []metadata.Record
}

// accountFor examines the partition changes among records. image is the state before them.
func (c *Controller) accountFor(image *metadata.MetadataImage, records []metadata.Record) (a account) {
	for _, r := range records {
		change, ok := r.(*metadata.PartitionChangeRecord)
		if !ok || change.ISR == nil {
			continue
		}
		id := metadata.PartitionID{TopicID: change.TopicID, Index: change.Index}
		t, p := partitionOf(image, id)
		if p == nil {
			continue
		}
		if c.isUnclean(image, t, change) {
			fields := []any{"topic", t.Name, "partition", id.Index, "leader", *change.Leader, "isr", p.ISR, "elr", p.ELR}
			a.unclean = append(a.unclean, fields)
			if image.KServerVersion() >= 1 {
				a.notes = append(a.notes, metadata.UncleanElectionRecord(id, p.LeaderEpoch+1))
			}
		}
		left := without(p.ISR, change.ISR...)
		if change.Replicas != nil { // not those that a reassignment removes
			left = selected(left, func(id int32) bool { return slices.Contains(change.Replicas, id) })
		}
		if len(left) > 0 {
			a.shrinks++
		}
		if len(without(change.ISR, p.ISR...)) > 0 {
			a.expansions++
		}
	}
	return a
}

// isUnclean reports whether a change elects a replica that is not known to have all committed records. A new replica
// that joins the ISR and takes over from a removed leader in one change has them.
func (c *Controller) isUnclean(image *metadata.MetadataImage, t *metadata.Topic, change *metadata.PartitionChangeRecord) bool {
	if change.Leader == nil || *change.Leader == metadata.NoLeader || slices.Contains(t.Partitions[change.Index].ISR, *change.Leader) {
		return false
	}
	p := c.change(image, t, change.Index)
	q := c.sessions.inquiries[p.id()]
	witnessed := q != nil && q.witnessed && q.leaderEpoch >= p.LeaderEpoch
	caughtUp := slices.Contains(p.Removing, p.Leader) && change.Replicas != nil
	return !slices.Contains(p.completeELR(), *change.Leader) && !witnessed && !caughtUp
}

// report counts and logs the changes of an account, when they are committed.
func (c *Controller) report(a account) {
	c.metrics.ISRShrinks.Add(a.shrinks)
	c.metrics.ISRExpansions.Add(a.expansions)
	c.metrics.UncleanElections.Add(int64(len(a.unclean)))
	for _, fields := range a.unclean {
		c.log.Warn("unclean leader election: the records that the new leader lacks are lost", fields...)
	}
}

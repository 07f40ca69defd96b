package controller

import (
	"slices"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
)

// account sums up the partition changes of one operation.
type account struct {
	shrinks, expansions int64
	unclean             [][]any // the log fields of each unclean election
	// notes records these elections, so that no broker takes the records that they lose for uncommitted.
	notes []metadata.Record
}

// accountFor examines the partition changes among the records of a plan.
func (c *Controller) accountFor(plan *elect.Plan, records []metadata.Record) (a account) {
	for _, r := range records {
		change, ok := r.(*metadata.PartitionChangeRecord)
		if !ok || change.ISR == nil {
			continue
		}
		id := metadata.PartitionID{TopicID: change.TopicID, Index: change.Index}
		t, p := plan.Image.Partition(id)
		if p == nil {
			continue
		}
		if plan.IsUnclean(t, change) {
			fields := []any{"topic", t.Name, "partition", id.Index, "leader", *change.Leader, "isr", p.ISR, "elr", p.ELR}
			// A new log becomes durable with its first record or checkpoint, so a power failure takes all replicas of an unused partition.
			// It may also take all records of a cached one.
			if !plan.Unused[id] || c.cfg.Cached(plan.Image, t) {
				a.unclean = append(a.unclean, fields)
			}
			if plan.Image.HasOwnFeatures() {
				a.notes = append(a.notes, metadata.UncleanElectionRecord(id, p.LeaderEpoch+1))
			}
		}
		left := idset.Without(p.ISR, change.ISR...)
		if change.Replicas != nil { // not those that a reassignment removes
			left = idset.Select(left, func(id int32) bool { return slices.Contains(change.Replicas, id) })
		}
		if len(left) > 0 {
			a.shrinks++
		}
		if len(idset.Without(change.ISR, p.ISR...)) > 0 {
			a.expansions++
		}
	}
	return a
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

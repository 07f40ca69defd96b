package controller

import (
	"slices"

	"kserver/cluster/metadata"
)

// accountFor returns a function that counts the partition changes among records, and logs their unclean elections.
// It is called when they are committed. image is the state before them.
func (c *Controller) accountFor(image *metadata.MetadataImage, records []metadata.Record) func() {
	var shrinks, expansions int64
	var unclean [][]any
	for _, r := range records {
		change, ok := r.(*metadata.PartitionChangeRecord)
		if !ok || change.ISR == nil {
			continue
		}
		t, p := partitionOf(image, metadata.PartitionID{TopicID: change.TopicID, Index: change.Index})
		if p == nil {
			continue
		}
		if leader := change.Leader; leader != nil && *leader != metadata.NoLeader && isUnclean(p, change) {
			unclean = append(unclean, []any{"topic", t.Name, "partition", change.Index, "leader", *leader, "isr", p.ISR, "elr", p.ELR})
		}
		left := without(p.ISR, change.ISR...)
		if change.Replicas != nil { // not those that a reassignment removes
			left = selected(left, func(id int32) bool { return slices.Contains(change.Replicas, id) })
		}
		if len(left) > 0 {
			shrinks++
		}
		if len(without(change.ISR, p.ISR...)) > 0 {
			expansions++
		}
	}
	return func() {
		c.metrics.ISRShrinks.Add(shrinks)
		c.metrics.ISRExpansions.Add(expansions)
		c.metrics.UncleanElections.Add(int64(len(unclean)))
		for _, fields := range unclean {
			c.log.Warn("unclean leader election: the records that the new leader lacks are lost", fields...)
		}
	}
}

// isUnclean reports whether a change elects a replica that is not known to have all committed records. A new replica
// that joins the ISR and takes over from a removed leader in one change has them.
func isUnclean(p *metadata.Partition, change *metadata.PartitionChangeRecord) bool {
	leader := *change.Leader
	caughtUp := slices.Contains(p.Removing, p.Leader) && change.Replicas != nil
	return !slices.Contains(p.ISR, leader) && !slices.Contains(p.ELR, leader) && !caughtUp
}

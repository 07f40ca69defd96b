package controller

import (
	"slices"

	"kserver/cluster/metadata"
)

// Eligible leader replicas (KIP-966) have every committed record, although they are not in sync: nothing is
// committed while fewer than min.insync.replicas are, so whoever was in sync when it came to that has all.
// With the feature finalized they are kept beside the ISR, which may then be empty, and one of them leads
// when nobody in the ISR can.

// keepsEligible reports whether the feature is in force.
func keepsEligible(image *metadata.MetadataImage) bool {
	return image.Features()[metadata.EligibleReplicasFeature] > 0
}

// noteEligible adds to changes of partitions what they mean for the eligible leader replicas.
func (c *Controller) noteEligible(image *metadata.MetadataImage, records []metadata.Record) {
	keeps := keepsEligible(image)
	for _, r := range records {
		change, ok := r.(*metadata.PartitionChangeRecord)
		if !ok || change.ISR == nil && change.Leader == nil && change.Replicas == nil {
			continue
		}
		t, ok := image.TopicByID(change.TopicID)
		if !ok || int(change.Index) >= len(t.Partitions) {
			continue // start finds the mistake
		}
		switch p := t.Partitions[change.Index]; {
		case keeps:
			setEligible(p, change, c.cfg.MinISR(image, t))
		case len(change.ISR) > 0 && len(p.ELR)+len(p.LastKnownELR) > 0: // left from before a downgrade of the feature
			change.ELR, change.LastKnownELR = []int32{}, []int32{}
		}
	}
}

// setEligible completes the change of p, as Kafka's PartitionChangeBuilder does.
func setEligible(p *metadata.Partition, change *metadata.PartitionChangeRecord, minISR int) {
	replicas, isr := p.Replicas, p.ISR
	if change.Replicas != nil {
		replicas = change.Replicas
	}
	if change.ISR != nil {
		isr = change.ISR
	}
	eligible := []int32{}
	had := func(id int32) bool { return slices.Contains(p.ISR, id) || slices.Contains(p.ELR, id) }
	clean := len(isr) == 0 || slices.ContainsFunc(isr, had) // after an unclean election nobody else has what counts
	if clean && len(isr) < min(minISR, len(replicas)) {
		eligible = selected(replicas, func(id int32) bool { return had(id) && !slices.Contains(isr, id) })
	}
	if !sameMembers(eligible, p.ELR) {
		change.ELR = eligible
	}
	// The last known ELR has the last leader of a partition without one, and see afterLoss.
	switch loses := change.Leader != nil && *change.Leader == metadata.NoLeader; {
	case loses && p.Leader != metadata.NoLeader && !slices.Contains(p.LastKnownELR, p.Leader):
		change.LastKnownELR = append([]int32{p.Leader}, p.LastKnownELR...)
	case !loses && len(p.LastKnownELR) > 0 && (change.Leader != nil || len(isr) >= min(minISR, len(replicas))):
		change.LastKnownELR = []int32{}
	}
}

// fromEligible finds a replica that can lead because it has all that is committed, when nobody is in sync.
func fromEligible(image *metadata.MetadataImage, p *metadata.Partition) int32 {
	for at, id := range p.Replicas {
		if slices.Contains(p.ELR, id) && eligible(image, p, at) {
			return id
		}
	}
	return metadata.NoLeader
}

// dropOutdatedELR returns the change that ends an ELR which a controller with a larger min.insync.replicas
// has left, nil for none. The leader commits nothing until then.
func (c *Controller) dropOutdatedELR(image *metadata.MetadataImage, t *metadata.Topic, index int) *metadata.PartitionChangeRecord {
	if p := t.Partitions[index]; len(p.ELR) == 0 || len(p.ISR) < min(c.cfg.MinISR(image, t), len(p.Replicas)) {
		return nil
	}
	return &metadata.PartitionChangeRecord{TopicID: t.ID, Index: int32(index), ELR: []int32{}, LastKnownELR: []int32{}}
}

// forgetEligible goes with changes of min.insync.replicas: leaders may commit more from then on, which the
// eligible replicas do not have. Where nobody is in sync nothing is committed, and they stay.
func forgetEligible(image *metadata.MetadataImage, settings []metadata.Record) (changes []metadata.Record) {
	all, topics := false, map[string]bool{}
	for _, r := range settings {
		if c, ok := r.(*metadata.ConfigRecord); ok && c.Name == minISRKey {
			all = all || c.Resource.Type == metadata.ResourceBroker
			topics[c.Resource.Name] = true
		}
	}
	if len(topics) == 0 {
		return nil
	}
	for t := range image.Topics() {
		if !all && !topics[t.Name] {
			continue
		}
		for i, p := range t.Partitions {
			if len(p.ELR)+len(p.LastKnownELR) > 0 && len(p.ISR) > 0 {
				changes = append(changes, &metadata.PartitionChangeRecord{TopicID: t.ID, Index: int32(i), ELR: []int32{}, LastKnownELR: []int32{}})
			}
		}
	}
	return changes
}

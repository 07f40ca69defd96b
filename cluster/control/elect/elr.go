package elect

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/idset"
)

// Eligible leader replicas (ELR, KIP-966) are outside the ISR but have every committed record. Nothing
// is committed while the ISR is smaller than min.insync.replicas, so a replica that was in the ISR
// when it became too small misses no committed record. When the feature is enabled, the controller
// tracks the ELR next to the ISR, the ISR may become empty, and an ELR member is elected if no ISR
// member can lead. The last known ELR lists the replicas that are in doubt (compare.go).

// elrEnabled reports whether the ELR feature is enabled.
func elrEnabled(image *metadata.MetadataImage) bool {
	return image.Features()[metadata.EligibleReplicasFeature] > 0
}

// deriveELR updates the ELR and the last known ELR for the new ISR, as Kafka's PartitionChangeBuilder does.
func (pc *partitionChange) deriveELR() {
	if !elrEnabled(pc.image) {
		if pc.Leader != metadata.NoLeader { // they may be left from before a downgrade of the feature
			pc.ELR, pc.LastKnownELR = nil, nil
		}
		return
	}
	old, before, enough := pc.old, pc.ELR, len(pc.ISR) >= pc.minISR() && !pc.awaitSilentISR()
	complete := func(id int32) bool {
		return (slices.Contains(old.ISR, id) || slices.Contains(before, id)) && !slices.Contains(pc.barred, id)
	}
	pc.ELR = nil
	clean := len(pc.ISR) == 0 || slices.ContainsFunc(pc.ISR, complete) // after an unclean election only the new leader's log is valid
	if clean && !enough {
		pc.ELR = idset.Without(idset.Select(pc.Replicas, complete), pc.ISR...)
		if id, found := pc.unseenDeparture(); found && !slices.Contains(pc.barred, id) {
			pc.LastKnownELR = append(idset.Without(pc.LastKnownELR, id), id)
			pc.plan.Witnesses = append(pc.plan.Witnesses, pc.replica(id))
		}
	}
	switch {
	case pc.Leader != metadata.NoLeader && (enough || !clean):
		pc.LastKnownELR = nil
	case pc.Leader != metadata.NoLeader: // a doubt lasts until the replica has caught up
		pc.LastKnownELR = idset.Select(idset.Without(pc.LastKnownELR, pc.ISR...), func(id int32) bool {
			return slices.Contains(pc.Replicas, id) && (pc.comparable(id) || !pc.startsEpoch())
		})
	case old.Leader != metadata.NoLeader && !pc.comparable(old.Leader): // as in Kafka: see withoutAnswers
		pc.LastKnownELR = append([]int32{old.Leader}, idset.Without(pc.LastKnownELR, old.Leader)...)
	}
}

// awaitSilentISR reports whether the replicas that have left the ISR stay in the ELR, because all that remain may have
// failed too. When brokers fail together, the controller still removes them one by one. The ELR keeps the leader
// from committing until a heartbeat shows that it or a follower has survived, so the first to leave provably miss nothing.
func (pc *partitionChange) awaitSilentISR() bool {
	mayCommit := func(id int32) bool {
		b, registered := pc.image.Broker(id)
		// Kafka commits in spite of an ELR, and a sole broker sends no heartbeats.
		return !registered || b.RunsKafka() || pc.image.IsOnlyBroker(id) || !pc.plan.evidence.Silent(b, pc.plan.now)
	}
	if slices.ContainsFunc(pc.ISR, mayCommit) || len(idset.Without(slices.Concat(pc.old.ISR, pc.ELR), pc.ISR...)) == 0 {
		return false
	}
	for _, id := range pc.ISR {
		pc.plan.Heartbeats[id] = true
	}
	return true
}

// ClearAffectedELRs clears the ELRs that are affected by changes to min.insync.replicas. After such a
// change, leaders may commit records that the ELR members do not have. A partition with an empty ISR
// commits nothing, so it keeps its ELR.
func (pl *Plan) ClearAffectedELRs(settings []metadata.Record) (changes []metadata.Record) {
	all, topics := false, map[string]bool{}
	for _, r := range settings {
		if c, ok := r.(*metadata.ConfigRecord); ok && c.Name == MinISRKey {
			all = all || c.Resource.Type == metadata.ResourceBroker
			topics[c.Resource.Name] = true
		}
	}
	if len(topics) == 0 {
		return nil
	}
	for t := range pl.Image.Topics() {
		if !all && !topics[t.Name] {
			continue
		}
		for i, p := range t.Partitions {
			if len(p.ELR)+len(p.LastKnownELR) > 0 && len(p.ISR) > 0 {
				pc := pl.change(t, int32(i))
				pc.ELR, pc.LastKnownELR = nil, nil
				changes = pc.appendTo(changes)
			}
		}
	}
	return changes
}

package controller

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/planted"
)

// eligible reports whether a replica of p may be in the ISR and lead: its broker is there and stays,
// and so is the log directory that holds it. Position at is that in p.Replicas.
func eligible(image *metadata.MetadataImage, p *metadata.Partition, at int) bool {
	b, ok := image.Broker(p.Replicas[at])
	if !ok || !b.Active() && !planted.Is(planted.FencedLeads) {
		return false
	}
	if p.Directories == nil || len(b.LogDirs) == 0 {
		return true
	}
	dir := p.Directories[at]
	return dir.IsZero() || dir == metadata.DirectoryUnassigned || slices.Contains(b.LogDirs, dir)
}

// sound reports whether a partition needs no repair: it has a leader, and all in sync may stay. Most are sound whenever brokers
// come or go.
func sound(image *metadata.MetadataImage, p *metadata.Partition) bool {
	if p.Leader == metadata.NoLeader {
		return false
	}
	for at, id := range p.Replicas {
		if slices.Contains(p.ISR, id) && !eligible(image, p, at) {
			return false
		}
	}
	return slices.Contains(p.ISR, p.Leader)
}

// repair returns the change that a partition needs after brokers came or went, nil for none: replicas
// that cannot be in sync leave the ISR, and a partition whose leader is gone gets the next one. The
// last replica in sync stays, because nobody else has all records, unless those that do are kept beside
// the ISR: without it the partition has no leader, unless unclean allows one that may miss some.
func repair(image *metadata.MetadataImage, t *metadata.Topic, index int, unclean bool) *metadata.PartitionChangeRecord {
	p := t.Partitions[index]
	isr := make([]int32, 0, len(p.ISR))
	leader, next := metadata.NoLeader, metadata.NoLeader
	for at, id := range p.Replicas {
		if !slices.Contains(p.ISR, id) && !planted.Is(planted.AnyoneLeads) || !eligible(image, p, at) {
			continue
		}
		isr = append(isr, id)
		if id == p.Leader {
			leader = id
		}
		if next == metadata.NoLeader {
			next = id
		}
	}
	if leader == metadata.NoLeader {
		leader = next
	}
	if len(isr) == 0 {
		if !keepsEligible(image) {
			isr = p.ISR
		}
		if id := fromEligible(image, p); id != metadata.NoLeader {
			leader, isr = id, []int32{id}
		} else if unclean {
			if leader = uncleanLeader(image, p); leader != metadata.NoLeader {
				isr = []int32{leader}
			}
		}
	}
	change := &metadata.PartitionChangeRecord{TopicID: t.ID, Index: int32(index)}
	if !sameMembers(isr, p.ISR) {
		change.ISR = isr
	}
	if leader != p.Leader {
		change.Leader = &leader
	}
	if change.ISR == nil && change.Leader == nil {
		return nil
	}
	finishByElection(image, p, change)
	return change
}

// finishByElection lets a change that elects a replica from outside the ISR end a reassignment too: if
// the other replicas never return, no later change of the ISR would.
func finishByElection(image *metadata.MetadataImage, p *metadata.Partition, change *metadata.PartitionChangeRecord) {
	if p.Reassigning() && change.Leader != nil && change.ISR != nil {
		after := *p
		after.Leader, after.ISR = *change.Leader, change.ISR
		finishReassignment(image, &after, change)
	}
}

// uncleanLeader finds any replica that can lead. The last known ELR comes first, because it may have all
// records, and a replica that is known to be empty comes last.
func uncleanLeader(image *metadata.MetadataImage, p *metadata.Partition) int32 {
	leader := metadata.NoLeader
	for at, id := range p.Replicas {
		switch {
		case !eligible(image, p, at):
		case slices.Contains(p.LastKnownELR, id) && !emptied(p, id):
			return id
		case leader == metadata.NoLeader || emptied(p, leader):
			leader = id
		}
	}
	return leader
}

// sameMembers reports whether two sets of replicas, each without doubles, are equal.
func sameMembers(a, b []int32) bool {
	if len(a) != len(b) {
		return false
	}
	for _, id := range a {
		if !slices.Contains(b, id) {
			return false
		}
	}
	return true
}

// repairs lists the changes of all partitions that need one.
func (c *Controller) repairs(image *metadata.MetadataImage) (records []metadata.Record) {
	for t := range image.Topics() {
		for i := range t.Partitions {
			if change := c.repairOf(image, t, i); change != nil {
				records = append(records, change)
			}
		}
	}
	return records
}

// repairOf returns the change that a partition needs, nil for none.
func (c *Controller) repairOf(image *metadata.MetadataImage, t *metadata.Topic, index int) *metadata.PartitionChangeRecord {
	if sound(image, t.Partitions[index]) {
		return c.dropOutdatedELR(image, t, index)
	}
	return repair(image, t, index, c.cfg.Unclean(image, t))
}

// repairAll proposes the changes of all partitions that need one.
func (c *Controller) repairAll() {
	c.start(&operation{plan: c.repairs, done: c.logFailure("elect leaders")})
}

// UncleanElectionKey is the setting, of topics and of brokers, behind Config.Unclean.
const UncleanElectionKey = "unclean.leader.election.enable"

// needsRepair reports whether records, which have led to image, may allow or require an election. It is
// asked after every change, so that no planner has to remember elections.
func (c *Controller) needsRepair(image *metadata.MetadataImage, records []metadata.Record) bool {
	return slices.ContainsFunc(records, func(r metadata.Record) bool {
		switch r := r.(type) {
		case *metadata.UnregisterBrokerRecord, *metadata.FeatureLevelRecord:
			return true
		case *metadata.ConfigRecord:
			return r.Name == UncleanElectionKey
		case *metadata.PartitionChangeRecord:
			if r.Leader != nil && r.Replicas == nil { // an election itself
				return false
			}
			t, ok := image.TopicByID(r.TopicID)
			return ok && c.repairOf(image, t, int(r.Index)) != nil
		}
		return false // changeBroker proposes a broker's record together with its repairs
	})
}

// changeBroker proposes a record about a broker together with what it means for the partitions. done
// hears when all of it is committed.
func (c *Controller) changeBroker(change func(*metadata.MetadataImage) metadata.Record, done func(error)) {
	c.start(&operation{
		plan: func(image *metadata.MetadataImage) []metadata.Record {
			r := change(image)
			if r == nil {
				return nil
			}
			d := metadata.NewDelta(image)
			if d.ApplyAll([]metadata.Record{r}) != nil {
				return []metadata.Record{r} // start finds the same mistake
			}
			return append([]metadata.Record{r}, c.repairs(d.Image())...)
		},
		done: done,
	})
}

// leads reports whether a broker leads any partition.
func leads(image *metadata.MetadataImage, id int32) bool {
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			if p.Leader == id {
				return true
			}
		}
	}
	return false
}

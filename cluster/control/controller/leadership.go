package controller

import (
	"slices"
	"strings"

	"kserver/cluster/metadata"
	"kserver/internal/planted"
)

// reconcile returns the change that a partition needs after brokers or settings have changed, or nil. Replicas
// that are not eligible leave the ISR, and so do those on a stalled disk unless they are the last, and slow ones
// if enough others remain. A leader that has left, or that should yield, is replaced. Without the ELR feature the ISR
// never becomes empty, because only its last members have all records.
func (c *Controller) reconcile(image *metadata.MetadataImage, t *metadata.Topic, index int32) metadata.Record {
	if c.isSettled(image, t.Partitions[index]) {
		return nil
	}
	pc := c.change(image, t, index)
	if planted.Is(planted.AnyoneLeads) {
		pc.ISR = pc.Replicas
	}
	pc.keepInISR(pc.eligible)
	if slices.ContainsFunc(pc.ISR, pc.freeOf(onStalledDisk)) {
		pc.keepInISR(pc.freeOf(onStalledDisk))
	}
	if slices.Contains(pc.ISR, pc.Leader) {
		pc.yieldLeadership()
	} else if !pc.elect() && !(pc.mayElectUnclean() && pc.electUnclean()) && !elrEnabled(image) {
		pc.ISR = pc.old.ISR
	}
	pc.dropSlow()
	return pc.record()
}

// isSettled reports cheaply that a partition needs no reconciling. That is the common case when a broker joins or leaves.
func (c *Controller) isSettled(image *metadata.MetadataImage, p *metadata.Partition) bool {
	if !slices.Contains(p.ISR, p.Leader) || p.Reassigning() || len(p.ELR) > 0 || isInMaintenance(image, p.Leader) {
		return false
	}
	for at, id := range p.Replicas {
		b := c.sessions.peek(id)
		impaired := b.dirs.impaired() || len(b.logins.Outages) > 0 || c.sessions.slow.Has(id)
		if slices.Contains(p.ISR, id) && (impaired || !eligible(image, p, at)) {
			return false
		}
	}
	return !c.sessions.unreachable(p, p.Leader)
}

// yieldLeadership replaces a leader that could stay by a better replica, once it has drained the partition. A leader
// on a full disk yields only if that lets producers continue. Otherwise the successor would accept records that
// cannot be committed, and its followers would drop out of the ISR. An unreachable leader may have removed all
// followers from the ISR already, and leaves it itself.
func (pc *partitionChange) yieldLeadership() {
	leader, own, next := pc.Leader, pc.drawbacks(pc.Leader), pc.best(pc.ISR)
	if own&unreachable != 0 && len(pc.old.ISR) == 1 {
		next = pc.best(slices.Concat(pc.ISR, pc.completeELR()))
	}
	if next == metadata.NoLeader || pc.drawbacks(next) >= own {
		return
	}
	gained, u := own&^pc.drawbacks(next), optional
	switch {
	case gained&unreachable != 0: // making producers wait would not bring their records to the followers
		if b, _ := pc.image.Broker(leader); !b.Drains() {
			return
		}
	case gained&inMaintenance != 0, gained&onFullDisk != 0 && len(selected(pc.ISR, pc.freeOf(onFullDisk))) >= pc.minISR():
		u = required
	case gained&(tooSlow|withoutLogins) == 0:
		return
	}
	if !pc.mayHandOver(u) {
		return
	}
	if pc.setLeader(next); gained&unreachable != 0 {
		pc.ISR = without(pc.ISR, leader)
	}
}

// minISR returns the size of the ISR that the partition needs to commit records.
func (pc *partitionChange) minISR() int { return min(pc.c.cfg.MinISR(pc.image, pc.topic), pc.Factor()) }

// UncleanElectionKey is the topic and broker config that Config.Unclean reads.
const UncleanElectionKey = "unclean.leader.election.enable"

// mayElectUnclean reports whether the controller holds an unclean election without being asked. A move must
// not cause one: if only its unfinished copies are running, the partition waits as it would without them.
func (pc *partitionChange) mayElectUnclean() bool {
	return slices.ContainsFunc(without(pc.Replicas, pc.newCopies()...), pc.eligible) && pc.c.cfg.Unclean(pc.image, pc.topic)
}

// newCopies returns the replicas that a move of any kind is creating.
func (pc *partitionChange) newCopies() []int32 {
	return slices.Concat(pc.Adding, unbuiltOf(pc.image, pc.id(), pc.old))
}

// reconciliations returns the changes for all partitions that need one.
func (c *Controller) reconciliations(image *metadata.MetadataImage) (records []metadata.Record) {
	for t := range image.Topics() {
		for i := range t.Partitions {
			if change := c.reconcile(image, t, int32(i)); change != nil {
				records = append(records, change)
			}
		}
	}
	return records
}

// reconcileAll proposes the changes for all partitions that need one.
func (c *Controller) reconcileAll() {
	c.start(&operation{plan: c.reconciliations, done: c.logFailure("elect leaders")})
}

// needsReconciling reports whether records, already applied to image, may allow or require an election. It
// is called after every change, so that plan functions need not handle elections themselves.
func (c *Controller) needsReconciling(image *metadata.MetadataImage, records []metadata.Record) bool {
	needs := func(topic metadata.UUID, index int32) bool {
		t, ok := image.TopicByID(topic)
		return ok && c.reconcile(image, t, index) != nil
	}
	return slices.ContainsFunc(records, func(r metadata.Record) bool {
		switch r := r.(type) {
		case *metadata.UnregisterBrokerRecord, *metadata.FeatureLevelRecord:
			return true
		case *metadata.ConfigRecord:
			notesGone := r.Resource == balancerNotesOf(image).resource && strings.HasPrefix(r.Name, noteGone)
			return notesGone || metadata.SetsNodeState(r) || metadata.EndsDamage(r) || r.Name == UncleanElectionKey ||
				r.Name == minISRKey && mayAffectReassignment(image, r.Resource)
		case *metadata.PartitionRecord:
			return needs(r.TopicID, r.Index)
		case *metadata.PartitionChangeRecord:
			isElection := r.Leader != nil && r.Replicas == nil
			return !isElection && needs(r.TopicID, r.Index)
		}
		return false // changeBroker proposes a broker's record together with the partition changes
	})
}

// changeBroker proposes a broker record together with the resulting partition changes. done is called
// when all of them are committed.
func (c *Controller) changeBroker(change func(*metadata.MetadataImage) metadata.Record, done func(error)) {
	c.start(&operation{
		plan: func(image *metadata.MetadataImage) []metadata.Record {
			r := change(image)
			if r == nil {
				return nil
			}
			d := metadata.NewDelta(image)
			if d.ApplyAll([]metadata.Record{r}) != nil {
				return []metadata.Record{r} // Controller.start rejects the invalid record
			}
			return append([]metadata.Record{r}, c.reconciliations(d.Image())...)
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

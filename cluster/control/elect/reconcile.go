package elect

import (
	"slices"
	"strings"

	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/internal/planted"
)

// ReconcileAll returns the changes for all partitions that need one.
func (pl *Plan) ReconcileAll() (records []metadata.Record) {
	for t := range pl.Image.Topics() {
		for i := range t.Partitions {
			if change := pl.reconcile(t, int32(i)); change != nil {
				records = append(records, change)
			}
		}
	}
	return records
}

// ReconcileAfter returns the changes that records, which are in the image already, allow or require. A broker's record
// is the exception: it is proposed together with ReconcileAll.
func (pl *Plan) ReconcileAfter(records []metadata.Record) (changes []metadata.Record) {
	if slices.ContainsFunc(records, pl.affectsAll) {
		return pl.ReconcileAll()
	}
	changed := map[metadata.PartitionID]bool{}
	for _, r := range records {
		var id metadata.PartitionID
		switch r := r.(type) {
		case *metadata.PartitionRecord:
			id = metadata.PartitionID{TopicID: r.TopicID, Index: r.Index}
		case *metadata.PartitionChangeRecord:
			if isElection := r.Leader != nil && *r.Leader != metadata.NoLeader && r.Replicas == nil; isElection {
				continue
			}
			id = metadata.PartitionID{TopicID: r.TopicID, Index: r.Index}
		default:
			continue
		}
		if t, p := pl.Image.Partition(id); p != nil && !changed[id] {
			if change := pl.reconcile(t, id.Index); change != nil {
				changed[id], changes = true, append(changes, change)
			}
		}
	}
	return changes
}

// affectsAll reports whether a record may allow or require an election in any partition.
func (pl *Plan) affectsAll(r metadata.Record) bool {
	switch r := r.(type) {
	case *metadata.UnregisterBrokerRecord, *metadata.FeatureLevelRecord:
		return true
	case *metadata.ConfigRecord:
		notesGone := r.Resource == pl.Image.BalancerNotes().Resource && strings.HasPrefix(r.Name, metadata.GonePrefix)
		return notesGone || metadata.SetsNodeState(r) || metadata.EndsDamage(r) || r.Name == UncleanElectionKey ||
			r.Name == MinISRKey && mayAffectReassignment(pl.Image, r.Resource)
	}
	return false
}

// reconcile returns the change that a partition needs after brokers or settings have changed, or nil. Replicas
// that are not eligible leave the ISR, and so do those on a stalled disk unless they are the last, and slow ones
// if enough others remain. A leader that has left, or that should yield, is replaced. Without the ELR feature the ISR
// never becomes empty, because only its last members have all records.
func (pl *Plan) reconcile(t *metadata.Topic, index int32) metadata.Record {
	if pl.isSettled(t.Partitions[index]) {
		return nil
	}
	pc := pl.change(t, index)
	if planted.Is(planted.AnyoneLeads) {
		pc.ISR = pc.Replicas
	}
	pc.keepInISR(pc.eligible)
	if slices.ContainsFunc(pc.ISR, pc.freeOf(onStalledDisk)) {
		pc.keepInISR(pc.freeOf(onStalledDisk))
	}
	if slices.Contains(pc.ISR, pc.Leader) {
		pc.yieldLeadership()
	} else if !pc.elect() && !(pc.mayElectUnclean() && pc.electUnclean()) && !elrEnabled(pl.Image) {
		pc.ISR = pc.old.ISR
	}
	pc.dropSlow()
	return pc.record()
}

// isSettled reports cheaply that a partition needs no reconciling. That is the common case when a broker joins or leaves.
func (pl *Plan) isSettled(p *metadata.Partition) bool {
	if !slices.Contains(p.ISR, p.Leader) || p.Reassigning() || len(p.ELR) > 0 || pl.Image.InMaintenance(p.Leader) {
		return false
	}
	for at, id := range p.Replicas {
		b := pl.evidence.Broker(id)
		impaired := b.Dirs().Impaired() || len(b.Logins().Outages) > 0 || pl.evidence.Slow().Has(id)
		if slices.Contains(p.ISR, id) && (impaired || !Eligible(pl.Image, p, at)) {
			return false
		}
	}
	return !pl.evidence.Unreachable(p, p.Leader)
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
	gained, u := own&^pc.drawbacks(next), evidence.Optional
	switch {
	case gained&unreachable != 0: // making producers wait would not bring their records to the followers
		if b, _ := pc.image.Broker(leader); b.RunsKafka() {
			return
		}
	case gained&inMaintenance != 0, gained&onFullDisk != 0 && len(idset.Select(pc.ISR, pc.freeOf(onFullDisk))) >= pc.minISR():
		u = evidence.Required
	case gained&(tooSlow|withoutLogins) == 0:
		return
	}
	if !pc.mayHandOver(u) {
		return
	}
	if pc.setLeader(next); gained&unreachable != 0 {
		pc.ISR = idset.Without(pc.ISR, leader)
	}
}

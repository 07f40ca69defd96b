package elect

import (
	"slices"

	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/protocol"
)

// BeginReassignment adds the target replicas to the current ones. Old replicas are removed only when
// the new ones are in the ISR, or at once if there is no replica to wait for.
func (pl *Plan) BeginReassignment(t *metadata.Topic, index int32, target []int32) metadata.Record {
	pc := pl.change(t, index)
	adding := idset.Select(target, func(id int32) bool { return !slices.Contains(pc.Replicas, id) || slices.Contains(pc.Adding, id) })
	// The unfinished copies for an earlier target go at once. They would otherwise pass for old replicas.
	unfinished := idset.Without(pc.Adding, slices.Concat(pc.ISR, pc.ELR)...)
	removing := idset.Without(pc.Replicas, slices.Concat(target, unfinished)...)
	pc.setReplicas(slices.Concat(target, removing), adding, removing)
	return pc.record()
}

// CancelReassignment removes the replicas that were being added (Kafka's PartitionReassignmentRevert).
// If no other replica is in the ISR, this needs an unclean election.
func (pl *Plan) CancelReassignment(t *metadata.Topic, index int32, unclean bool) (metadata.Record, *protocol.Error) {
	pc := pl.change(t, index)
	if !pc.Reassigning() {
		return nil, &protocol.Error{Code: protocol.NoReassignmentInProgress}
	}
	pc.setReplicas(idset.Without(pc.Replicas, pc.Adding...), nil, nil)
	if len(pc.ISR) == 0 && !(unclean && (pc.elect() || pc.electUnclean())) {
		return nil, protocol.Errorf(protocol.InvalidReplicaAssignment,
			"Unable to revert partition assignment for %s:%d because it would require an unclean leader election.", t.Name, index)
	}
	if slices.Contains(pc.old.Adding, pc.old.Leader) && !pc.awaitHandOver(evidence.Required) {
		return nil, protocol.Errorf(protocol.RequestTimedOut, "The old replicas of %s:%d lag behind its leader.", t.Name, index)
	}
	return pc.record(), nil
}

// mayFinishReassignment reports whether a reassignment is complete: all new replicas are in the ISR, and the files of the
// old ones are no longer needed.
func (pc *partitionChange) mayFinishReassignment() bool {
	if !pc.Reassigning() || len(idset.Without(pc.Adding, pc.ISR...)) > 0 {
		return false
	}
	staying := idset.Without(pc.ISR, pc.Removing...)
	if len(staying) == 0 || len(pc.Removing) == 0 {
		return len(staying) > 0
	}
	switch intact := pc.freeOf(damaged); {
	case pc.RecoveryState == recovering && slices.ContainsFunc(pc.Removing, pc.mayReturn):
		return false // after an unclean election they may have more than the leader, until another replica has joined its ISR
	case pc.Leader != metadata.NoLeader && pc.best(staying) == metadata.NoLeader:
		return false
	case !slices.ContainsFunc(staying, intact) && slices.ContainsFunc(pc.ISR, intact):
		return false
	}
	return len(staying) >= pc.copiesToKeep() &&
		(pc.Leader != pc.old.Leader || slices.Contains(staying, pc.Leader) || pc.mayHandOver(evidence.Required))
}

// mayReturn reports whether a broker is running or expected back. It is not if the operator has unregistered it, or is
// decommissioning it after it has been down for balancer.heal.delay.ms.
func (pc *partitionChange) mayReturn(id int32) bool {
	return pc.registered(id) && !(pc.image.Draining(id) && pc.image.BalancerNotes().Has(metadata.GoneNote(id)))
}

// copiesToKeep returns how many of the remaining replicas must be in the ISR before the old ones are removed. A
// reassignment that lowers the replication factor waits for all of them, as in Kafka's PartitionReassignmentReplicas.
func (pc *partitionChange) copiesToKeep() int {
	remaining := len(pc.Replicas) - len(pc.Removing)
	if len(pc.Adding) < len(pc.Removing) {
		return remaining
	}
	n := min(pc.strictestMinISR(), remaining)
	if len(idset.Select(pc.Removing, pc.freeOf(onFullDisk))) < len(pc.Removing) {
		// The others may be unable to catch up until moves have freed space. This one leaves as many copies as it found.
		n = min(n, len(idset.Without(pc.ISR, pc.Adding...)))
	}
	return n
}

// mayAffectReassignment reports whether a resource's configs may apply to a partition that is being reassigned.
func mayAffectReassignment(image *metadata.MetadataImage, r metadata.ConfigResource) bool {
	if r.Type != metadata.ResourceTopic {
		return true
	}
	t, ok := image.Topic(r.Name)
	return ok && slices.ContainsFunc(t.Partitions, (*metadata.Partition).Reassigning)
}

// newCopies returns the replicas that a move of any kind is creating.
func (pc *partitionChange) newCopies() []int32 {
	return slices.Concat(pc.Adding, pc.image.Unbuilt(pc.id(), pc.old))
}

// Replace assigns a partition to other replicas at once, because those that it drops hold no records. A partition
// without a leader takes one of leaders. Replace returns nil if there would be none.
func (pl *Plan) Replace(t *metadata.Topic, index int32, replicas, adding, removing, leaders []int32) metadata.Record {
	pc := pl.change(t, index)
	if pc.setReplicas(replicas, adding, removing); pc.old.Leader == metadata.NoLeader {
		pc.setLeader(pc.best(leaders))
	}
	if pc.Leader == metadata.NoLeader || len(removing) == len(replicas) {
		return nil
	}
	return pc.record()
}

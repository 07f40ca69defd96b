package controller

import (
	"cmp"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// Reassignment is one topic of an AlterPartitionReassignments request.
type Reassignment struct {
	Topic      string
	Partitions []PartitionReassignment
	// KeepFactor rejects a target that would change the replication factor (KIP-860). If the partition
	// is being reassigned, its factor after that reassignment counts.
	KeepFactor bool
	// Unpinned lets the balancer move the partitions again, unless they are pinned already.
	Unpinned bool
	// Rate limits these moves to so many bytes per second and broker, unless it is 0. For a move that is in
	// progress with the same target, only the rate changes.
	Rate int64
}

// PartitionReassignment gives the target replicas of a partition. Nil Replicas cancels the
// reassignment in progress. An empty, non-nil slice is an error.
type PartitionReassignment struct {
	Index    int32
	Replicas []int32
}

// AlterReassignments starts or cancels the reassignment of each partition independently. done gets one
// outcome per partition, in request order. Success means that the reassignment has started; it
// completes when the new replicas are in the ISR. Outcomes.Err applies to the whole request.
func (c *Controller) AlterReassignments(timeout time.Duration, topics []Reassignment, done func(Outcomes)) {
	var outcomes []PartitionsOutcome
	plan := func(image *metadata.MetadataImage) []metadata.Record {
		outcomes = nil
		var records, moveNotes []metadata.Record
		pinned, dirs := newPinning(image), newDirChooser(image, c.sessions.usage)
		for i := range topics {
			o := PartitionsOutcome{Topic: topics[i].Topic}
			for _, p := range topics[i].Partitions {
				change, err := c.planReassignment(image, topics[i].Topic, p, topics[i].KeepFactor)
				t, _ := image.Topic(o.Topic)
				switch err = cmp.Or(err, checkMoveRate(image, topics[i].Rate)); {
				case err == nil && topics[i].Rate > 0 && continues(t.Partitions[p.Index], p.Replicas):
				case err == nil && change != nil && len(records) == metadata.MaxRecordsPerBatch:
					err = errTooLarge
				case err == nil && change != nil:
					records = append(records, change)
				}
				if err == nil && p.Replicas != nil {
					id := metadata.PartitionID{TopicID: t.ID, Index: p.Index}
					moveNotes = append(moveNotes, noteReassignment(image, id, p.Replicas, topics[i].Rate, dirs)...)
					if !topics[i].Unpinned {
						pinned.add(t, p.Index, p.Index+1)
					}
				}
				o.Partitions = append(o.Partitions, PartitionOutcome{p.Index, err})
			}
			outcomes = append(outcomes, o)
		}
		return slices.Concat(records, moveNotes, noteFewerReplicas(image, records), c.takeOverMoves(image, records), pinned.records())
	}
	c.executeOperation(timeout, &operation{plan: plan, elects: true}, func(err error) {
		if err != nil {
			done(Outcomes{Err: asError(err)})
			return
		}
		done(Outcomes{Topics: outcomes})
	})
}

// planReassignment validates the reassignment of one partition and returns its record, or nil if
// nothing changes.
func (c *Controller) planReassignment(image *metadata.MetadataImage, topic string, r PartitionReassignment,
	keepFactor bool) (metadata.Record, *protocol.Error) {
	t, ok := image.Topic(topic)
	if !ok {
		return nil, protocol.Errorf(protocol.UnknownTopicOrPartition, "Unable to find a topic named %.*s.", protocol.MaxTopicNameLength, topic)
	}
	if r.Index < 0 || int(r.Index) >= len(t.Partitions) {
		return nil, protocol.Errorf(protocol.UnknownTopicOrPartition, "Unable to find partition %s:%d.", topic, r.Index)
	}
	p := t.Partitions[r.Index]
	if r.Replicas == nil {
		return c.cancelReassignment(image, t, r.Index, c.cfg.Unclean(image, t))
	}
	if _, err := assign(image, Assignment{Partition: r.Index, Brokers: r.Replicas}, 0); err != nil {
		return nil, err
	}
	if err := checkNewReplicas(image, p.Replicas, r.Replicas); err != nil {
		return nil, err
	}
	if err := checkKeepsIntact(image, t, r); err != nil {
		return nil, err
	}
	if factor := len(p.Replicas) - len(p.Removing); keepFactor && factor != len(r.Replicas) {
		return nil, protocol.Errorf(protocol.InvalidReplicationFactor, "The replication factor would change from %d to %d.", factor, len(r.Replicas))
	}
	if p.Leader == metadata.NoLeader && len(without(p.Adding, r.Replicas...)) > 0 {
		return nil, protocol.Errorf(protocol.InvalidReplicaAssignment,
			"Partition %s:%d has no leader, so the replicas that are being added may have its last records. Keep them.", topic, r.Index)
	}
	if slices.Equal(r.Replicas, p.Replicas) && !p.Reassigning() {
		return nil, nil
	}
	return c.beginReassignment(image, t, r.Index, r.Replicas), nil
}

// beginReassignment adds the target replicas to the current ones. Old replicas are removed only when
// the new ones are in the ISR, or at once if there is no replica to wait for.
func (c *Controller) beginReassignment(image *metadata.MetadataImage, t *metadata.Topic, index int32, target []int32) metadata.Record {
	pc := c.change(image, t, index)
	adding := selected(target, func(id int32) bool { return !slices.Contains(pc.Replicas, id) || slices.Contains(pc.Adding, id) })
	// The unfinished copies for an earlier target go at once. They would otherwise pass for old replicas.
	unfinished := without(pc.Adding, slices.Concat(pc.ISR, pc.ELR)...)
	removing := without(pc.Replicas, slices.Concat(target, unfinished)...)
	pc.setReplicas(slices.Concat(target, removing), adding, removing)
	return pc.record()
}

// mayFinishReassignment reports whether a reassignment is complete: all new replicas are in the ISR, and the files of the
// old ones are no longer needed.
func (pc *partitionChange) mayFinishReassignment() bool {
	if !pc.Reassigning() || len(without(pc.Adding, pc.ISR...)) > 0 {
		return false
	}
	staying := without(pc.ISR, pc.Removing...)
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
		(pc.Leader != pc.old.Leader || slices.Contains(staying, pc.Leader) || pc.mayHandOver(required))
}

// mayReturn reports whether a broker is running or expected back. It is not if the operator has unregistered it, or is
// decommissioning it after it has been down for balancer.heal.delay.ms.
func (pc *partitionChange) mayReturn(id int32) bool {
	return pc.registered(id) && !(draining(pc.image, id) && balancerNotesOf(pc.image).has(goneNote(id)))
}

// copiesToKeep returns how many of the remaining replicas must be in the ISR before the old ones are removed. A
// reassignment that lowers the replication factor waits for all of them, as in Kafka's PartitionReassignmentReplicas.
func (pc *partitionChange) copiesToKeep() int {
	remaining := len(pc.Replicas) - len(pc.Removing)
	if len(pc.Adding) < len(pc.Removing) {
		return remaining
	}
	n := min(pc.c.strictestMinISR(pc.image, pc.topic), remaining)
	if len(selected(pc.Removing, pc.freeOf(onFullDisk))) < len(pc.Removing) {
		// The others may be unable to catch up until moves have freed space. This one leaves as many copies as it found.
		n = min(n, len(without(pc.ISR, pc.Adding...)))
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

// cancelReassignment removes the replicas that were being added (Kafka's PartitionReassignmentRevert).
// If no other replica is in the ISR, this needs an unclean election.
func (c *Controller) cancelReassignment(image *metadata.MetadataImage, t *metadata.Topic, index int32,
	unclean bool) (metadata.Record, *protocol.Error) {
	pc := c.change(image, t, index)
	if !pc.Reassigning() {
		return nil, &protocol.Error{Code: protocol.NoReassignmentInProgress}
	}
	pc.setReplicas(without(pc.Replicas, pc.Adding...), nil, nil)
	if len(pc.ISR) == 0 && !(unclean && (pc.elect() || pc.electUnclean())) {
		return nil, protocol.Errorf(protocol.InvalidReplicaAssignment,
			"Unable to revert partition assignment for %s:%d because it would require an unclean leader election.", t.Name, index)
	}
	if slices.Contains(pc.old.Adding, pc.old.Leader) && !pc.awaitHandOver(required) {
		return nil, protocol.Errorf(protocol.RequestTimedOut, "The old replicas of %s:%d lag behind its leader.", t.Name, index)
	}
	return pc.record(), nil
}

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
	c.execute(timeout, func(image *metadata.MetadataImage) []metadata.Record {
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
	}, func(err error) {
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
		return cancelReassignment(image, t, r.Index, c.cfg.Unclean(image, t))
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
	if slices.Equal(r.Replicas, p.Replicas) && !p.Reassigning() {
		return nil, nil
	}
	return c.beginReassignment(image, t, r.Index, r.Replicas), nil
}

// beginReassignment adds the target replicas to the current ones. Old replicas are removed only when
// the new ones are in the ISR, or at once if there is no replica to wait for.
func (c *Controller) beginReassignment(image *metadata.MetadataImage, t *metadata.Topic, index int32, target []int32) metadata.Record {
	p := t.Partitions[index]
	change := &metadata.PartitionChangeRecord{TopicID: t.ID, Index: index, Replicas: slices.Clone(target), Adding: []int32{}, Removing: []int32{}}
	for _, id := range target {
		if !slices.Contains(p.Replicas, id) || slices.Contains(p.Adding, id) {
			change.Adding = append(change.Adding, id)
		}
	}
	for _, id := range p.Replicas {
		if !slices.Contains(target, id) {
			change.Removing = append(change.Removing, id)
			change.Replicas = append(change.Replicas, id)
		}
	}
	if p.Directories != nil {
		change.Directories = directoriesOf(image, p, change.Replicas)
	}
	after := *p
	after.Replicas, after.Adding, after.Removing, after.Directories = change.Replicas, change.Adding, change.Removing, change.Directories
	finishReassignment(image, &after, change, c.minISRToFinish(image, t, &after))
	return change
}

// directoriesOf returns the log directory of each of replicas. Existing replicas of p keep their directory.
func directoriesOf(image *metadata.MetadataImage, p *metadata.Partition, replicas []int32) []metadata.UUID {
	dirs := make([]metadata.UUID, len(replicas))
	for i, id := range replicas {
		if at := slices.Index(p.Replicas, id); at >= 0 && p.Directories != nil {
			dirs[i] = p.Directories[at]
			continue
		}
		dirs[i] = firstDirectory(image, id)
	}
	return dirs
}

// finishReassignment completes a reassignment if all new replicas are in the ISR of p, by removing the
// old replicas. It updates both p and change, and reports whether it did.
//
// So that it does not delete copies that are still needed, it also waits until minISR of the remaining
// replicas are in the ISR. A reassignment that lowers the replication factor waits for all of them, as
// Kafka's PartitionReassignmentReplicas does.
func finishReassignment(image *metadata.MetadataImage, p *metadata.Partition, change *metadata.PartitionChangeRecord, minISR int) bool {
	if !p.Reassigning() {
		return false
	}
	stays := func(id int32) bool { return !slices.Contains(p.Removing, id) }
	isr := selected(p.ISR, stays)
	for _, id := range p.Adding {
		if !slices.Contains(isr, id) {
			return false
		}
	}
	replicas, leaves := selected(p.Replicas, stays), len(p.Removing) > 0
	if len(p.Adding) < len(p.Removing) {
		minISR = len(replicas)
	}
	if len(isr) == 0 || len(isr) < min(minISR, len(replicas)) {
		return false
	}
	if p.Directories != nil {
		change.Directories = directoriesOf(image, p, replicas)
		p.Directories = change.Directories
	}
	change.Replicas, change.Adding, change.Removing = replicas, []int32{}, []int32{}
	if !sameMembers(isr, p.ISR) || change.ISR != nil {
		change.ISR = isr
	}
	p.Replicas, p.Adding, p.Removing, p.ISR = replicas, nil, nil, isr
	if !slices.Contains(replicas, p.Leader) {
		leader, _ := chooseLeader(image, ElectPreferred, &metadata.Partition{Leader: metadata.NoLeader, Replicas: replicas, ISR: isr, Directories: p.Directories})
		change.Leader, p.Leader = &leader, leader
	}
	if leaves {
		bumpLeaderEpoch(change, p.Leader)
	}
	return true
}

// minISRToFinish returns the minISR argument of finishReassignment for p.
func (c *Controller) minISRToFinish(image *metadata.MetadataImage, t *metadata.Topic, p *metadata.Partition) int {
	if len(p.Removing) == 0 {
		return 0
	}
	return c.strictestMinISR(image, t)
}

// finishWaiting returns the change that completes a reassignment without an ISR change, or nil. A
// reassignment can complete in this way after min.insync.replicas is lowered.
func (c *Controller) finishWaiting(image *metadata.MetadataImage, t *metadata.Topic, index int) *metadata.PartitionChangeRecord {
	if len(t.Partitions[index].Removing) == 0 {
		return nil
	}
	after := *t.Partitions[index]
	change := &metadata.PartitionChangeRecord{TopicID: t.ID, Index: int32(index)}
	if !finishReassignment(image, &after, change, c.minISRToFinish(image, t, &after)) {
		return nil
	}
	return change
}

// mayAffectReassignment reports whether a resource's configs may apply to a partition that is being reassigned.
func mayAffectReassignment(image *metadata.MetadataImage, r metadata.ConfigResource) bool {
	if r.Type != metadata.ResourceTopic {
		return true
	}
	t, ok := image.Topic(r.Name)
	return ok && slices.ContainsFunc(t.Partitions, (*metadata.Partition).Reassigning)
}

// selected returns a new slice of the ids for which keep returns true.
func selected(ids []int32, keep func(int32) bool) []int32 {
	out := make([]int32, 0, len(ids))
	for _, id := range ids {
		if keep(id) {
			out = append(out, id)
		}
	}
	return out
}

// cancelReassignment removes the replicas that were being added (Kafka's PartitionReassignmentRevert).
// If no other replica is in the ISR, this needs an unclean election.
func cancelReassignment(image *metadata.MetadataImage, t *metadata.Topic, index int32, unclean bool) (metadata.Record, *protocol.Error) {
	p := t.Partitions[index]
	if !p.Reassigning() {
		return nil, &protocol.Error{Code: protocol.NoReassignmentInProgress}
	}
	change := &metadata.PartitionChangeRecord{TopicID: t.ID, Index: index, Replicas: []int32{}, ISR: []int32{}, Adding: []int32{}, Removing: []int32{}}
	if p.Directories != nil {
		change.Directories = []metadata.UUID{}
	}
	for i, id := range p.Replicas {
		if slices.Contains(p.Adding, id) {
			continue
		}
		change.Replicas = append(change.Replicas, id)
		if p.Directories != nil {
			change.Directories = append(change.Directories, p.Directories[i])
		}
		if slices.Contains(p.ISR, id) {
			change.ISR = append(change.ISR, id)
		}
	}
	if len(change.ISR) == 0 && unclean {
		after := *p
		after.Leader, after.Replicas, after.Directories = metadata.NoLeader, change.Replicas, change.Directories
		if leader, _ := chooseLeader(image, ElectUnclean, &after); leader != metadata.NoLeader {
			change.ISR = []int32{leader}
		}
	}
	if len(change.ISR) == 0 {
		return nil, protocol.Errorf(protocol.InvalidReplicaAssignment,
			"Unable to revert partition assignment for %s:%d because it would require an unclean leader election.", t.Name, index)
	}
	if !slices.Contains(change.Replicas, p.Leader) {
		leader, _ := chooseLeader(image, ElectPreferred, &metadata.Partition{Leader: metadata.NoLeader, Replicas: change.Replicas, ISR: change.ISR})
		change.Leader = &leader
	}
	if len(p.Adding) > 0 {
		bumpLeaderEpoch(change, p.Leader)
	}
	return change, nil
}

// bumpLeaderEpoch makes change bump the leader epoch, keeping the same leader unless change sets another.
// Changes that remove replicas need this: a broker that has not seen the removal must not keep using
// its old replica after it has been assigned a new, empty one.
func bumpLeaderEpoch(change *metadata.PartitionChangeRecord, leader int32) {
	if change.Leader == nil {
		change.Leader = &leader
	}
}

package elect

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/internal/invariants"
)

// partitionChange builds the record that changes one partition. No other code creates such a record. Callers
// state what must happen, and record adds what follows from that: the end of a reassignment, and the ELR.
// rank.go has the order in which replicas are elected.
type partitionChange struct {
	plan  *Plan
	image *metadata.MetadataImage
	topic *metadata.Topic
	index int32
	old   *metadata.Partition
	// Partition is the working copy. Its slices are shared with the image: replace them, and never write to them.
	metadata.Partition

	wait       Wait    // why elect has found no leader
	bumped     bool    // a new leader epoch begins, even if the leader stays
	reassigned bool    // the record lists the replicas, even if they stay
	barred     []int32 // replicas that must not enter the ELR
}

// change begins a change to a partition, which must exist.
func (pl *Plan) change(t *metadata.Topic, index int32) *partitionChange {
	p := t.Partitions[index]
	return &partitionChange{plan: pl, image: pl.Image, topic: t, index: index, old: p, Partition: *p}
}

func (pc *partitionChange) id() metadata.PartitionID {
	return metadata.PartitionID{TopicID: pc.topic.ID, Index: pc.index}
}

// keepInISR removes the replicas from the ISR for which keep returns false. They may enter the ELR.
func (pc *partitionChange) keepInISR(keep func(id int32) bool) { pc.ISR = idset.Select(pc.ISR, keep) }

// disqualify removes a replica from the ISR and the ELR, because it may lack committed records.
func (pc *partitionChange) disqualify(id int32) {
	pc.ISR, pc.ELR, pc.barred = idset.Without(pc.ISR, id), idset.Without(pc.ELR, id), append(pc.barred, id)
}

// newEpoch starts a new leader epoch, whether or not the leader changes.
func (pc *partitionChange) newEpoch() { pc.bumped = true }

func (pc *partitionChange) startsEpoch() bool { return pc.bumped || pc.Leader != pc.old.Leader }

// setLeader makes a replica the leader, or leaves the partition without one. A leader from outside the ISR
// becomes its only member, because its log now overrides all others.
func (pc *partitionChange) setLeader(id int32) {
	if pc.Leader = id; id != metadata.NoLeader && !slices.Contains(pc.ISR, id) {
		pc.ISR = []int32{id}
	}
}

// setReplicas assigns the partition to replicas. Those that it has already keep their log directories.
//
// Removing a replica starts a new leader epoch: a broker that has not seen the removal must not keep using
// its old replica after it has been assigned a new, empty one.
func (pc *partitionChange) setReplicas(replicas, adding, removing []int32) {
	stays := func(id int32) bool { return slices.Contains(replicas, id) }
	if len(idset.Select(pc.Replicas, stays)) < len(pc.Replicas) {
		pc.newEpoch()
	}
	if pc.Directories != nil {
		pc.Directories = directoriesOf(pc.image, &pc.Partition, replicas)
	}
	pc.Replicas, pc.Adding, pc.Removing, pc.reassigned = replicas, adding, removing, true
	if len(removing) == 0 {
		pc.RecoveryState = 0 // it only keeps the replicas that are to be removed
	}
	if pc.keepInISR(stays); !stays(pc.Leader) {
		pc.Leader = pc.best(pc.ISR)
	}
}

// setDirectory assigns a replica to a log directory.
func (pc *partitionChange) setDirectory(id int32, dir metadata.UUID) {
	if pc.Directories = slices.Clone(pc.Directories); pc.Directories == nil {
		pc.Directories = slices.Repeat([]metadata.UUID{metadata.DirectoryUnassigned}, len(pc.Replicas))
	}
	pc.Directories[slices.Index(pc.Replicas, id)] = dir
}

// directoriesOf returns the log directory of each of replicas. Existing replicas of p keep their directory.
func directoriesOf(image *metadata.MetadataImage, p *metadata.Partition, replicas []int32) []metadata.UUID {
	dirs := make([]metadata.UUID, len(replicas))
	for i, id := range replicas {
		if at := slices.Index(p.Replicas, id); at >= 0 && p.Directories != nil {
			dirs[i] = p.Directories[at]
			continue
		}
		dirs[i] = FirstDirectory(image, id)
	}
	return dirs
}

// record completes the change and returns it, or nil if the partition stays as it is.
func (pc *partitionChange) record() metadata.Record {
	if pc.mayFinishReassignment() {
		pc.setReplicas(idset.Without(pc.Replicas, pc.Removing...), nil, nil)
	}
	pc.deriveELR()
	if invariants.Enabled {
		pc.assertInvariants()
	}
	old := pc.old
	r := &metadata.PartitionChangeRecord{
		TopicID: pc.topic.ID, Index: pc.index,
		ISR: ifChanged(old.ISR, pc.ISR), ELR: ifChanged(old.ELR, pc.ELR), LastKnownELR: ifChanged(old.LastKnownELR, pc.LastKnownELR),
	}
	if pc.startsEpoch() {
		r.Leader = new(pc.Leader)
	}
	if pc.reassigned {
		r.Replicas, r.Adding, r.Removing = pc.Replicas, append([]int32{}, pc.Adding...), append([]int32{}, pc.Removing...)
	}
	if pc.reassigned || !slices.Equal(old.Directories, pc.Directories) {
		r.Directories = pc.Directories
	}
	if pc.RecoveryState != old.RecoveryState {
		r.RecoveryState = new(pc.RecoveryState)
	}
	sameCandidates := r.ISR == nil && r.ELR == nil && r.LastKnownELR == nil
	if sameCandidates && r.Leader == nil && r.Replicas == nil && r.Directories == nil && r.RecoveryState == nil {
		return nil
	}
	return r
}

// appendTo appends the record to records, if there is one.
func (pc *partitionChange) appendTo(records []metadata.Record) []metadata.Record {
	if r := pc.record(); r != nil {
		return append(records, r)
	}
	return records
}

// ifChanged returns the field of a record that replaces the set before with after: nil if they are the same.
func ifChanged(before, after []int32) []int32 {
	if idset.Equal(before, after) {
		return nil
	}
	return append([]int32{}, after...)
}

// FirstDirectory returns the log directory of a new replica. A broker with several directories chooses
// one itself, so the result is then DirectoryUnassigned.
func FirstDirectory(image *metadata.MetadataImage, broker int32) metadata.UUID {
	if b, ok := image.Broker(broker); ok && len(b.LogDirs) == 1 {
		return b.LogDirs[0]
	}
	return metadata.DirectoryUnassigned
}

package controller

import (
	"cmp"
	"slices"
	"time"

	"kserver/cluster/control/balancer"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/cluster/policy"
	"kserver/internal/idset"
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
	plan := func(plan *elect.Plan) []metadata.Record {
		image := plan.Image
		outcomes = nil
		var records, moveNotes []metadata.Record
		var placed []*metadata.Topic // by hand, even if nothing moves
		pinned, dirs := balancer.NewPinning(image), balancer.NewDirChooser(image, c.evidence.Usage())
		guard := policy.NewGuard(image)
		for i := range topics {
			o := PartitionsOutcome{Topic: topics[i].Topic}
			for _, p := range topics[i].Partitions {
				change, err := c.planReassignment(plan, guard, topics[i].Topic, p, topics[i].KeepFactor)
				t, _ := image.Topic(o.Topic)
				switch err = cmp.Or(err, balancer.CheckMoveRate(image, topics[i].Rate)); {
				case err == nil && topics[i].Rate > 0 && balancer.Continues(t.Partitions[p.Index], p.Replicas):
				case err == nil && change != nil && len(records) == metadata.MaxRecordsPerBatch:
					err = errTooLarge
				case err == nil && change != nil:
					records = append(records, change)
				}
				if err == nil && p.Replicas != nil {
					id := metadata.PartitionID{TopicID: t.ID, Index: p.Index}
					moveNotes = append(moveNotes, balancer.NoteReassignment(image, id, p.Replicas, topics[i].Rate, dirs)...)
					if !topics[i].Unpinned {
						pinned.Add(t, p.Index, p.Index+1)
						placed = append(placed, t)
					}
				}
				o.Partitions = append(o.Partitions, PartitionOutcome{p.Index, err})
			}
			outcomes = append(outcomes, o)
		}
		chosen := noteChosenFactor(image, records, slices.Compact(placed))
		return slices.Concat(records, moveNotes, chosen, c.balancer.TakeOverMoves(image, records), pinned.Records())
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
func (c *Controller) planReassignment(plan *elect.Plan, guard *policy.Guard, topic string, r PartitionReassignment,
	keepFactor bool) (metadata.Record, *protocol.Error) {
	image := plan.Image
	t, ok := image.Topic(topic)
	if !ok {
		return nil, protocol.Errorf(protocol.UnknownTopicOrPartition, "Unable to find a topic named %.*s.", protocol.MaxTopicNameLength, topic)
	}
	if r.Index < 0 || int(r.Index) >= len(t.Partitions) {
		return nil, protocol.Errorf(protocol.UnknownTopicOrPartition, "Unable to find partition %s:%d.", topic, r.Index)
	}
	p := t.Partitions[r.Index]
	if r.Replicas == nil {
		return plan.CancelReassignment(t, r.Index, c.cfg.Unclean(image, t))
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
	if p.Leader == metadata.NoLeader && len(idset.Without(p.Adding, r.Replicas...)) > 0 {
		return nil, protocol.Errorf(protocol.InvalidReplicaAssignment,
			"Partition %s:%d has no leader, so the replicas that are being added may have its last records. Keep them.", topic, r.Index)
	}
	if slices.Equal(r.Replicas, p.Replicas) && !p.Reassigning() {
		return nil, nil
	}
	if err := guard.AdmitMove(topic, p, r.Replicas); err != nil {
		return nil, err
	}
	return plan.BeginReassignment(t, r.Index, r.Replicas), nil
}

package elect

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/protocol"
)

// recovering is the leader recovery state after an unclean election (KIP-704).
const recovering = 1

// Unclean gives a partition a leader at an operator's request, even if that loses records.
func (pl *Plan) Unclean(t *metadata.Topic, index int32) (metadata.Record, *protocol.Error) {
	pc := pl.change(t, index)
	switch {
	case pc.Leader != metadata.NoLeader:
		return nil, refusal(protocol.ElectionNotNeeded)
	case !pc.elect() && !pc.electUnclean():
		return nil, refusal(protocol.EligibleLeadersNotAvailable)
	}
	return pc.record(), nil
}

// mayElectUnclean reports whether the controller holds an unclean election without being asked. A move must
// not cause one: if only its unfinished copies are running, the partition waits as it would without them.
func (pc *partitionChange) mayElectUnclean() bool {
	return slices.ContainsFunc(idset.Without(pc.Replicas, pc.newCopies()...), pc.eligible) && pc.wait.Reason != stillStarting &&
		pc.plan.settings.Unclean(pc.image, pc.topic)
}

// electUnclean compares the logs like electByComparison, but waits for no missing replica, and for an answer only
// until it is overdue. It returns false if no replica is eligible, or if answers are due; it is then tried again.
func (pc *partitionChange) electUnclean() bool {
	running := idset.Select(pc.Replicas, pc.eligible)
	if len(running) > 1 {
		ends, q := pc.ask(running)
		if len(q.Brokers) > 0 && !pc.plan.evidence.Overdue(q, pc.plan.now) {
			pc.plan.Undecided = true
			return false
		}
		unknown := idset.Select(running, func(id int32) bool { _, answered := ends[id]; return !answered })
		mayBeBest := func(id int32) bool { return ends[id].Offset > 0 || len(unknown) == 0 }
		running = append(idset.Select(pc.longest(ends, pc.candidate), mayBeBest), unknown...)
	}
	return pc.electInDoubt(pc.likeliest(running), false)
}

// IsUnclean reports whether a change of this plan elects a replica that is not known to have all committed records.
// A new replica that joins the ISR and takes over from a removed leader in one change has them.
func (pl *Plan) IsUnclean(t *metadata.Topic, change *metadata.PartitionChangeRecord) bool {
	if change.Leader == nil || *change.Leader == metadata.NoLeader || slices.Contains(t.Partitions[change.Index].ISR, *change.Leader) {
		return false
	}
	p := pl.change(t, change.Index)
	caughtUp := slices.Contains(p.Removing, p.Leader) && change.Replicas != nil
	announced := pl.Image.UncleanSince(p.id(), p.LeaderEpoch) // by recordDoubt
	return announced || !slices.Contains(p.completeELR(), *change.Leader) && !pl.witnessed[p.id()] && !caughtUp
}

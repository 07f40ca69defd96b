package group

import (
	"slices"

	"kserver/cluster/coordinator/group/assign"
)

// currentAssignment is the current assignment of a consumer group member, with its epochs and reconciliation state.
type currentAssignment struct {
	progress
	assigned, revoking []heldPartition // sorted
}

// consumerTarget is the target with which a member is reconciled.
type consumerTarget struct {
	epoch int32 // of the target assignment
	// partitions is the target assignment, limited to the topics that the member currently subscribes to.
	partitions assign.Partitions
	// free reports whether the member may take the partition, that is, no other member owns it.
	free func(assign.Partition) bool
	// withheld has the topics that the member may neither take nor keep until a cluster link admits it.
	withheld map[assign.TopicID]bool
	// resubscribed is set if the member's subscription has changed. The member must then revoke the
	// partitions of unsubscribed topics at once, even if its epoch does not change.
	resubscribed bool
}

// step computes a member's next assignment on the way to its target (Kafka's
// CurrentAssignmentBuilder). owned holds the partitions that the member reports as owned, or nil if
// it sent none.
//
//	          partitions to revoke: keep the epoch
//	Stable ----------------------------------> Unrevoked
//	  ^ |                                         | all revoked
//	  | | nothing to revoke: take the target epoch and all free partitions
//	  | v                                         v
//	  +-------------- all assigned ------------ Unreleased, while others still own some partitions
//
// It returns h unchanged if there is nothing to do.
func (h currentAssignment) step(owned *assign.Partitions, t consumerTarget) currentAssignment {
	waits := h.state == memberUnrevoked && ownsAny(owned, h.revoking)
	if !t.resubscribed && (waits || h.state == memberStable && h.epoch == t.epoch) {
		return h
	}
	var keep, revoke []heldPartition
	for _, p := range h.assigned {
		if t.partitions.Has(p.Partition) && !t.withheld[p.Topic] {
			keep = append(keep, p)
		} else {
			revoke = append(revoke, p)
		}
	}
	if waits {
		if len(revoke) == 0 {
			return h
		}
		revoke = mergeHeld(revoke, h.revoking)
	}
	if ownsAny(owned, revoke) {
		return currentAssignment{progress{epoch: h.epoch, previousEpoch: h.epoch, state: memberUnrevoked}, keep, revoke}
	}
	state := memberStable
	var add []heldPartition
	for _, p := range t.partitions {
		if _, has := findHeld(keep, p); has {
			continue
		}
		if t.free(p) && !t.withheld[p.Topic] {
			add = append(add, heldPartition{p, t.epoch})
		} else {
			state = memberUnreleased
		}
	}
	next := currentAssignment{progress{epoch: t.epoch, previousEpoch: h.epoch, state: state}, mergeHeld(keep, add), nil}
	if h.epoch == next.epoch && h.state == next.state && len(add) == 0 && len(revoke) == 0 && len(h.revoking) == 0 {
		return h // still waiting
	}
	return next
}

// equal reports whether h and o are the same in every respect.
func (h *currentAssignment) equal(o *currentAssignment) bool {
	return h.progress == o.progress && slices.Equal(h.assigned, o.assigned) && slices.Equal(h.revoking, o.revoking)
}

// ownsAny reports whether the member owns any partition in list. If owned is nil, the member is
// assumed to own them all.
func ownsAny(owned *assign.Partitions, list []heldPartition) bool {
	if owned == nil {
		return len(list) > 0
	}
	return slices.ContainsFunc(list, func(p heldPartition) bool { return owned.Has(p.Partition) })
}

// mergeHeld merges two sorted, disjoint lists.
func mergeHeld(a, b []heldPartition) []heldPartition {
	if len(a) == 0 {
		return b
	}
	if len(b) == 0 {
		return a
	}
	return sortHeld(slices.Concat(a, b))
}

// sortHeld sorts a list by partition.
func sortHeld(list []heldPartition) []heldPartition {
	slices.SortFunc(list, func(a, b heldPartition) int { return a.Compare(b.Partition) })
	return list
}

// sameHeld reports whether two lists have the same partitions, ignoring assignment epochs.
func sameHeld(a, b []heldPartition) bool {
	return slices.EqualFunc(a, b, func(a, b heldPartition) bool { return a.Partition == b.Partition })
}

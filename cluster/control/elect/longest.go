package elect

import (
	"cmp"
	"slices"

	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
)

// ask returns the valid answers of some replicas, and the question to the others that can answer.
func (pc *partitionChange) ask(ids []int32) (ends map[int32]metadata.LogEnd, q evidence.Question) {
	ends, q = map[int32]metadata.LogEnd{}, evidence.Question{PartitionID: pc.id(), LeaderEpoch: pc.LeaderEpoch}
	if pc.old.Leader != metadata.NoLeader { // this change removes the leader
		q.LeaderEpoch++
	}
	for _, id := range ids {
		b, _ := pc.image.Broker(id)
		if end, ok := pc.plan.evidence.Answer(q, b); ok && !b.Fenced {
			ends[id] = end
		} else if !b.RunsKafka() && pc.drawbacks(id)&onStalledDisk == 0 {
			q.Brokers = append(q.Brokers, id)
		}
	}
	pc.plan.Questions[q.PartitionID] = q
	return ends, q
}

// longest returns the replicas whose logs are the most complete.
//
// A later leader epoch overrides the end of an earlier one, except against a trusted log: a leader commits the records
// of earlier epochs without writing one of its own, so a deposed leader can have a later epoch and yet lack them.
func (pc *partitionChange) longest(ends map[int32]metadata.LogEnd, trusted func(id int32) bool) []int32 {
	endOf := func(ids []int32) metadata.LogEnd {
		last := metadata.LogEnd{LastEpoch: -1, Offset: -1}
		for _, id := range ids {
			if compareLogEnds(ends[id], last) > 0 {
				last = ends[id]
			}
		}
		return last
	}
	ids := idset.Select(pc.Replicas, func(id int32) bool { _, answered := ends[id]; return answered })
	for _, id := range idset.Select(ids, trusted) {
		if empty := ends[id]; empty.LastEpoch < 0 { // it was created after all records had expired, so those were committed
			ids = idset.Select(ids, func(other int32) bool { return ends[other].Offset >= empty.Offset })
		}
	}
	base := endOf(idset.Select(ids, trusted))
	ids = idset.Select(ids, func(id int32) bool {
		return ends[id].LastEpoch <= base.LastEpoch || ends[id].EpochStart() >= base.Offset
	})
	last := endOf(ids)
	return idset.Select(ids, func(id int32) bool { return compareLogEnds(ends[id], last) == 0 })
}

func compareLogEnds(a, b metadata.LogEnd) int {
	return cmp.Or(cmp.Compare(a.LastEpoch, b.LastEpoch), cmp.Compare(a.Offset, b.Offset))
}

// likeliest returns the replica that should lead, among some that the answers do not tell apart.
func (pc *partitionChange) likeliest(ids []int32) int32 {
	for _, likely := range [][]int32{idset.Select(ids, pc.complete), pc.ELR, pc.LastKnownELR, idset.Without(pc.Replicas, pc.newCopies()...)} {
		if some := idset.Select(ids, func(id int32) bool { return slices.Contains(likely, id) }); len(some) > 0 {
			ids = some
		}
	}
	return pc.best(ids)
}

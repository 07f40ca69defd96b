package elect

import (
	"slices"

	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
)

// MayHandOver reports whether a leader that has to go may be replaced now. If not, it is asked to drain the partition.
func (pl *Plan) MayHandOver(t *metadata.Topic, index int32) bool {
	return pl.change(t, index).mayHandOver(evidence.Required)
}

func (pc *partitionChange) mayHandOver(u evidence.Urgency) bool {
	drained, _ := pc.drain(u)
	return drained
}

// awaitHandOver is mayHandOver for a request whose response needs the outcome. The request waits for the drain.
func (pc *partitionChange) awaitHandOver(u evidence.Urgency) bool {
	drained, over := pc.drain(u)
	pc.plan.Undecided = pc.plan.Undecided || !over
	return drained
}

// drain asks the leader to drain the partition, and returns the results of evidence.View.Drained. A leader that has
// failed is not asked, nor one that is shutting down: it has drained before it said so.
func (pc *partitionChange) drain(u evidence.Urgency) (drained, over bool) {
	b, registered := pc.image.Broker(pc.old.Leader)
	if !registered || b.RunsKafka() || !b.Active() || !b.HasOnlineDir(pc.old) {
		return true, true
	}
	d := evidence.Drain{PartitionID: pc.id(), Leader: b.ID, LeaderEpoch: pc.old.LeaderEpoch, Urgency: u}
	if drained, over = pc.plan.evidence.Drained(d); !over {
		pc.plan.Drains = append(pc.plan.Drains, d)
	}
	return drained, over
}

// DoubtSuccessors empties the ELRs that lack records of a leader that is about to hand over or shut down. Only
// that leader knows which records above the high watermark were acknowledged.
func (pl *Plan) DoubtSuccessors(leader int32, undrained []metadata.PartitionID) (records []metadata.Record) {
	for _, id := range slices.Compact(slices.SortedFunc(slices.Values(undrained), metadata.PartitionID.Compare)) {
		if t, p := pl.Image.Partition(id); p != nil && p.Leader == leader {
			pc := pl.change(t, id.Index)
			for _, replica := range p.ELR {
				pc.doubt(replica, MaybeLost)
			}
			records = pc.appendTo(records)
		}
	}
	return records
}

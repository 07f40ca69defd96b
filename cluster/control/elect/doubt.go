package elect

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/idset"
)

// Doubt is what a replica may have lost.
type Doubt int8

// The degrees of doubt.
const (
	NoDoubt   Doubt = iota // its broker has shut down cleanly
	Unproven               // its broker has crashed, and knows of no loss
	MaybeLost              // it may have lost records
	Emptied                // it has lost all
)

// Restarted applies d to the replicas of a broker that has registered, except where a note shows that it was the last
// to lead, and alone. However old its disk is, it then has everything that was committed together with another replica.
func (pl *Plan) Restarted(broker int32, d Doubt, notes []metadata.SoleLeader) (records []metadata.Record) {
	last := map[metadata.PartitionID]bool{}
	for _, note := range notes {
		if _, p := pl.Image.Partition(note.PartitionID); p != nil && note.IsLast(p) {
			last[note.PartitionID] = true
		}
	}
	for t := range pl.Image.Topics() {
		for i, p := range t.Partitions {
			if len(p.Replicas) == 1 || !slices.Contains(p.Replicas, broker) {
				continue
			}
			pc := pl.change(t, int32(i))
			if r := pc.recordDoubt(broker, d, last[pc.id()]); r != nil {
				records = append(records, r)
			}
		}
	}
	return records
}

// Loss applies a starting broker's report about one replica.
func (pl *Plan) Loss(t *metadata.Topic, index, broker int32, extent metadata.LossExtent) metadata.Record {
	pc, d := pl.change(t, index), MaybeLost
	if extent == metadata.LostAll {
		d = Emptied
	}
	noted := extent == metadata.LostPerhaps && pc.Leader == metadata.NoLeader && pl.Image.TrustsNote(pc.old, broker)
	return pc.recordDoubt(broker, d, noted)
}

// recordDoubt returns the record for a doubt about a replica, or nil. One that has the last note stays a leader candidate.
// If it may have lost records that it has committed alone, the next election counts as unclean, as in Kafka.
func (pc *partitionChange) recordDoubt(id int32, d Doubt, noted bool) metadata.Record {
	switch {
	case !noted && pc.doubt(id, d):
		return pc.record()
	case noted && d > Unproven && len(pc.Replicas) > 1 && len(pc.ELR) <= 1 && pc.image.HasOwnFeatures():
		return metadata.UncleanElectionRecord(pc.id(), pc.LeaderEpoch+1)
	}
	return nil
}

// doubt moves the replica on broker id to the lists that d leaves it in (see compare.go). It returns false if no change is
// needed or the broker is the leader. Without the ELR feature there are no such lists, and the ISR becomes empty.
func (pc *partitionChange) doubt(id int32, d Doubt) bool {
	if d > Unproven {
		pc.plan.Lost = append(pc.plan.Lost, pc.replica(id))
	}
	inISR, inELR, known := slices.Contains(pc.ISR, id), slices.Contains(pc.ELR, id), slices.Contains(pc.LastKnownELR, id)
	if len(pc.Replicas) == 1 || pc.Leader == id || !inISR && !inELR && !(known && d == Emptied) {
		return false
	}
	hasLists := elrEnabled(pc.image) || !inISR
	if d == Unproven && !pc.comparable(id) || d < Emptied && !hasLists && !pc.allComparable() && len(pc.ISR) == 1 {
		return false // no comparison could clear it
	}
	if pc.ISR = idset.Without(pc.ISR, id); d > Unproven {
		pc.disqualify(id)
	}
	if d == Emptied {
		pc.LastKnownELR = idset.Without(pc.LastKnownELR, id)
	} else if hasLists && !known {
		pc.LastKnownELR = append(slices.Clip(pc.LastKnownELR), id)
	}
	return true
}

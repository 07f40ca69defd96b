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

// DoubtAll applies d to every replica of a broker.
func (pl *Plan) DoubtAll(broker int32, d Doubt) (changes []metadata.Record) {
	for t := range pl.Image.Topics() {
		for i, p := range t.Partitions {
			if len(p.Replicas) == 1 || !slices.Contains(p.Replicas, broker) {
				continue
			}
			if change := pl.Doubt(t, int32(i), broker, d); change != nil {
				changes = append(changes, change)
			}
		}
	}
	return changes
}

// Doubt applies d to one replica.
func (pl *Plan) Doubt(t *metadata.Topic, index, broker int32, d Doubt) metadata.Record {
	if pc := pl.change(t, index); pc.doubt(broker, d) {
		return pc.record()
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

package evidence

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/idset"
)

// departure lists the ISRs that a broker left when it was last fenced.
type departure struct {
	after  int64                          // the metadata version before that
	epochs map[metadata.PartitionID]int32 // the partition epochs that began then
}

// NoteDepartures is called with the records that turn image into next.
func (t *Tracker) NoteDepartures(image *metadata.MetadataImage, records []metadata.Record, next *metadata.MetadataImage) {
	for _, r := range records {
		change, ok := r.(*metadata.PartitionChangeRecord)
		if !ok || change.ISR == nil {
			continue
		}
		id := metadata.PartitionID{TopicID: change.TopicID, Index: change.Index}
		_, p := image.Partition(id)
		if p == nil {
			continue
		}
		if change.LastKnownELR != nil && len(change.LastKnownELR) == 0 {
			delete(t.departed, id)
		}
		for _, left := range idset.Without(p.ISR, change.ISR...) {
			if b, ok := next.Broker(left); ok && b.Fenced {
				d := &t.of(left).departure
				if d.epochs == nil || d.after != image.Version {
					*d = departure{image.Version, map[metadata.PartitionID]int32{}}
				}
				d.epochs[id] = p.PartitionEpoch + 1
			}
		}
	}
}

// LeftUnseen reports whether the last change to p has removed a fenced broker from the ISR, and no member is known to have seen that.
func (v *View) LeftUnseen(id metadata.ReplicaID, p *metadata.Partition) bool {
	d := &v.Broker(id.Broker).departure
	epoch, left := d.epochs[id.PartitionID]
	return left && epoch == p.PartitionEpoch && !slices.ContainsFunc(p.ISR, func(m int32) bool { return v.Broker(m).published > d.after })
}

// IsWitness reports whether a replica is the witness outside the ELR.
func (v *View) IsWitness(id metadata.ReplicaID) bool {
	departed, ok := v.departed[id.PartitionID]
	return ok && departed == id.Broker
}

// UpdateWitnesses forgets the replicas that may have lost records, and notes the new witnesses.
func (t *Tracker) UpdateWitnesses(lost, witnesses []metadata.ReplicaID) {
	for _, id := range lost {
		if delete(t.Broker(id.Broker).departure.epochs, id.PartitionID); t.IsWitness(id) {
			delete(t.departed, id.PartitionID)
		}
	}
	for _, id := range witnesses {
		t.departed[id.PartitionID] = id.Broker
	}
}

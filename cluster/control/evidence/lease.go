package evidence

import (
	"slices"

	"kserver/cluster/metadata"
)

// GrantLease returns the lease for the response to a broker's heartbeat.
//
// It counts from the quorum's last confirmation of this controller, because a successor's sessions begin no earlier. A broker
// that has not applied its last loss of a partition gets no lease: it would take the lease to cover that partition.
func (t *Tracker) GrantLease(image *metadata.MetadataImage, b *metadata.Broker, report *metadata.BrokerReport) metadata.Lease {
	lease := metadata.Lease{Handovers: t.handoversOf(b.ID), AcksOne: t.updateAcksOne(image, b.ID, report.AcksOne)}
	if t.Broker(b.ID).published >= t.deposed(b.ID) {
		interval, _ := b.DeclaredHeartbeat()
		lease.Duration = max(0, metadata.LongestLease(t.SessionTimeout(b), interval)-t.cfg.Unconfirmed())
	}
	return lease
}

// updateAcksOne takes a broker's list of those that take acks=1, and returns the controller's. A broker's word counts for
// itself, and for those that have not reached this controller yet.
func (t *Tracker) updateAcksOne(image *metadata.MetadataImage, from int32, reported []int32) (list []int32) {
	for _, b := range image.Brokers() {
		session := &t.of(b.ID).session
		if b.ID == from || !session.reported && !session.acksOne && !b.Fenced {
			session.acksOne = slices.Contains(reported, b.ID)
		}
		if session.acksOne {
			list = append(list, b.ID)
		}
	}
	return list
}

// deposed returns the offset of the last change that may have taken a partition's leadership from a broker.
func (t *Tracker) deposed(id int32) int64 { return max(t.Broker(id).deposed, t.inherited) }

// NoteDeposed records which brokers lose partitions by records, which follow image and end at offset.
func (t *Tracker) NoteDeposed(image *metadata.MetadataImage, records []metadata.Record, offset int64) {
	for _, r := range records {
		if change, ok := r.(*metadata.PartitionChangeRecord); ok && change.Leader != nil {
			_, p := image.Partition(metadata.PartitionID{TopicID: change.TopicID, Index: change.Index})
			if p != nil && p.Leader != metadata.NoLeader && p.Leader != *change.Leader {
				t.of(p.Leader).deposed = offset
			}
		}
	}
}

// AllKnowSuccessors reports whether all active brokers have seen the changes that took partitions from a broker.
func (t *Tracker) AllKnowSuccessors(image *metadata.MetadataImage, id int32) bool {
	return !slices.ContainsFunc(image.Brokers(), func(b *metadata.Broker) bool {
		return b.Active() && t.Broker(b.ID).published < t.deposed(id)
	})
}

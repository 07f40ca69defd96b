package controller

import (
	"slices"

	"kserver/cluster/metadata"
)

// leaseFor returns the lease for the response to a broker's heartbeat.
//
// It counts from the quorum's last confirmation of this controller, because a successor's sessions begin no earlier. A broker
// that has not applied its last loss of a partition gets no lease: it would take the lease to cover that partition.
func (c *Controller) leaseFor(b *metadata.Broker, report *metadata.BrokerReport) metadata.Lease {
	lease := metadata.Lease{Handovers: c.handoversOf(b.ID), AcksOne: c.updateAcksOne(b.ID, report.AcksOne)}
	if c.sessions.peek(b.ID).published >= c.sessions.deposed(b.ID) {
		interval, _ := b.DeclaredHeartbeat()
		lease.Duration = max(0, metadata.LongestLease(c.sessionTimeout(b), interval)-c.cfg.Unconfirmed())
	}
	return lease
}

// updateAcksOne takes a broker's list of those that take acks=1, and returns the controller's. A broker's word counts for
// itself, and for those that have not reached this controller yet.
func (c *Controller) updateAcksOne(from int32, reported []int32) (list []int32) {
	for _, b := range c.draft.Brokers() {
		session := &c.sessions.of(b.ID).session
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
func (s *sessions) deposed(id int32) int64 { return max(s.peek(id).deposed, s.inherited) }

// noteDeposed records which brokers lose partitions by records, which follow the draft and end at offset.
func (c *Controller) noteDeposed(records []metadata.Record, offset int64) {
	for _, r := range records {
		if change, ok := r.(*metadata.PartitionChangeRecord); ok && change.Leader != nil {
			_, p := partitionOf(c.draft, metadata.PartitionID{TopicID: change.TopicID, Index: change.Index})
			if p != nil && p.Leader != metadata.NoLeader && p.Leader != *change.Leader {
				c.sessions.of(p.Leader).deposed = offset
			}
		}
	}
}

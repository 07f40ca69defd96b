package elect

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/idset"
)

// When brokers fail together, the first may be fenced before the others count as silent (awaitSilentISR). It then does not enter
// the ELR, although it misses nothing. If no heartbeat of the remaining members shows that they have seen it leave,
// it becomes a witness (compare.go) when the next one enters the ELR.
//
// They may have committed records between two heartbeats. So a partition gets only one such witness, and of any
// two witnesses, one has certainly had all records. It must stay out of the ELR, from which Kafka's controllers
// elect without a comparison. So a new controller knows no departures, which can only prolong a wait.

// unseenDeparture returns a replica that the previous change has removed from an ISR that could commit without it, if
// no member is known to have seen that.
func (pc *partitionChange) unseenDeparture() (id int32, found bool) {
	if len(pc.old.ISR) < pc.minISR() || len(pc.old.ELR) > 0 {
		return 0, false
	}
	for _, id := range idset.Without(pc.Replicas, pc.ISR...) {
		if b, ok := pc.image.Broker(id); ok && !b.RunsKafka() && pc.plan.evidence.LeftUnseen(pc.replica(id), pc.old) {
			return id, true
		}
	}
	return 0, false
}

// departedUnseen reports whether a replica has become a witness in that way.
func (pc *partitionChange) departedUnseen(id int32) bool {
	return pc.plan.evidence.IsWitness(pc.replica(id)) && slices.Contains(pc.LastKnownELR, id)
}

func (pc *partitionChange) replica(id int32) metadata.ReplicaID {
	return metadata.ReplicaID{PartitionID: pc.id(), Broker: id}
}
